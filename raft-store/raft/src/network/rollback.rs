//! Detects a disk that was rolled back to an older copy, from what the other members remember of
//! its log.
//!
//! A machine that is restored from a snapshot or a backup of its disk has lost votes and entries
//! that it has acknowledged, and nothing on that disk shows it. But whoever relied on an
//! acknowledgement remembers it: a leader knows what its followers acknowledged, a follower how far
//! its leader's log was durable (every append request says so), a candidate who voted for it. A
//! starting member asks the others what they remember of its log, and refuses to start if that is
//! more than the log holds. It cannot wait for all of them without limit, because one may be gone
//! for good. So a leader also tells it in every append request, however late that arrives.
//!
//! Invariant: for a given log, the pair (term of the vote, last entry) never decreases, because a
//! log is truncated only under a higher vote, which is made durable first. So a log that holds less
//! than another member remembers was rolled back, and any other log holds everything that was
//! acknowledged.
//!
//! Limit: this memory is not persisted. A rollback goes unnoticed if no member that remembers the
//! log answers at the start, or is the leader afterwards.

use crate::error::{Error, start_error};
use crate::network::inquiry::{self, NoAnswer};
use crate::node::log_store::{LogStore, from_log};
use crate::node::state_machine::StateMachine;
use crate::options::Options;
use crate::transport::{Lane, Peer, Transport};
use crate::types::{LogId, LogProgress, StoredMembership, applied_id};
use crate::wire::{self, HelloRequest, decode_vote};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::StorageHelper;
use quorate_log::RaftLog;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, bug};
use quorate_types::MemberId;
use std::collections::{BTreeMap, BTreeSet};

impl LogProgress {
    /// What is on a member's disk; after a snapshot, the state may be ahead of the log.
    fn of(log: &RaftLog, applied: Option<LogId>) -> Result<Self, Error> {
        // Before the vote, which rises before the log is truncated.
        let last = log.state().last.map(from_log).max(applied);
        let vote = log.vote().map(decode_vote).transpose().map_err(start_error)?;
        Ok(Self { term: vote.map_or(0, |vote| vote.leader_id.term), last })
    }
}

/// What the logs of the other members are known to have held, each with its incarnation.
#[derive(Debug, Default)]
pub(crate) struct RollbackDetector(Mutex<BTreeMap<u64, (u64, LogProgress)>>);

impl RollbackDetector {
    /// Records that a member's log holds this much. Ignores logs with an unknown incarnation: they
    /// could not be distinguished from their successors.
    pub(crate) fn record(&self, member: u64, incarnation: u64, progress: LogProgress) {
        if incarnation == 0 {
            return;
        }
        let mut seen = self.0.lock();
        let known = seen.entry(member).or_insert((incarnation, progress));
        if known.0 != incarnation || known.1 < progress {
            *known = (incarnation, progress);
        }
    }

    /// The highest progress that was recorded for a member's log.
    pub(crate) fn seen(&self, member: u64, incarnation: u64) -> Option<LogProgress> {
        let seen = self.0.lock();
        seen.get(&member).filter(|(known, _)| *known == incarnation).map(|(_, progress)| *progress)
    }
}

/// Asks the other members what they remember of this member's log, unless it is empty. Returns the
/// newest membership.
///
/// # Errors
/// [`Error::SetBack`] if one of them remembers more than the log holds.
pub(crate) async fn refuse_rolled_back_log(
    options: &Options,
    store: &mut LogStore,
    machine: &mut StateMachine,
    transport: &dyn Transport,
    clock: &dyn Clock,
) -> Result<StoredMembership, Error> {
    let (log, applied) = (store.log(), machine.applied());
    let has = LogProgress::of(log, applied_id(&applied))?;
    if has == LogProgress::default() {
        return Ok(StoredMembership::default());
    }
    let request = HelloRequest { member: options.id.0, incarnation: log.incarnation() };
    // The state may lag behind the log, so the newest membership may be in the log alone.
    let members = StorageHelper::new(store, machine).get_membership().await.map_err(start_error)?;
    store.sole().members(members.effective().membership());
    let mut others: BTreeMap<MemberId, String> = options.peers.clone();
    let nodes = members.committed().nodes().chain(members.effective().nodes());
    others.extend(nodes.map(|(id, node)| (MemberId(*id), node.addr.clone())));
    others.remove(&options.id);
    let mut answers = FuturesUnordered::new();
    for (id, addr) in others {
        let (peer, body) =
            (Peer { id, addr, lane: Lane::Control }, wire::encode_hello_request(&request));
        answers.push(async move {
            (inquiry::hello(transport, clock, options.timing, &peer, body).await, peer)
        });
    }
    while let Some((answer, peer)) = answers.next().await {
        match answer {
            Ok(answer) => {
                let hello = wire::decode_hello_response(answer).map_err(start_error)?;
                compare(options.id, has, peer.id.0, hello.seen())?;
            }
            Err(NoAnswer::Unreachable) => {}
            Err(NoAnswer::Silent) => tracing::info!(
                "{peer} does not answer: this member starts without its word on whether the data \
                 directory is an older copy"
            ),
        }
    }
    let newest = members.effective();
    Ok(StoredMembership::new(*newest.log_id(), newest.membership().clone()))
}

