//! Rebuilds a lost or damaged state before consensus starts: from the log if that has every entry,
//! otherwise from the state of another member. The log and the vote stay, so the member keeps its
//! id and all that it has promised. Until it has a state, it neither votes nor serves.
//!
//! Invariants: a fetched state contains every entry that the log has purged. The log loses only
//! entries that this state contains, or that conflict with it and so can never be committed. The log
//! is changed before the state is installed: after a crash in between, it demands a state that is
//! at least as new.

use crate::consensus::inbound::decode_description;
use crate::error::{Error, start_error};
use crate::lineage::{Caller, Fence};
use crate::node::log_store::{completion, decode_entry, from_log, to_log};
use crate::options::Options;
use crate::scratch::{Scratch, ScratchDir};
use crate::snapshot::{self, ReceivedSnapshot};
use crate::transport::{Lane, Method, Peer, Transport};
use crate::types::{LogId, Membership, Payload, Vote};
use crate::wire::{FetchRequest, decode_membership, decode_vote};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_log::RaftLog;
use quorate_mvcc::Applied;
use quorate_seams::{Clock, spawn_blocking};
use quorate_types::{LogIndex, MemberId};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

/// Election timeouts for which a member waits until another one sends its state.
pub(crate) const FETCH_TIMEOUTS: u32 = 30;
/// Bytes of the log that are read at a time.
const READ_BYTES: usize = 4 * 1024 * 1024;

/// Addresses by member.
pub(crate) type Members = BTreeMap<MemberId, String>;

/// What rebuilding the state of a member needs.
#[derive(Clone, Copy, Debug)]
pub struct Rebuild<'a> {
    options: &'a Options,
    log: &'a RaftLog,
}

/// The state of another member, in a directory that is removed on drop.
#[derive(Debug)]
pub struct FetchedState(pub(crate) ScratchDir);

impl FetchedState {
    /// The directory for [`quorate_mvcc::Mvcc::install`].
    #[must_use]
    pub fn dir(&self) -> PathBuf {
        self.0.join("state")
    }
}

impl<'a> Rebuild<'a> {
    /// For a member whose consensus has not started.
    #[must_use]
    pub fn new(options: &'a Options, log: &'a RaftLog) -> Self {
        Self { options, log }
    }

    /// Whether the log has every committed entry after those that a state has applied.
    #[must_use]
    pub fn log_continues(&self, applied: &Applied) -> bool {
        applied.index >= self.needed()
    }

    /// Whether the log continues a state, and the two know of no other member.
    ///
    /// # Errors
    /// The log cannot be read.
    pub async fn is_alone(&self, applied: &Applied) -> Result<bool, Error> {
        let others = self.others(applied).await.map_err(start_error)?;
        Ok(self.log_continues(applied) && others.is_empty())
    }

    /// The last entry that a state must contain.
    fn needed(&self) -> Option<LogIndex> {
        let (held, committed) = (self.log.state(), self.log.committed().map(|id| id.index));
        // After a crash during the installation of a snapshot.
        if committed > held.last.map(|id| id.index) {
            return committed;
        }
        held.purged.map(|id| id.index)
    }

