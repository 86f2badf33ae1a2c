//! Translates a change of the membership for openraft, and checks whether it may be made now.

use super::Members;
use crate::types::Node;
use crate::types::members::{ClusterMember, MembershipChange, MembershipError, Role};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use quorate_seams::Moment;
use quorate_types::MemberId;
use std::collections::{BTreeMap, BTreeSet};

/// The change in openraft's terms.
pub(super) type Plan = ChangeMembers<u64, Node>;

impl Members {
    /// The change to request from openraft; `None` if it has already been made.
    pub(super) fn plan(
        &self,
        change: &MembershipChange,
        since: Moment,
    ) -> Result<Option<Plan>, MembershipError> {
        let members = self.list();
        let plan = match change {
            MembershipChange::Add { id, addr, joining } => add(&members, *id, addr, *joining),
            MembershipChange::Promote { id } => self.promote(&members, *id, since),
            MembershipChange::Remove { id, force } => self.remove(&members, *id, *force, since),
            MembershipChange::Move { id, addr } => relocate(&members, *id, addr),
            MembershipChange::Publish { id, name, client_urls } => {
                publish(&members, *id, name, client_urls)
            }
        };
        Ok(self.with_incarnations(plan?))
    }

    /// Preserves the recorded incarnation, whatever else changes about a member.
    fn with_incarnations(&self, plan: Option<Plan>) -> Option<Plan> {
        let Some(ChangeMembers::SetNodes(mut nodes)) = plan else { return plan };
        for (id, node) in &mut nodes {
            node.incarnation = self.recorded_incarnation(*id).unwrap_or_default();
        }
        Some(ChangeMembers::SetNodes(nodes))
    }

    fn promote(
        &self,
        members: &[ClusterMember],
        id: MemberId,
        since: Moment,
    ) -> Result<Option<Plan>, MembershipError> {
        if find(members, id)?.role == Role::Voter {
            return Err(MembershipError::NotLearner { id });
        }
        self.check_caught_up(id)?;
        self.check_majority(members, since, |voters| voters.insert(id))?;
        Ok(Some(ChangeMembers::AddVoterIds(BTreeSet::from([id.0]))))
    }

    fn remove(
        &self,
        members: &[ClusterMember],
        id: MemberId,
        force: bool,
        since: Moment,
    ) -> Result<Option<Plan>, MembershipError> {
        // Removing a member twice looks the same as removing one that never existed.
        let Ok(member) = find(members, id) else { return Err(MembershipError::NotFound { id }) };
        if member.role == Role::Learner {
            return Ok(Some(ChangeMembers::RemoveNodes(BTreeSet::from([id.0]))));
        }
        if members.iter().filter(|member| member.role == Role::Voter).count() == 1 {
            return Err(MembershipError::LastVoter { id });
        }
        if !force {
            self.check_majority(members, since, |voters| voters.remove(&id))?;
        }
        Ok(Some(ChangeMembers::RemoveVoters(BTreeSet::from([id.0]))))
    }

    /// Number of entries in the leader's log.
    pub(super) fn log_length(&self) -> u64 {
        let metrics = self.node.raft.metrics();
        metrics.borrow_watched().last_log_index.map_or(0, |index| index + 1)
    }

    /// etcd's rule: a learner is ready once it has nine tenths of the leader's log.
    fn check_caught_up(&self, id: MemberId) -> Result<(), MembershipError> {
        let metrics = self.node.raft.metrics();
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.map_or(0, |index| index + 1);
        let matched =
            metrics.replication.as_ref().and_then(|all| all.get(&id.0).cloned().flatten());
        let matched = matched.map_or(0, |log_id| log_id.index + 1);
        if matched.saturating_mul(10) < last.saturating_mul(9) {
            return Err(MembershipError::NotReady { id, matched, last });
        }
        Ok(())
    }

    /// Checks that a majority of the voters after a change has answered the leader since then.
    pub(super) fn check_majority(
        &self,
        members: &[ClusterMember],
        since: Moment,
        change: impl FnOnce(&mut BTreeSet<MemberId>) -> bool,
    ) -> Result<(), MembershipError> {
        let voters = members.iter().filter(|member| member.role == Role::Voter);
        let mut voters: BTreeSet<MemberId> = voters.map(|member| member.id).collect();
        change(&mut voters);
        let active = self.active(since);
        let active = voters.iter().filter(|id| active.contains(id)).count();
        if active * 2 <= voters.len() {
            return Err(MembershipError::Unhealthy { active, voters: voters.len() });
        }
        Ok(())
    }

    /// The members that have answered what the leader has sent since then, itself included.
    fn active(&self, since: Moment) -> BTreeSet<MemberId> {
        let metrics = self.node.raft.metrics();
        let metrics = metrics.borrow_watched();
        let answered = metrics.heartbeat.iter().flatten();
        answered
            .filter(|(_, at)| at.as_ref().is_some_and(|at| at.0 >= since))
            .map(|(id, _)| MemberId(*id))
            .filter(|id| self.node.peers.stalled(*id).is_none())
            .chain([self.node.id()])
            .collect()
    }
}

