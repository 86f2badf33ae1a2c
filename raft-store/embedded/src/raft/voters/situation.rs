//! What the leader knows of members and candidates at one moment.

use super::VoterPolicy;
use quorate_types::MemberId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// All that a decision depends on.
#[derive(Clone, Debug)]
pub(in crate::raft) struct Situation {
    pub policy: VoterPolicy,
    pub members: Vec<MemberState>,
    pub candidates: Vec<Candidate>,
    /// Whether the leader has had the time to hear from every candidate.
    pub knows_all_candidates: bool,
    /// Whether every process needs a member, as servers do. Spare ones then stay learners, and no healthy voter loses
    /// its vote.
    pub needs_members: bool,
    /// Otherwise, how many learners are kept as standbys.
    pub standbys: usize,
    /// How long a voter may be silent before a learner that has caught up gets a vote in its place.
    pub promote_after: Duration,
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
    /// Whether it lacks entries that the leader has had for a while.
    pub is_behind: bool,
    /// Whether it has crashed again and again while it voted.
    pub keeps_restarting: bool,
    /// `None` unless it has reported to this leader lately.
    pub zone: Option<String>,
    /// Whether it has applied the log, and completed its start.
    pub is_ready: bool,
    /// Whether it may have requests under way, which fail if it is removed.
    pub is_serving: bool,
    /// Whether it wants to be no member.
    pub is_leaving: bool,
    /// How far its orderly stop has come.
    pub stop: Option<Phase>,
    /// Whether there is no point in waiting for it.
    pub is_lost: bool,
}

/// The part of an orderly stop that an instance is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum Phase {
    /// It finishes its work, for which it needs the store.
    Draining,
    /// It exits as soon as the leader lets it.
    Done,
}

/// A process that offers to run a member.
#[derive(Clone, Debug, Default)]
pub(in crate::raft) struct Candidate {
    pub id: MemberId,
    pub address: String,
    pub zone: String,
    /// How often it has failed as a learner.
    pub failures: u32,
    /// Whether it has answered a call of the leader.
    pub is_reachable: bool,
    /// Whether a member still has its address, and must be removed first.
    pub is_blocked: bool,
}

impl MemberState {
    pub(in crate::raft) fn is_live(&self) -> bool {
        self.silent_for.is_none()
    }

    pub(in crate::raft) fn is_silent_for(&self, time: Duration) -> bool {
        self.silent_for.is_some_and(|silence| silence >= time)
    }

    /// Whether it may exit at any moment.
    pub(super) fn is_done(&self) -> bool {
        self.stop == Some(Phase::Done)
    }

    /// A new leader may have an instance's heartbeat before it has an answer from its member.
    pub(super) fn runs(&self) -> bool {
        self.is_live() || self.zone.is_some() && !self.is_done()
    }

    /// Whether its process runs, and neither stops nor leaves.
    pub(super) fn is_available(&self) -> bool {
        self.zone.is_some() && self.is_staying()
    }

    pub(super) fn is_staying(&self) -> bool {
        !self.is_leaving && self.stop.is_none()
    }

    /// Whether it could take a vote, or the leadership, right now.
    pub(super) fn can_take_over(&self) -> bool {
        self.is_live() && self.is_ready && !self.is_behind && self.is_staying()
    }

    pub(super) fn zone(&self) -> &str {
        self.zone.as_deref().unwrap_or_default()
    }
}

impl Situation {
    pub(super) fn voters(&self) -> impl Iterator<Item = &MemberState> + Clone {
        self.members.iter().filter(|it| it.is_voter)
    }

    pub(super) fn learners(&self) -> impl Iterator<Item = &MemberState> {
        self.members.iter().filter(|it| !it.is_voter)
    }

    pub(super) fn has_surplus(&self) -> bool {
        self.voters().count() > self.policy.count
    }

    /// Whether a process that has no vote can be expected to take one.
    pub(super) fn has_successor(&self) -> bool {
        self.learners().any(MemberState::is_available)
            || self.candidates.iter().any(|it| it.failures == 0)
    }

    /// The voters to which the leader can hand over.
    pub(super) fn heirs(&self) -> Vec<MemberId> {
        let able = self.voters().filter(|it| !it.is_leader && it.can_take_over());
        able.map(|it| it.id).collect()
    }
}

/// Whether a majority of these voters has a property.
pub(super) fn majority<'a>(
    voters: impl Iterator<Item = &'a MemberState> + Clone,
    holds: impl Fn(&MemberState) -> bool,
) -> bool {
    2 * voters.clone().filter(|it| holds(it)).count() > voters.count()
}
