//! Turns a voter into a learner, which keeps its data and can be promoted again.
//!
//! Only the leader decides on this, so the request is never forwarded. To other members, the
//! result is a membership like any other.

use super::Members;
use super::plan::Plan;
use crate::consensus::Consensus;
use crate::types::Node;
use crate::types::members::MembershipError;
use openraft::ChangeMembers;
use quorate_seams::Moment;
use quorate_store::Error;
use quorate_types::MemberId;
use std::collections::{BTreeMap, BTreeSet};

impl Consensus {
    /// Takes the vote from another member, if this one leads. It becomes a joining learner.
    ///
    /// # Errors
    /// It is no voter, too few of the other voters answer, or this member does not lead.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn demote(&self, id: MemberId) -> Result<(), MembershipError> {
        let node = &self.inner.node;
        let demoted = node.within(node.deadline(), self.inner.members.demote(id)).await;
        demoted.unwrap_or(Err(Error::Timeout.into()))
    }
}

impl Members {
    async fn demote(&self, id: MemberId) -> Result<(), MembershipError> {
        let _one = self.changing.lock().await;
        if !self.node.raft.is_leader() || id == self.node.id() {
            return Err(
                Error::unavailable("only the leader demotes a voter, and never itself").into()
            );
        }
        let plan = self.when_heard(|since| self.plan_demotion(id, since)).await?;
        let changed = self.node.change_membership(plan, true).await;
        changed.map_err(|error| Error::unavailable(error.to_string()).into())
    }

    fn plan_demotion(&self, id: MemberId, since: Moment) -> Result<Plan, MembershipError> {
        let known = self.node.membership();
        let voter = known.voter_ids().find(|voter| *voter == id.0);
        let node = voter.and_then(|voter| known.get_node(&voter));
        let node = node.ok_or(MembershipError::NotFound { id })?;
        self.check_majority(&self.list(), since, |voters| voters.remove(&id))?;
        let learner = Node { joining: true, ..node.clone() };
        Ok(ChangeMembers::Batch(vec![
            ChangeMembers::SetNodes(BTreeMap::from([(id.0, learner)])),
            ChangeMembers::RemoveVoters(BTreeSet::from([id.0])),
        ]))
    }
}