fn find(members: &[ClusterMember], id: MemberId) -> Result<&ClusterMember, MembershipError> {
    members.iter().find(|member| member.id == id).ok_or(MembershipError::NotFound { id })
}

fn add(
    members: &[ClusterMember],
    id: MemberId,
    addr: &str,
    joining: bool,
) -> Result<Option<Plan>, MembershipError> {
    if let Ok(member) = find(members, id) {
        if member.addr == addr {
            return Ok(None);
        }
        return Err(MembershipError::Exists { id, addr: member.addr.clone() });
    }
    check_address(members, id, addr)?;
    let added = Node { joining, ..Node::at(addr) };
    Ok(Some(ChangeMembers::AddNodes(BTreeMap::from([(id.0, added)]))))
}

fn relocate(
    members: &[ClusterMember],
    id: MemberId,
    addr: &str,
) -> Result<Option<Plan>, MembershipError> {
    let member = find(members, id)?;
    if member.addr == addr {
        return Ok(None);
    }
    check_address(members, id, addr)?;
    let moved = Node { addr: addr.to_owned(), ..member.node() };
    Ok(Some(ChangeMembers::SetNodes(BTreeMap::from([(id.0, moved)]))))
}

fn publish(
    members: &[ClusterMember],
    id: MemberId,
    name: &str,
    client_urls: &[String],
) -> Result<Option<Plan>, MembershipError> {
    let member = find(members, id)?;
    if member.name == name && member.client_urls == client_urls {
        return Ok(None);
    }
    let (name, client_urls) = (name.to_owned(), client_urls.to_vec());
    let published = Node { name, client_urls, ..member.node() };
    Ok(Some(ChangeMembers::SetNodes(BTreeMap::from([(id.0, published)]))))
}

fn check_address(
    members: &[ClusterMember],
    id: MemberId,
    addr: &str,
) -> Result<(), MembershipError> {
    let taken = |other: &ClusterMember| {
        other.id != id && other.addr.split(',').any(|one| addr.split(',').any(|new| new == one))
    };
    match members.iter().find(|member| taken(member)) {
        Some(other) => Err(MembershipError::AddressInUse { id: other.id, addr: addr.to_owned() }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members() -> Vec<ClusterMember> {
        let member = |id, role| ClusterMember::new(MemberId(id), format!("host-{id}:1"), role);
        vec![member(1, Role::Voter), member(2, Role::Learner)]
    }

    #[test]
    fn adding_is_harmless_to_repeat_and_never_takes_an_id_or_address_twice() {
        let again = add(&members(), MemberId(2), "host-2:1", false);
        assert_eq!(again, Ok(None));
        let taken = add(&members(), MemberId(2), "host-3:1", false).unwrap_err();
        assert_eq!(taken, MembershipError::Exists { id: MemberId(2), addr: "host-2:1".into() });
        let in_use = add(&members(), MemberId(3), "host-1:1", false).unwrap_err();
        let expected = MembershipError::AddressInUse { id: MemberId(1), addr: "host-1:1".into() };
        assert_eq!(in_use, expected);
        assert!(matches!(add(&members(), MemberId(3), "host-3:1", true), Ok(Some(_))));
    }

    #[test]
    fn of_several_addresses_none_may_belong_to_another_member() {
        let mut members = members();
        members[0].addr = "http://a:1,http://b:1".to_owned();
        let taken = add(&members, MemberId(3), "http://c:1,http://b:1", false);
        assert!(matches!(taken, Err(MembershipError::AddressInUse { .. })), "{taken:?}");
    }

    #[test]
    fn published_attributes_are_recorded_once_and_survive_a_move() {
        let urls = ["http://c:1".to_owned()];
        let planned = publish(&members(), MemberId(1), "one", &urls);
        let Ok(Some(ChangeMembers::SetNodes(nodes))) = planned else { panic!("{planned:?}") };
        let mut members = members();
        members[0].name = nodes[&1].name.clone();
        members[0].client_urls = nodes[&1].client_urls.clone();
        assert_eq!(publish(&members, MemberId(1), "one", &urls), Ok(None));
        let moved = relocate(&members, MemberId(1), "host-7:1");
        let Ok(Some(ChangeMembers::SetNodes(nodes))) = moved else { panic!("{moved:?}") };
        assert_eq!((&*nodes[&1].name, &*nodes[&1].addr), ("one", "host-7:1"));
        assert!(publish(&members, MemberId(9), "x", &[]).is_err());
    }

    #[test]
    fn moving_needs_a_member_and_a_free_address() {
        let missing = relocate(&members(), MemberId(9), "host-9:1").unwrap_err();
        assert_eq!(missing, MembershipError::NotFound { id: MemberId(9) });
        assert_eq!(relocate(&members(), MemberId(1), "host-1:1"), Ok(None));
        assert!(relocate(&members(), MemberId(1), "host-2:1").is_err());
        assert!(matches!(relocate(&members(), MemberId(1), "host-7:1"), Ok(Some(_))));
    }
}