    /// Fetches the state of another member, and makes the log continue it. Install it before
    /// consensus starts. `lost` is what could be read of the old state.
    ///
    /// # Errors
    /// [`Error::NoOtherMember`] and [`Error::NoStateSent`] leave the log unchanged. Or the log or
    /// the scratch directory cannot be used.
    pub fn fetch(
        self,
        lost: &'a Applied,
        transport: &'a dyn Transport,
        clock: &'a dyn Clock,
    ) -> BoxFuture<'a, Result<FetchedState, Error>> {
        Box::pin(async move {
            let known = self.others(lost).await.map_err(start_error)?;
            if known.is_empty() {
                return Err(Error::NoOtherMember);
            }
            let scratch =
                Scratch::open(&self.options.scratch).map_err(|error| Error::Directory {
                    path: self.options.scratch.display().to_string(),
                    reason: error.to_string(),
                })?;
            let timing = self.options.timing;
            let give_up = clock.now() + FETCH_TIMEOUTS * timing.election_max;
            loop {
                match self.ask_each(&known, transport, &scratch).await {
                    Ok(ReceivedSnapshot { vote, meta, copy }) => {
                        self.adapt_log(&vote, meta.last_log_id).await.map_err(start_error)?;
                        return Ok(FetchedState(copy));
                    }
                    Err(reason) if clock.now() >= give_up => {
                        return Err(Error::NoStateSent { reason });
                    }
                    Err(reason) => tracing::debug!(reason, "no member has sent its state yet"),
                }
                clock.sleep(timing.election_min).await;
            }
        })
    }

    /// The other members: those of the newest membership that can be read, or else the configured
    /// peers. After a forced new cluster, the configuration names members with another history.
    async fn others(&self, lost: &Applied) -> Result<Members, io::Error> {
        let log = self.log.clone();
        let logged = spawn_blocking(move || last_membership(&log)).await;
        let logged = logged.ok_or_else(|| io::Error::other("reading the log panicked"))??;
        let stored = decode_membership(&lost.membership)?;
        let membership = logged.as_ref().unwrap_or(stored.membership());
        let mut others = Members::new();
        // A state that is older than the log's first entry may have missed any number of changes.
        if logged.is_none() && !self.log_continues(lost) {
            others.clone_from(&self.options.peers);
        }
        others.extend(membership.nodes().map(|(id, node)| (MemberId(*id), node.addr.clone())));
        others.remove(&self.options.id);
        Ok(others)
    }

    /// Asks one member after the other; the error has what each of them answered.
    async fn ask_each(
        &self,
        known: &Members,
        transport: &dyn Transport,
        scratch: &Scratch,
    ) -> Result<ReceivedSnapshot, String> {
        let request = FetchRequest {
            member: self.options.id.0,
            incarnation: self.log.incarnation(),
            begin: Some(self.needed().unwrap_or_default().0),
        };
        let caller = Caller::new(self.log.vote(), transport).map_err(|error| error.to_string())?;
        let mut reasons = Vec::new();
        for (id, addr) in current_members(self.options, known, &caller).await {
            let peer = Peer { id, addr, lane: Lane::Snapshot };
            let call =
                |body| caller.call(&peer, Method::FetchSnapshot, body, snapshot::FRAME).boxed();
            match snapshot::fetch_by(&call, request, scratch).await {
                Ok(received) => return Ok(received),
                Err(error) => reasons.push(error.to_string()),
            }
        }
        Err(reasons.join("; "))
    }

    /// Does to the log what installing a snapshot does, for a state that ends with `last` and comes
    /// from a member with this vote.
    async fn adapt_log(&self, sender: &Vote, last: Option<LogId>) -> Result<(), io::Error> {
        let last = last.filter(|last| Some(LogIndex(last.index)) >= self.needed());
        let last = last.ok_or_else(|| io::Error::other("the state that was sent is too old"))?;
        // No log may be ahead of its vote. A vote for itself promises nothing to anybody.
        let own = self.log.vote().map(decode_vote).transpose()?;
        if own.is_none_or(|own| own.leader_id.term < sender.leader_id.term) {
            let (done, durable) = completion();
            let vote = Vote::new(sender.leader_id.term, self.options.id.0);
            Fence::new(self.log.clone())?.save_vote(&vote, done)?;
            durable.await?;
        }
        match self.log.read(last.index..last.index + 1) {
            Ok(found) if found.first().map(|entry| from_log(entry.id)) == Some(last) => {
                return Ok(());
            }
            Ok(_) => {
                let (done, durable) = completion();
                let kept = last.index.checked_sub(1).map(LogIndex);
                self.log.truncate_after(kept, done).map_err(io::Error::other)?;
                durable.await?;
            }
            Err(quorate_log::Error::Missing { .. }) => {}
            Err(error) => return Err(io::Error::other(error)),
        }
        let (done, durable) = completion();
        self.log.purge(to_log(&last), done).map_err(io::Error::other)?;
        durable.await
    }
}

