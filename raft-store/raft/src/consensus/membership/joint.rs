//! Leaves joint consensus after an unfinished change of voters.
//!
//! One voter is added or removed in a single entry. But a stored log may end in the first of two
//! steps: joint consensus, which needs a majority of the old voters and one of the new voters, and
//! then the new voters alone. The cluster would need both majorities forever, so whichever member
//! leads takes the second step.

use super::Members;
use openraft::ChangeMembers;
use quorate_seams::{SharedClock, timeout};
use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

impl Members {
    /// Whether the voters are in joint consensus.
    pub(super) fn is_joint(&self) -> bool {
        self.node.membership().membership().get_joint_config().len() > 1
    }

    /// Takes the second step of a change. The caller holds `changing`.
    async fn leave_joint(&self) {
        let nobody_more = ChangeMembers::AddVoterIds(BTreeSet::new());
        let node = &self.node;
        let change = node.change_membership(nobody_more, false);
        let outcome = match timeout(&*node.clock, node.options.request_timeout, change).await {
            Some(Ok(())) => "finished".to_owned(),
            Some(Err(error)) => format!("still unfinished: {error}"),
            None => "still unfinished".to_owned(),
        };
        tracing::info!("an interrupted membership change is {outcome}");
    }
}

/// Completes unfinished changes whenever this member leads; does not keep `members` alive.
pub(crate) async fn finish_changes(members: Weak<Members>, clock: SharedClock, every: Duration) {
    loop {
        clock.tick(every).await;
        let Some(members) = members.upgrade() else { return };
        if !members.node.raft.is_leader() || !members.is_joint() {
            continue;
        }
        let _one = members.changing.lock().await;
        // Checked again: the pending change may have completed by now.
        if members.node.raft.is_leader() && members.is_joint() {
            members.leave_joint().await;
        }
    }
}
