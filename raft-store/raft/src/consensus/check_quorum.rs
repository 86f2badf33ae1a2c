//! A leader that no majority answers steps down (CheckQuorum, section 6.2 of the Raft thesis).
//!
//! openraft's leader would keep its term, and its heartbeats would keep the members that it still
//! reaches from electing another one. Its `quorum_loss_probe_interval` only pauses them, at times
//! that do not follow the round trip.
//!
//! Invariant: a member that has stepped down never leads in that term again, so whatever belongs to
//! a term, such as deadlines of leases and fenced writes, ends with it.

use crate::consensus::Consensus;
use crate::consensus::fitness::STALL;
use crate::linearizer::is_quorum;
use crate::node::RaftNode;
use crate::node::leadership::LeadershipWatch;
use crate::options::Timing;
use crate::types::{Vote, log_id};
use openraft::raft::VoteRequest;
use quorate_seams::{Moment, bug, sleep_until};
use quorate_types::{MemberId, Term};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

impl Consensus {
    /// If this member has just stepped down from this term, the members that did not answer it.
    #[doc(hidden)]
    #[must_use]
    pub fn missed_at_step_down(&self, term: Term) -> BTreeSet<MemberId> {
        if !self.inner.leadership.has_resigned(term) {
            return BTreeSet::new();
        }
        let mut missed: BTreeSet<_> = self.peers().iter().map(|peer| peer.id).collect();
        for (at, id) in self.inner.node.peers.last_followed() {
            if Moment::now() - at < self.timing().election_min {
                missed.remove(&MemberId(id));
            }
        }
        missed
    }
}

/// Checks every term of this member's leadership, until consensus ends.
pub(crate) async fn check_quorum(node: Arc<RaftNode>, leadership: LeadershipWatch) {
    let own = Some(node.id());
    let mut known = leadership.subscribe();
    while let Ok(term) = known.wait_for(|it| it.leader == own).await.map(|it| it.term) {
        let is_lost = tokio::select! {
            biased;
            _ = known.wait_for(|it| it.leader != own || it.term != term) => false,
            () = quorum_lost(&node) => true,
        };
        if is_lost && !bug("raft-leads-without-a-majority") {
            // First, because a vote takes effect only once the disk has it.
            leadership.resign(term);
            step_down(&node, term).await;
        }
        if known.has_changed().is_err() {
            return;
        }
    }
}

/// For how long a majority may be silent: at least until it may vote for another member, and at most
/// until it may call an election.
fn silence_limit(timing: Timing) -> Duration {
    STALL.clamp(timing.election_max, timing.election_max + timing.election_min)
}

/// Waits until no majority has answered for the [`silence_limit`].
async fn quorum_lost(node: &RaftNode) {
    let mut heard = Moment::now();
    loop {
        // Together with other periodic tasks, so that an idle process wakes once.
        while node.membership().voter_ids().eq([node.id().0]) {
            node.clock.tick(node.options.timing.election_min).await;
            heard = Moment::now();
        }
        let timing = node.timing();
        let grace = timing.election_min / 2;
        sleep_until(heard + (silence_limit(timing) - grace)).await;
        if last_quorum(node) <= Some(heard) {
            // Counted from now: if this process has stood still, the others have not been asked.
            sleep_until(Moment::now() + grace).await;
        }
        match last_quorum(node) {
            Some(last) if last > heard => heard = last,
            // The members have turned out to be farther apart.
            _ if Moment::now() - heard < silence_limit(node.timing()) => {}
            _ => return,
        }
    }
}

/// The latest moment since which a majority has answered this member as its leader.
fn last_quorum(node: &RaftNode) -> Option<Moment> {
    let members = node.membership();
    let mut answers = node.peers.last_followed();
    answers.push((Moment::now(), node.id().0));
    answers.sort_unstable();
    let mut following = BTreeSet::new();
    for (at, id) in answers.into_iter().rev() {
        following.insert(id);
        if is_quorum(&following, members.membership().get_joint_config()) {
            return Some(at);
        }
    }
    None
}

async fn step_down(node: &RaftNode, term: Term) {
    tracing::warn!("{:x} stepped down to follower since quorum is not active", node.id().0);
    if !bug("raft-resigns-only-in-its-status") {
        abstain(node, term).await;
    }
}

/// Becomes a follower. openraft has no call for that, so this member abstains in the next term: it
/// votes for a candidate that does not exist, which is always safe. It still follows a leader of
/// that term, and so disturbs nobody when it returns.
pub(crate) async fn abstain(node: &RaftNode, term: Term) {
    let own = node.id().0;
    let nobody = !own;
    let abstention = VoteRequest {
        vote: Vote::new(term.0 + 1, nobody),
        last_log_id: Some(log_id(term.0, u64::MAX)),
        // Overrides the lease that a late answer may have renewed.
        leadership_transfer_from: Some(Vote::new_committed(term.0, own)),
    };
    // It is refused only if this member is in a later term already.
    if let Err(error) = node.raft.vote(abstention).await {
        tracing::debug!(%error, "the member is stopping");
    }
}