/// The other members as the first of them that answers lists them: configured ids and stored
/// addresses may be outdated.
pub(crate) async fn current_members(
    options: &Options,
    known: &Members,
    caller: &Caller<'_>,
) -> Members {
    let Options { cluster, id: own, timing, .. } = options;
    let mut members = known.clone();
    for (id, addr) in known {
        let peer = Peer { id: *id, addr: addr.clone(), lane: Lane::Control };
        let reply =
            caller.call(&peer, Method::Describe, Bytes::new(), timing.first_contact()).await;
        if let Some((found, listed)) = reply.ok().and_then(|reply| decode_description(reply).ok())
            && found == *cluster
        {
            members.extend(listed.into_iter().map(|member| (member.id, member.addr)));
            break;
        }
    }
    members.remove(own);
    members
}

/// The newest membership in a log. Blocks.
fn last_membership(log: &RaftLog) -> Result<Option<Membership>, io::Error> {
    let state = log.state();
    let mut at = state.purged.map_or(0, |id| id.index.0 + 1);
    let end = state.last.map_or(0, |id| id.index.0 + 1);
    let mut newest = None;
    while at < end {
        for entry in log.read_bounded(at..end, READ_BYTES).map_err(io::Error::other)? {
            at = entry.id.index.0 + 1;
            if let Payload::Membership(membership) = decode_entry(&entry)?.payload {
                newest = Some(membership);
            }
        }
    }
    Ok(newest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::log_store::encode_entry;
    use crate::tests::member::options_of;
    use crate::types::{Entry, log_id};
    use crate::wire::encode_vote;
    use openraft::entry::RaftEntry;
    use quorate_log::Identity;
    use quorate_seams::Seams;

    /// Adapts a log with the terms 1, 1, 3, 3 and a vote for member 2 in term 3 to a state. Returns
    /// its purged and last ids and its vote, as they are after a restart.
    async fn adapted(sender: u64, state: LogId) -> (Option<LogId>, Option<LogId>, Vote) {
        let dir = tempfile::tempdir().unwrap();
        let options = options_of(3, dir.path());
        let open = || {
            let identity = Identity { cluster: options.cluster, member: options.id };
            let small = quorate_log::Options { segment_bytes: 4096, ..Default::default() };
            RaftLog::open(Seams::system().disk, dir.path(), identity, small).unwrap()
        };
        let log = open();
        let entry = |(index, term)| encode_entry(&Entry::new(log_id(term, index), Payload::Blank));
        log.save_vote(encode_vote(&Vote::new_committed(3, 2)), Box::new(drop)).unwrap();
        log.append((0..).zip([1, 1, 3, 3]).map(entry).collect(), Box::new(drop)).unwrap();
        let sender = Vote::new_committed(sender, 3);
        Rebuild::new(&options, &log).adapt_log(&sender, Some(state)).await.unwrap();
        log.close();
        let log = open();
        let (held, vote) = (log.state(), decode_vote(log.vote().unwrap()).unwrap());
        (held.purged.map(from_log), held.last.map(from_log), vote)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_log_keeps_all_that_a_fetched_state_neither_contains_nor_contradicts() {
        let (own, newer) = (Vote::new_committed(3, 2), Vote::new(4, 1));
        let whole = (None, Some(log_id(3, 3)), own);
        assert_eq!(adapted(2, log_id(1, 1)).await, whole, "the sender lags");
        assert_eq!(adapted(3, log_id(3, 3)).await, whole);
        for (state, why) in [
            (log_id(4, 9), "beyond the log"),
            (log_id(4, 2), "a newer leader has overwritten the end"),
            (log_id(2, 2), "a newer leader has committed an older entry"),
        ] {
            assert_eq!(adapted(4, state).await, (Some(state), Some(state), newer), "{why}");
        }
    }
}
