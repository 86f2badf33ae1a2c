//! Decides on the next change of the membership, without a clock or any I/O.

#[cfg(test)]
mod tests;

use super::VoterPolicy;
use quorate_types::MemberId;
use std::time::Duration;

/// All that a decision depends on.
#[derive(Clone, Debug)]
pub(in crate::raft) struct Situation {
    pub policy: VoterPolicy,
    pub members: Vec<MemberState>,
    pub candidates: Vec<Candidate>,
    /// Whether the leader has led long enough to have heard from every candidate.
    pub knows_all_candidates: bool,
    /// Whether every process needs a member. Spare ones then stay learners, and no healthy voter is removed.
    pub keeps_standbys: bool,
    /// How long a learner may be silent.
    pub learner_timeout: Duration,
}

/// A member, as the leader sees it.
#[derive(Clone, Debug, Default)]
pub(in crate::raft) struct MemberState {
    pub id: MemberId,
    pub address: String,
    pub is_voter: bool,
    pub is_leader: bool,
    /// `None` while it answers.
    pub silent_for: Option<Duration>,
    /// `None` until it has reported to this leader.
    pub zone: Option<String>,
    /// Whether it has applied the log, and completed its start.
    pub is_ready: bool,
    pub is_leaving: bool,
    /// Whether there is no point in waiting for it.
    pub is_lost: bool,
}

/// A process that offers to run a member.
#[derive(Clone, Debug)]
pub(in crate::raft) struct Candidate {
    pub id: MemberId,
    pub address: String,
    pub zone: String,
    /// How often it has failed as a learner.
    pub failures: u32,
}

/// One change of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::raft) enum Step {
    Admit { id: MemberId, address: String },
    Promote(MemberId),
    Remove(MemberId, Cause),
}

/// Why a member is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::raft) enum Cause {
    Lost,
    Silent,
    Leaving,
    Surplus,
}

impl MemberState {
    pub(in crate::raft) fn is_live(&self) -> bool {
        self.silent_for.is_none()
    }

    pub(in crate::raft) fn is_silent_for(&self, time: Duration) -> bool {
        self.silent_for.is_some_and(|silence| silence >= time)
    }

    fn zone(&self) -> &str {
        self.zone.as_deref().unwrap_or_default()
    }
}

impl Situation {
    /// The next step, if one is due.
    pub(in crate::raft) fn decide(&self) -> Option<Step> {
        if !has_live_majority(self.voters()) {
            return None;
        }
        self.remove_dead_member()
            .or_else(|| self.remove_leaving_member())
            .or_else(|| self.remove_surplus_voter())
            .or_else(|| self.promote_learner())
            .or_else(|| self.remove_surplus_learner())
            .or_else(|| self.admit_candidate())
    }

    /// The voters that want to leave, but have no successor and are needed for a majority.
    pub(in crate::raft) fn indispensable(&self) -> impl Iterator<Item = MemberId> {
        self.voters()
            .filter(|it| it.is_leaving && self.lacks_successors() && !self.works_without(it))
            .map(|it| it.id)
    }

    fn remove_dead_member(&self) -> Option<Step> {
        if let Some(lost) = self.members.iter().find(|it| it.is_lost) {
            return Some(Step::Remove(lost.id, Cause::Lost));
        }
        // Removing one of an even number lowers the quorum. Otherwise nothing is gained, and the voter may return.
        let is_replaced = self.has_surplus() || self.voters().count().is_multiple_of(2);
        let silent = self.members.iter().find(|it| {
            if it.is_voter {
                is_replaced && self.is_overdue(it)
            } else {
                it.is_silent_for(self.learner_timeout)
            }
        })?;
        Some(Step::Remove(silent.id, Cause::Silent))
    }

    fn remove_leaving_member(&self) -> Option<Step> {
        let is_due = self.has_surplus() || self.lacks_successors();
        let may_go = |it: &&MemberState| !it.is_voter || is_due && self.works_without(it);
        let leaving = self.members.iter().filter(|it| it.is_leaving).filter(may_go);
        leaving.min_by_key(|it| it.is_leader).map(|it| Step::Remove(it.id, Cause::Leaving))
    }

    fn remove_surplus_voter(&self) -> Option<Step> {
        if self.keeps_standbys || !self.has_surplus() || !self.is_steady() {
            return None;
        }
        let surplus = self.voters().max_by_key(|it| (self.votes_in(it.zone()), !it.is_leader))?;
        Some(Step::Remove(surplus.id, Cause::Surplus))
    }

    fn promote_learner(&self) -> Option<Step> {
        let ready = self.learners().filter(|it| it.is_live() && it.is_ready);
        let best = ready.min_by_key(|it| self.votes_in(it.zone()))?;
        self.wants_voter_in(best.zone()).then_some(Step::Promote(best.id))
    }

    fn remove_surplus_learner(&self) -> Option<Step> {
        if self.keeps_standbys || !self.is_steady() {
            return None;
        }
        let surplus =
            self.learners().find(|it| it.zone.is_some() && !self.wants_voter_in(it.zone()))?;
        Some(Step::Remove(surplus.id, Cause::Surplus))
    }

    fn admit_candidate(&self) -> Option<Step> {
        let has_learner = self.learners().next().is_some();
        let is_wanted =
            |it: &&Candidate| self.keeps_standbys || !has_learner && self.wants_voter_in(&it.zone);
        let wanted = self.candidates.iter().filter(is_wanted);
        let best = wanted.min_by_key(|it| (it.failures, self.votes_in(&it.zone), it.id))?;
        Some(Step::Admit { id: best.id, address: best.address.clone() })
    }

    /// Whether a vote is vacant, or moving one to this zone would spread the votes more evenly.
    fn wants_voter_in(&self, zone: &str) -> bool {
        if self.staying().count() < self.policy.count {
            return true;
        }
        let is_crowded = |it: &MemberState| self.votes_in(it.zone()) > self.votes_in(zone) + 1;
        !self.keeps_standbys && self.is_steady() && self.voters().any(is_crowded)
    }

    /// Whether all voters answer and have reported their zones.
    fn is_steady(&self) -> bool {
        self.voters().all(|it| it.is_live() && it.zone.is_some())
    }

    fn has_surplus(&self) -> bool {
        self.voters().count() > self.policy.count
    }

    fn lacks_successors(&self) -> bool {
        self.knows_all_candidates
            && self.candidates.iter().all(|it| it.failures > 0)
            && self.learners().next().is_none()
    }

    fn works_without(&self, voter: &MemberState) -> bool {
        has_live_majority(self.voters().filter(|it| it.id != voter.id))
    }

    fn is_overdue(&self, voter: &MemberState) -> bool {
        voter.is_silent_for(self.policy.replace_after)
    }

    fn votes_in(&self, zone: &str) -> usize {
        self.staying().filter(|it| it.zone() == zone).count()
    }

    fn staying(&self) -> impl Iterator<Item = &MemberState> {
        self.voters().filter(|it| !it.is_leaving && !self.is_overdue(it))
    }

    fn voters(&self) -> impl Iterator<Item = &MemberState> + Clone {
        self.members.iter().filter(|it| it.is_voter)
    }

    fn learners(&self) -> impl Iterator<Item = &MemberState> {
        self.members.iter().filter(|it| !it.is_voter)
    }
}

fn has_live_majority<'a>(voters: impl Iterator<Item = &'a MemberState> + Clone) -> bool {
    2 * voters.clone().filter(|it| it.is_live()).count() > voters.count()
}
