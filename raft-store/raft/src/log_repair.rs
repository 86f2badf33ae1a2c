//! Repairs a damaged log before consensus starts, after Alagappan et al., *Protocol-Aware Recovery
//! for Consensus-Based Storage*. Until that is done, the member neither votes nor serves, and its
//! files stay as they are.
//!
//! The vote and the id of the last entry come from the log's second copy of them. For the lost
//! entries, the first of these will do:
//!
//! 1. The member's own state contains them.
//! 2. Another member's log has an entry that follows them here, or the last of them. Then it has the
//!    same entries before it, committed or not.
//! 3. Another member's state has reached that index.
//! 4. The others commit a new entry without this member, and send their state. That also works if it
//!    is unknown where the log ended.
//!
//! Invariants: the vote never falls. Every entry that the member has acknowledged is in the new log
//! or in its state, or can never be committed.

mod donor;

use crate::error::{Error, REPLACE, start_error};
use crate::lineage::Caller;
use crate::node::log_store::{decode_entry, to_log};
use crate::options::Options;
use crate::rebuild::{FETCH_TIMEOUTS, FetchedState, Members, current_members};
use crate::scratch::Scratch;
use crate::snapshot::ReceivedSnapshot;
use crate::transport::{Lane, Peer, Transport};
use crate::types::{Payload, Vote, applied_id};
use crate::wire::lineage::{decode_lineage, encode_vote_in};
use crate::wire::{decode_membership, decode_vote};
use donor::Donor;
use futures::future::BoxFuture;
use quorate_log::{Entry, Identity, LogId, RaftLog, Survey};
use quorate_mvcc::Applied;
use quorate_seams::{Clock, SharedDisk, spawn_blocking};
use quorate_types::MemberId;
use std::io;
use std::path::{Path, PathBuf};

const SALVAGE: &str = "save what is readable with `salvage` (of quorate-etcdutl or mini-kube) and \
                       restore that, or restore a backup";

/// A damaged log, read as far as possible.
#[derive(Debug)]
pub struct LogRepair {
    disk: SharedDisk,
    dir: PathBuf,
    member: MemberId,
    options: quorate_log::Options,
    survey: Survey,
}

/// The result of a repair.
#[derive(Debug)]
#[non_exhaustive]
pub struct RepairedLog {
    /// The opened log.
    pub log: RaftLog,
    /// The state to install before consensus starts, unless the log continues the member's own.
    /// After a crash before that, the member needs a [`crate::Rebuild`].
    pub state: Option<FetchedState>,
}

/// The content of the new log.
#[derive(Debug, Default)]
struct Content {
    /// The last entry of the state.
    purged: Option<LogId>,
    entries: Vec<Entry>,
    /// The term of the member that has sent `state`.
    donor_term: u64,
    state: Option<FetchedState>,
}

impl LogRepair {
    /// Reads a log that [`RaftLog::open`] has refused as damaged, with the same arguments. Blocks.
    ///
    /// # Errors
    /// As [`Survey::read`], or the log belongs to another member.
    pub fn new(
        disk: SharedDisk,
        dir: &Path,
        identity: Identity,
        options: quorate_log::Options,
    ) -> Result<Self, quorate_log::Error> {
        let survey = Survey::read(&*disk, dir)?;
        let dir = dir.to_path_buf();
        if let Some(found) = survey.identity.filter(|found| *found != identity) {
            return Err(quorate_log::Error::Foreign { path: dir, found, expected: identity });
        }
        Ok(Self { disk, dir, member: identity.member, options, survey })
    }

    /// Repairs the log of a member that has no others, or is about to be forced to have none.
    /// `applied` is what its state holds durably. Blocks.
    ///
    /// # Errors
    /// [`Error::LogLost`] leaves the log unchanged. Or the log cannot be written.
    pub fn alone(self, applied: &Applied) -> Result<RaftLog, Error> {
        let applied = last_of(applied);
        let Some(content) = self.continuing(applied) else {
            let lost = self.describe_loss(applied);
            let reason = format!("{lost}, and there is no other member to ask; {SALVAGE}");
            return Err(Error::LogLost { reason });
        };
        Ok(self.write(content).map_err(start_error)?.log)
    }

