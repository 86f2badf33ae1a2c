//! Records the log incarnation of every voter in the membership; [`crate::incarnation`] explains
//! why.

use super::Members;
use crate::network::hello;
use crate::types::Node;
use openraft::ChangeMembers;
use quorate_seams::{SharedClock, timeout};
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

impl Members {
    /// The incarnation that the membership records for a member's log, 0 if none is recorded yet;
    /// `None` if there is no such member.
    pub(crate) fn recorded_incarnation(&self, id: u64) -> Option<u64> {
        self.node.membership().get_node(&id).map(|node| node.incarnation)
    }

    fn unrecorded_voters(&self) -> Vec<u64> {
        let members = self.node.membership();
        let unknown = |id: &u64| members.get_node(id).is_some_and(|node| node.incarnation == 0);
        members.voter_ids().filter(unknown).collect()
    }

    /// Called before a learner gets a vote; false if its incarnation is not recorded and it does
    /// not answer.
    pub(super) async fn ensure_recorded(&self, id: MemberId) -> bool {
        self.recorded_incarnation(id.0) != Some(0) || self.record_incarnations(&[id.0]).await
    }

    /// Asks members for the incarnations of their logs and records them. The caller holds
    /// `changing`. Returns whether all of them answered.
    async fn record_incarnations(&self, ids: &[u64]) -> bool {
        let node = &self.node;
        let own = node.id().0;
        let members = node.membership();
        let others = ids.iter().filter(|id| **id != own);
        let others =
            others.filter_map(|id| Some((MemberId(*id), members.get_node(id)?.addr.clone())));
        let answers = hello::ask(node, others.collect()).await;
        let mut incarnations: BTreeMap<u64, u64> =
            answers.into_iter().map(|(id, hello)| (id, hello.incarnation)).collect();
        if ids.contains(&own) {
            incarnations.insert(own, self.incarnation.own());
        }
        let all = ids.iter().all(|id| incarnations.contains_key(id));
        let recorded = |(id, incarnation): (u64, u64)| {
            Some((id, Node { incarnation, ..members.get_node(&id)?.clone() }))
        };
        let nodes: BTreeMap<u64, Node> = incarnations
            .into_iter()
            .filter(|(_, incarnation)| *incarnation != 0)
            .filter_map(recorded)
            .collect();
        if nodes.is_empty() {
            return all;
        }
        let change = node.change_membership(ChangeMembers::SetNodes(nodes), true);
        match timeout(&*node.clock, node.options.request_timeout, change).await {
            Some(Ok(())) => all,
            Some(Err(error)) => {
                tracing::debug!(%error, "cannot record log incarnations; trying again later");
                false
            }
            None => false,
        }
    }
}

/// Records missing incarnations of voters whenever this member leads; does not keep `members`
/// alive.
pub(crate) async fn keep_incarnations(members: Weak<Members>, clock: SharedClock, every: Duration) {
    loop {
        clock.tick(every).await;
        let Some(members) = members.upgrade() else { return };
        if !members.node.raft.is_leader() || members.unrecorded_voters().is_empty() {
            continue;
        }
        let _one = members.changing.lock().await;
        // Checked again: while this task waited, they may have been recorded, or the members
        // removed.
        let unknown = members.unrecorded_voters();
        if members.node.raft.is_leader() && !unknown.is_empty() {
            members.record_incarnations(&unknown).await;
        }
    }
}
