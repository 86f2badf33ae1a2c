//! Whether this member leads as the only member of its cluster. Then nobody else can lead, and
//! linearizable reads and lease renewals are answered at once: there is no other member to ask.
//! A learner counts too, because it may apply an entry first, and show it to its clients.
//!
//! The log store reports each vote and each change of the membership before others can learn of it;
//! reads and leases check here before they request a confirmation.
//!
//! Invariant: while this returns a term, this member has applied every write that was acknowledged
//! before, and every other member needs this one's vote, or an entry from its log, before it can
//! acknowledge another write.

use crate::types::{Membership, Vote};
use quorate_seams::bug;
use quorate_seams::sync::Mutex;
use quorate_types::Term;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug)]
pub(crate) struct SoleLeader {
    own: u64,
    state: Mutex<State>,
    /// The term that follows from `state`, readable without the lock; 0 if this member does not
    /// lead alone.
    term: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    /// Whether this member is the only one in the newest membership in the log.
    is_alone: bool,
    /// The term in which this member leads, according to its own vote, or 0.
    leads: u64,
    /// The last term in which this member led and had applied everything committed before.
    caught_up: u64,
}

impl SoleLeader {
    pub(crate) fn new(own: u64) -> Self {
        Self { own, state: Mutex::default(), term: AtomicU64::default() }
    }

    /// The term, if this member leads alone.
    pub(crate) fn term(&self) -> Option<Term> {
        match self.term.load(Ordering::SeqCst) {
            0 => None,
            term => Some(Term(term)),
        }
    }

    /// Records the newest membership in the log. Must be called before its entry is sent to
    /// anybody.
    pub(crate) fn members(&self, members: &Membership) {
        let mut voters = members.voter_ids();
        let is_alone = if bug("raft-takes-itself-for-the-only-voter") {
            voters.any(|id| id == self.own)
        } else {
            voters.eq([self.own]) && members.nodes().count() == 1
        };
        self.update(|state| state.is_alone = is_alone);
    }

    /// The newest membership in the log is unknown until the next one is recorded.
    pub(crate) fn forget_members(&self) {
        self.update(|state| state.is_alone = false);
    }

    /// This member is about to save a vote: until it has, it does not count as leader.
    pub(crate) fn votes(&self) {
        self.update(|state| state.leads = 0);
    }

    /// This member has saved a vote durably.
    pub(crate) fn voted(&self, vote: &Vote) {
        let leads = vote.committed && vote.leader_id.voted_for == self.own;
        self.update(|state| state.leads = if leads { vote.leader_id.term } else { 0 });
    }

    /// This member has led in this term and has applied everything that was committed before.
    pub(crate) fn caught_up(&self, term: Term) {
        self.update(|state| state.caught_up = state.caught_up.max(term.0));
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        let State { is_alone, leads, caught_up } = *state;
        let term = if is_alone && leads == caught_up { leads } else { 0 };
        self.term.store(term, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member::{NoPeers, simulate};
    use futures::FutureExt;
    use std::collections::BTreeSet;
    use std::time::Duration;

    fn members(voters: &[&[u64]]) -> Membership {
        let voters: Vec<BTreeSet<u64>> =
            voters.iter().map(|ids| ids.iter().copied().collect()).collect();
        Membership::new_with_defaults(voters, [])
    }

    #[test]
    fn only_a_caught_up_sole_voter_skips_the_read_index() {
        let sole = SoleLeader::new(1);
        sole.members(&members(&[&[1]]));
        sole.voted(&Vote::new(3, 1));
        assert_eq!(sole.term(), None, "not elected yet");
        sole.voted(&Vote::new_committed(3, 1));
        assert_eq!(sole.term(), None, "what an earlier leader acknowledged may not be applied");
        sole.caught_up(Term(3));
        assert_eq!(sole.term(), Some(Term(3)));
        sole.members(&Membership::new_with_defaults(vec![[1].into()], [9]));
        assert_eq!(sole.term(), None, "a learner may have applied more");
        sole.members(&members(&[&[1], &[1, 2]]));
        assert_eq!(sole.term(), None, "another voter comes");
        sole.members(&members(&[&[1, 2], &[1]]));
        assert_eq!(sole.term(), None, "it is still there");
        sole.members(&members(&[&[1]]));
        assert_eq!(sole.term(), Some(Term(3)));
        sole.votes();
        assert_eq!(sole.term(), None);
        sole.voted(&Vote::new_committed(4, 1));
        assert_eq!(sole.term(), None, "a new term");
        sole.caught_up(Term(4));
        sole.caught_up(Term(3));
        assert_eq!(sole.term(), Some(Term(4)), "late news of an old term do not matter");
        sole.forget_members();
        assert_eq!(sole.term(), None);
    }

    #[test]
    fn a_member_that_voted_for_another_or_is_not_the_voter_does_not_lead() {
        let sole = SoleLeader::new(1);
        sole.caught_up(Term(3));
        sole.members(&members(&[&[1]]));
        sole.voted(&Vote::new_committed(3, 2));
        assert_eq!(sole.term(), None);
        sole.voted(&Vote::new_committed(3, 1));
        sole.members(&members(&[&[2]]));
        assert_eq!(sole.term(), None);
    }

    #[test]
    fn a_lone_member_reads_without_waiting_until_it_stops() {
        simulate(7, async |stage| {
            let consensus = stage.first_of(1, NoPeers).await;
            let clock = stage.clock();
            while consensus.confirm_leadership().await.is_none() {
                clock.sleep(Duration::from_millis(10)).await;
            }
            assert_eq!(consensus.read_barrier().now_or_never(), Some(Ok(())));
            consensus.shutdown().await;
            assert!(matches!(consensus.read_barrier().now_or_never(), Some(Err(_))));
        });
    }
}