    /// Repairs the log, and waits up to 30 election timeouts for other members if it needs them.
    /// `applied` is what the state holds durably; it has no index if the state is damaged.
    ///
    /// # Errors
    /// [`Error::LogLost`] leaves the log unchanged. Or the log or the scratch directory cannot be
    /// written.
    pub fn run<'a>(
        self,
        options: &'a Options,
        applied: &'a Applied,
        transport: &'a dyn Transport,
        clock: &'a dyn Clock,
    ) -> BoxFuture<'a, Result<RepairedLog, Error>> {
        Box::pin(async move {
            let panicked = || start_error("repairing the log panicked");
            let others = self.others(options, applied).map_err(start_error)?;
            if others.is_empty() {
                let applied = applied.clone();
                let log =
                    spawn_blocking(move || self.alone(&applied)).await.ok_or_else(panicked)??;
                return Ok(RepairedLog { log, state: None });
            }
            if !self.survey.is_vote_known {
                return Err(Error::LogLost { reason: format!("its vote is lost; {REPLACE}") });
            }
            let applied = last_of(applied);
            let content = match self.continuing(applied) {
                Some(content) => content,
                None => self.fetch(options, applied, &others, transport, clock).await?,
            };
            let written = spawn_blocking(move || self.write(content)).await;
            written.ok_or_else(panicked)?.map_err(start_error)
        })
    }

    /// The log after a state with this last entry; `None` if that would lack acknowledged entries.
    fn continuing(&self, applied: Option<LogId>) -> Option<Content> {
        let survey = &self.survey;
        let index = applied.map(|id| id.index);
        let empty = Content { purged: applied, ..Content::default() };
        if !survey.is_end_known {
            return None;
        }
        if applied >= survey.last {
            return Some(empty);
        }
        if index < survey.intact_after {
            return None;
        }
        let has_applied = survey.entries.iter().any(|entry| Some(entry.id) == applied);
        if index > survey.intact_after && !has_applied {
            // The rest of the log conflicts with a committed entry.
            return Some(empty);
        }
        Some(Content { entries: survey.entries_after(index).to_vec(), ..empty })
    }

    /// The entry that identifies the lost ones: the first after them, or else the last of them.
    fn anchor(&self) -> Option<LogId> {
        let survey = &self.survey;
        if !survey.is_end_known {
            return None;
        }
        survey.entries_after(survey.intact_after).first().map(|entry| entry.id).or(survey.last)
    }

    /// The other members of the newest membership that can be read, or else the configured peers.
    fn others(&self, options: &Options, applied: &Applied) -> Result<Members, io::Error> {
        let stored = decode_membership(&applied.membership)?;
        let stored_at = stored.log_id().map(|id| to_log(&id).index);
        let mut membership = stored.membership().clone();
        for entry in self.survey.entries_after(stored_at) {
            if let Payload::Membership(newer) = decode_entry(entry)?.payload {
                membership = newer;
            }
        }
        let mut others: Members =
            membership.nodes().map(|(id, node)| (MemberId(*id), node.addr.clone())).collect();
        if others.is_empty() {
            others.clone_from(&options.peers);
        }
        others.remove(&self.member);
        Ok(others)
    }

    async fn fetch(
        &self,
        options: &Options,
        applied: Option<LogId>,
        known: &Members,
        transport: &dyn Transport,
        clock: &dyn Clock,
    ) -> Result<Content, Error> {
        let lost = self.describe_loss(applied);
        tracing::warn!("{lost}: asking the other members");
        let scratch = Scratch::open(&options.scratch).map_err(start_error)?;
        let caller = &Caller::new(self.survey.vote.clone(), transport).map_err(start_error)?;
        let give_up = clock.now() + FETCH_TIMEOUTS * options.timing.election_max;
        loop {
            let donor = |(id, addr)| Donor {
                peer: Peer { id, addr, lane: Lane::Snapshot },
                options,
                incarnation: self.survey.incarnation,
                caller,
                scratch: &scratch,
            };
            let members = current_members(options, known, caller).await;
            let donors: Vec<Donor<'_>> = members.into_iter().map(donor).collect();
            match self.ask_each(&donors, applied).await {
                Ok(content) => return Ok(content),
                Err(answers) if clock.now() >= give_up => {
                    let reason = format!(
                        "{lost}, and no other member has sent them: {answers}; start this member \
                         again once the others run; if they have no majority without it, force a \
                         new cluster on one of them; if none is left, {SALVAGE}"
                    );
                    return Err(Error::LogLost { reason });
                }
                Err(answers) => tracing::debug!(answers, "no member has sent the lost entries yet"),
            }
            clock.sleep(options.timing.election_min).await;
        }
    }

    /// Asks for entries, and then for a state; the error has what each member answered to the latter.
    async fn ask_each(
        &self,
        donors: &[Donor<'_>],
        applied: Option<LogId>,
    ) -> Result<Content, String> {
        if let Some(anchor) = self.anchor() {
            for donor in donors {
                match donor.entries(applied, anchor).await {
                    Ok(mut entries) => {
                        entries.extend_from_slice(self.survey.entries_after(Some(anchor.index)));
                        return Ok(Content { purged: applied, entries, ..Content::default() });
                    }
                    Err(error) => tracing::debug!(%error, "a member sends no entries"),
                }
            }
        }
        let mut answers = Vec::new();
        for donor in donors {
            match self.ask_for_state(donor).await {
                Ok(content) => return Ok(content),
                Err(error) => answers.push(error.to_string()),
            }
        }
        Err(answers.join("; "))
    }

    async fn ask_for_state(&self, donor: &Donor<'_>) -> Result<Content, io::Error> {
        let last = |sent: &ReceivedSnapshot| sent.meta.last_log_id.as_ref().map(to_log);
        let with_state = |content: Content, sent: ReceivedSnapshot| Content {
            purged: last(&sent),
            donor_term: sent.vote.leader_id.term,
            state: Some(FetchedState(sent.copy)),
            ..content
        };
        if let Some(anchor) = self.anchor()
            && let Ok(sent) = donor.state(anchor.index).await
            && let Some(content) = self.continuing(last(&sent))
        {
            return Ok(with_state(content, sent));
        }
        // The id of an entry that is created and committed now is above all that this member had.
        let barrier = donor.commit_barrier().await?;
        Ok(with_state(Content::default(), donor.state(barrier).await?))
    }

    /// Replaces the log. Blocks.
    fn write(self, content: Content) -> Result<RepairedLog, io::Error> {
        let Content { purged, entries, donor_term, state } = content;
        let last = entries.last().map(|entry| entry.id).or(purged);
        // No log may be ahead of its vote. A vote for itself promises nothing to anybody.
        let term = last.map_or(0, |id| id.term.0).max(donor_term);
        let vote = match self.survey.vote.clone().map(decode_vote).transpose()? {
            Some(vote) if vote.leader_id.term >= term => vote,
            _ => Vote::new(term, self.member.0),
        };
        let mut lineage =
            self.survey.vote.clone().map(decode_lineage).transpose()?.unwrap_or_default();
        if !self.survey.is_vote_known {
            // The member is alone, and may have had a lineage that kept its former members out.
            lineage = lineage.successor();
        }
        let vote = encode_vote_in(lineage, &vote);
        let log = self.survey.rewrite(self.disk, &self.dir, self.options, vote, purged, entries);
        let log = log.map_err(io::Error::other)?;
        tracing::warn!(
            "the log in {} is repaired, and nothing is lost; check the disk; the files *.damaged \
             can be deleted",
            self.dir.display()
        );
        Ok(RepairedLog { log, state })
    }

    fn describe_loss(&self, applied: Option<LogId>) -> String {
        let applied = applied.map(|id| id.index);
        let gaps = self.survey.gaps_after(applied);
        match (gaps.first(), gaps.last()) {
            (Some(first), Some(last)) if self.survey.is_end_known => format!(
                "entries from {} to {} are neither in the log nor in the state",
                first.start(),
                last.end()
            ),
            _ => "the log may have lost entries that are not in the state".to_owned(),
        }
    }
}

fn last_of(applied: &Applied) -> Option<LogId> {
    applied_id(applied).as_ref().map(to_log)
}
