//! Measures how long members have been silent, and whether they lag or keep restarting.

use super::MemberState;
use super::restarts::Restarts;
use quorate_member::{ClusterMember, MemberStore, Role};
use quorate_seams::Monotonic;
use quorate_types::MemberId;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How far a member may lag before it counts as behind, beyond the longest election timeout.
const MAX_LAG: Duration = Duration::from_secs(1);

/// Lives for one term of a leader.
#[derive(Debug, Default)]
pub(in crate::raft) struct Observer {
    /// The silence of a member that has never answered this leader counts from here.
    first_seen: BTreeMap<MemberId, Monotonic>,
    /// The last entry that the leader had applied at earlier times, the oldest first.
    applied: VecDeque<(Monotonic, Option<u64>)>,
    restarts: BTreeMap<MemberId, Restarts>,
}

impl Observer {
    /// The members, with all that replication tells about them.
    pub(in crate::raft) fn observe(
        &mut self,
        leader: &MemberStore,
        now: Monotonic,
    ) -> Vec<MemberState> {
        let members = leader.members();
        let followers = leader.consensus().followers();
        let silent_followers = leader.silent_followers();
        self.first_seen.retain(|id, _| members.iter().any(|it| it.id == *id));
        self.restarts.retain(|id, _| members.iter().any(|it| it.id == *id));
        let due = self.due_entry(leader, now);
        let state = |member: ClusterMember| {
            let id = member.id;
            let first_seen = *self.first_seen.entry(id).or_insert(now);
            let follower = followers.iter().find(|it| it.id == id);
            let silence = follower.and_then(|it| it.silent);
            let is_leader = id == leader.id();
            let is_live = is_leader || silence.is_some() && !silent_followers.contains(&id);
            let is_voter = member.role == Role::Voter;
            let restarts = self.restarts.entry(id).or_default();
            restarts.observe(now, leader.consensus().uptime_of(id), is_voter);
            MemberState {
                id,
                address: member.addr,
                is_voter,
                is_leader,
                silent_for: (!is_live).then(|| silence.unwrap_or(now - first_seen)),
                is_behind: !is_leader && follower.and_then(|it| it.matched) < due,
                keeps_restarting: restarts.are_frequent(),
                ..MemberState::default()
            }
        };
        // A learner that an administrator has added to stay one is left alone.
        members.into_iter().filter(|it| it.role == Role::Voter || it.joining).map(state).collect()
    }

    /// The last entry that every member has had the time to get.
    fn due_entry(&mut self, leader: &MemberStore, now: Monotonic) -> Option<u64> {
        let applied = leader.consensus().applied().borrow().map(|index| index.0);
        let lag = MAX_LAG + leader.consensus().timing().election_max;
        self.applied.push_back((now, applied));
        while self.applied.get(1).is_some_and(|(at, _)| *at + lag <= now) {
            self.applied.pop_front();
        }
        self.applied.front().and_then(|(_, applied)| *applied)
    }
}
