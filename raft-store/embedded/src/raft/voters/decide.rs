//! Decides on the next change of the membership, without a clock or any I/O.

use super::situation::majority;
use super::{Candidate, MemberState, Situation};
use quorate_types::MemberId;

/// One change of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::raft) enum Step {
    Admit {
        id: MemberId,
        address: String,
    },
    Promote(MemberId),
    /// A voter becomes a learner, and keeps its data.
    Demote(MemberId, Cause),
    Remove(MemberId, Cause),
    /// One of these voters becomes the leader.
    HandOver(Vec<MemberId>),
}

/// Why a member is demoted or removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::raft) enum Cause {
    Lost,
    Silent,
    Restarts,
    Stopping,
    Leaving,
    Surplus,
}

impl Situation {
    /// The next step, if one is due.
    pub(in crate::raft) fn decide(&self) -> Option<Step> {
        if !majority(self.voters(), MemberState::is_live) {
            return None;
        }
        self.remove_dead_member()
            .or_else(|| self.demote_replaced_voter())
            .or_else(|| self.remove_leaving_member())
            .or_else(|| self.remove_surplus_voter())
            .or_else(|| self.promote_learner())
            .or_else(|| self.hand_over())
            .or_else(|| self.remove_surplus_learner())
            .or_else(|| self.admit_candidate())
    }

    /// The voters that want to leave, but have no successor and are needed for a majority.
    pub(in crate::raft) fn indispensable(&self) -> impl Iterator<Item = MemberId> {
        let is_needed = |voter: &MemberState| {
            !self.has_majority_without(voter, |it| it.runs() && self.outlasts_leave(it))
        };
        self.voters()
            .filter(move |it| it.is_leaving && self.lacks_successors() && is_needed(it))
            .map(|it| it.id)
    }