/// Checks this member's log against the first append request of each leader. Later ones would tell
/// of what this process has acknowledged.
#[derive(Debug)]
pub(crate) struct LeaderCheck {
    log: RaftLog,
    /// The last entry of the state at the start.
    applied: Option<LogId>,
    passed: Mutex<BTreeSet<u64>>,
}

impl LeaderCheck {
    pub(crate) fn new(log: RaftLog, machine: &StateMachine) -> Self {
        Self { log, applied: applied_id(&machine.applied()), passed: Mutex::default() }
    }

    pub(crate) fn check(
        &self,
        own: MemberId,
        leader: u64,
        seen: Option<LogProgress>,
    ) -> Result<(), Error> {
        let mut passed = self.passed.lock();
        if !passed.contains(&leader) && !bug("raft-checks-its-disk-only-at-the-start") {
            compare(own, LogProgress::of(&self.log, self.applied)?, leader, seen)?;
            passed.insert(leader);
        }
        Ok(())
    }
}

/// Refuses a log that holds less than another member remembers.
fn compare(
    own: MemberId,
    has: LogProgress,
    by: u64,
    seen: Option<LogProgress>,
) -> Result<(), Error> {
    match seen {
        Some(progress) if has < progress && !bug("raft-believes-a-disk-set-back") => {
            let reason =
                format!("member {by:x} has seen it acknowledge {progress}, but it only has {has}");
            Err(Error::SetBack { member: own, reason })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member::{NoPeers, heartbeat, simulate};
    use crate::transport::{Inbound, Method};
    use crate::types::log_id;
    use crate::wire::Envelope;

    fn progress(term: u64, last: Option<(u64, u64)>) -> LogProgress {
        LogProgress { term, last: last.map(|(term, index)| log_id(term, index)) }
    }

    #[test]
    fn the_highest_observed_position_of_a_log_is_kept() {
        let detector = RollbackDetector::default();
        detector.record(2, 0, progress(9, None));
        assert_eq!(detector.seen(2, 0), None, "a log without an incarnation proves nothing");
        detector.record(2, 7, progress(3, Some((3, 10))));
        detector.record(2, 7, progress(3, Some((2, 40))));
        assert_eq!(detector.seen(2, 7), Some(progress(3, Some((3, 10)))));
        detector.record(2, 7, progress(4, None));
        assert_eq!(
            detector.seen(2, 7),
            Some(progress(4, None)),
            "a vote outweighs entries before it"
        );
        assert_eq!(detector.seen(2, 8), None, "another log");
        detector.record(2, 8, progress(1, None));
        assert_eq!(detector.seen(2, 8), Some(progress(1, None)));
    }

    #[test]
    fn a_running_member_ends_if_a_leader_remembers_more_of_its_log() {
        let remembering = |seen| Envelope { seen: Some(seen), ..Envelope::default() };
        simulate(1, async |stage| {
            let member = stage.first_of(1, NoPeers).await;
            member.read_barrier().await.unwrap();
            let behind = heartbeat(5, 2, &remembering(progress(1, Some((1, 1)))));
            member.call(Method::Append, behind).await.unwrap();
            let ahead = heartbeat(6, 3, &remembering(progress(5, Some((5, 9)))));
            member.call(Method::Append, ahead).await.unwrap_err();
            let reason = member.ended().await.unwrap_err().to_string();
            assert!(reason.contains("rolled back"), "{reason}");
            assert!(reason.contains("member 3 has seen"), "{reason}");
        });
    }

    #[test]
    fn only_a_log_behind_its_observed_position_is_refused() {
        let seen = progress(3, Some((3, 10)));
        let starts = |has, seen| compare(MemberId(2), has, 1, seen).is_ok();
        assert!(starts(progress(0, None), None));
        assert!(starts(seen, Some(seen)));
        assert!(starts(progress(3, Some((3, 11))), Some(seen)));
        // Truncated since then, under a vote that the log has.
        assert!(starts(progress(4, Some((3, 9))), Some(seen)));
        assert!(!starts(progress(3, Some((3, 9))), Some(seen)));
        assert!(!starts(progress(2, Some((2, 20))), Some(seen)));
    }
}
