//! Measures how long members have been silent.

use super::MemberState;
use quorate_member::{ClusterMember, MemberStore, Role};
use quorate_seams::Monotonic;
use quorate_types::MemberId;
use std::collections::BTreeMap;

/// Lives for one term of a leader.
#[derive(Debug, Default)]
pub(in crate::raft) struct Observer {
    /// The silence of a member that has never answered this leader counts from here.
    first_seen: BTreeMap<MemberId, Monotonic>,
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
        let state = |member: ClusterMember| {
            let id = member.id;
            let first_seen = *self.first_seen.entry(id).or_insert(now);
            let silence = followers.iter().find(|it| it.id == id).and_then(|it| it.silent);
            let is_leader = id == leader.id();
            let is_live = is_leader || silence.is_some() && !silent_followers.contains(&id);
            MemberState {
                id,
                address: member.addr,
                is_voter: member.role == Role::Voter,
                is_leader,
                silent_for: (!is_live).then(|| silence.unwrap_or(now - first_seen)),
                ..MemberState::default()
            }
        };
        // A learner that an administrator has added to stay one is left alone.
        members.into_iter().filter(|it| it.role == Role::Voter || it.joining).map(state).collect()
    }
}