    /// Whether another standby is wanted. One that is down keeps its place as long as there is another, so that its
    /// restart copies no data.
    pub(in crate::raft) fn lacks_standby(&self) -> bool {
        let has_none = !self.learners().any(MemberState::is_available);
        let places_taken = if has_none && self.knows_all_candidates {
            0
        } else {
            self.learners().filter(|it| !it.is_leaving).count()
        };
        places_taken < self.standbys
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
                // The heartbeats tell how long an instance that is down is waited for.
                (self.needs_members || it.is_available()) && it.is_silent_for(self.learner_timeout)
            }
        })?;
        Some(Step::Remove(silent.id, Cause::Silent))
    }

    /// Takes the vote from a voter that is silent or stops, once another has got one in its place.
    pub(super) fn demote_replaced_voter(&self) -> Option<Step> {
        if self.needs_members || !self.has_surplus() {
            return None;
        }
        let is_replaced =
            |it: &&MemberState| it.stop.is_some() || it.is_silent_for(self.promote_after);
        // One that is done is about to go anyway, and without its vote the others have fewer to outnumber.
        let may_go = |voter: &&MemberState| {
            self.has_majority_without(voter, |it| {
                it.is_live() && (voter.is_done() || !it.is_done())
            })
        };
        let replaced = self.voters().filter(is_replaced).filter(may_go);
        let first = replaced.min_by_key(|it| (it.is_live(), it.is_leader, !it.is_done()))?;
        if first.is_leader {
            return self.hand_over();
        }
        let cause = if first.stop.is_some() { Cause::Stopping } else { Cause::Silent };
        Some(Step::Demote(first.id, cause))
    }

    fn remove_leaving_member(&self) -> Option<Step> {
        let is_due = self.has_surplus() || self.lacks_successors();
        let may_go = |member: &&MemberState| {
            if member.is_voter {
                is_due
                    && self
                        .has_majority_without(member, |it| it.is_live() && self.outlasts_leave(it))
            } else {
                !member.is_serving
            }
        };
        let leaving = self.members.iter().filter(|it| it.is_leaving).filter(may_go);
        leaving.min_by_key(|it| it.is_leader).map(|it| self.dismiss(it, Cause::Leaving))
    }

    fn remove_surplus_voter(&self) -> Option<Step> {
        if self.needs_members || !self.has_surplus() || !self.is_steady() {
            return None;
        }
        let rank =
            |it: &&MemberState| (it.keeps_restarting, self.votes_in(it.zone()), !it.is_leader);
        let surplus = self.voters().max_by_key(rank)?;
        let cause = if surplus.keeps_restarting { Cause::Restarts } else { Cause::Surplus };
        Some(self.dismiss(surplus, cause))
    }

    /// An instance's voter is demoted first, so that it can finish the requests that it has under way.
    fn dismiss(&self, member: &MemberState, cause: Cause) -> Step {
        if member.is_leader {
            let mut heirs = self.heirs();
            if heirs.is_empty() {
                heirs = self.voters().filter(|it| !it.is_done()).map(|it| it.id).collect();
            }
            // The next leader comes to the same decision.
            Step::HandOver(heirs)
        } else if member.is_voter && !self.needs_members {
            Step::Demote(member.id, cause)
        } else {
            Step::Remove(member.id, cause)
        }
    }

    fn promote_learner(&self) -> Option<Step> {
        let ready = self.learners().filter(|it| it.can_take_over());
        let best = ready.min_by_key(|it| (it.keeps_restarting, self.votes_in(it.zone())))?;
        let is_needed = self.present().count() < self.policy.count;
        let stable = self.present().filter(|it| self.needs_members || !it.keeps_restarting);
        let is_better = stable.count() < self.policy.count || self.spreads_to(best.zone());
        (is_needed || is_better && !best.keeps_restarting).then_some(Step::Promote(best.id))
    }

    /// A leader that stops leads on while its successor catches up, because the next one would begin the copy again.
    fn hand_over(&self) -> Option<Step> {
        let leader = self.voters().find(|it| it.is_leader && it.stop.is_some())?;
        let is_due = leader.is_done() || self.has_surplus() || !self.has_successor();
        let heirs = self.heirs();
        (is_due && !heirs.is_empty()).then_some(Step::HandOver(heirs))
    }

    fn remove_surplus_learner(&self) -> Option<Step> {
        if self.needs_members || !self.is_steady() || !self.knows_all_candidates {
            return None;
        }
        let is_spare = |it: &&MemberState| it.is_available() && !self.wants_voter_in(it.zone());
        let spares: Vec<_> = self.learners().filter(is_spare).collect();
        if spares.iter().any(|it| it.is_serving) {
            // It has just been demoted, and is finishing its requests.
            return None;
        }
        if spares.len() > self.standbys {
            let rank = |it: &&MemberState| (!it.can_take_over(), self.copies_in(it.zone()));
            return spares
                .into_iter()
                .max_by_key(rank)
                .map(|it| Step::Remove(it.id, Cause::Surplus));
        }
        let are_complete = spares.iter().filter(|it| it.can_take_over()).count() == self.standbys;
        let absent = self.learners().find(|it| it.zone.is_none() && !it.is_live())?;
        are_complete.then_some(Step::Remove(absent.id, Cause::Surplus))
    }

    /// Only one learner at a time copies the data.
    fn admit_candidate(&self) -> Option<Step> {
        let is_copying = |it: &MemberState| {
            it.is_available() && !it.can_take_over() && !it.is_silent_for(self.promote_after)
        };
        if !self.needs_members && self.learners().any(is_copying) {
            return None;
        }
        let lacks_standby = self.lacks_standby();
        // A standby that is down may be about to even out the zones, without a copy.
        let may_spread = self.learners().all(MemberState::is_available);
        let is_wanted = |it: &&Candidate| {
            self.needs_members
                || self.has_vacancy()
                || may_spread && self.spreads_to(&it.zone)
                || lacks_standby && it.is_reachable
        };
        let wanted = self.candidates.iter().filter(|it| !it.is_blocked).filter(is_wanted);
        let best = wanted.min_by_key(|it| {
            (!self.wants_voter_in(&it.zone), it.failures, self.copies_in(&it.zone), it.id)
        })?;
        Some(Step::Admit { id: best.id, address: best.address.clone() })
    }

    /// Whether a vote is vacant, or one should move to this zone.
    fn wants_voter_in(&self, zone: &str) -> bool {
        self.has_vacancy() || self.spreads_to(zone)
    }

    fn has_vacancy(&self) -> bool {
        self.staying().count() < self.policy.count
    }

    /// Whether moving a vote to this zone would spread the votes more evenly.
    fn spreads_to(&self, zone: &str) -> bool {
        let is_crowded = |it: &MemberState| self.votes_in(it.zone()) > self.votes_in(zone) + 1;
        !self.needs_members && self.is_steady() && self.voters().any(is_crowded)
    }

    /// Whether all voters answer and have reported their zones, and none stops.
    fn is_steady(&self) -> bool {
        self.voters().all(|it| it.is_live() && it.zone.is_some() && it.stop.is_none())
    }

    fn lacks_successors(&self) -> bool {
        self.knows_all_candidates && !self.has_successor()
    }

    fn has_majority_without(
        &self,
        voter: &MemberState,
        counts: impl Fn(&MemberState) -> bool,
    ) -> bool {
        majority(self.voters().filter(|it| it.id != voter.id), counts)
    }

    /// Whether a voter that leaves can count on this one. If that is leaving too, it will have to ask in its turn.
    fn outlasts_leave(&self, voter: &MemberState) -> bool {
        voter.stop.is_none() || !voter.is_done() && (voter.is_leaving || self.has_surplus())
    }

    fn is_overdue(&self, voter: &MemberState) -> bool {
        voter.is_silent_for(self.policy.replace_after)
    }

    fn votes_in(&self, zone: &str) -> usize {
        self.present().filter(|it| it.zone() == zone).count()
    }

    /// The votes in a zone, and then its standbys.
    fn copies_in(&self, zone: &str) -> (usize, usize) {
        let standbys = self.learners().filter(|it| it.is_available() && it.zone() == zone);
        (self.votes_in(zone), standbys.count())
    }

    /// The voters that are not to be replaced by a candidate.
    pub(super) fn staying(&self) -> impl Iterator<Item = &MemberState> {
        self.voters().filter(|it| it.is_staying() && !self.is_overdue(it))
    }

    /// Those of them that are not to be replaced by a standby either.
    fn present(&self) -> impl Iterator<Item = &MemberState> {
        self.staying().filter(|it| !it.is_silent_for(self.promote_after))
    }
}
