//! What this member knows about the others, and about its own soundness.

use super::Consensus;
use crate::network::hello::ask;
use crate::options::Timing;
use crate::peers::PeerHealth;
use quorate_mvcc::supported_version;
use quorate_types::MemberId;
use std::time::Duration;
use validit::Validate;

impl Consensus {
    /// Round trip and health of every other member, by id. Calls nobody.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerHealth> {
        self.inner.node.peers.health(&*self.inner.node.transport)
    }

    /// The timing in force: as configured, unless the shortest election timeout would be less than
    /// three round trips to the farthest voter that answers. Then both timeouts grow in proportion.
    #[must_use]
    pub fn timing(&self) -> Timing {
        self.inner.node.timing()
    }

    /// The time limit of a small call to a member, which may have to connect first.
    #[must_use]
    pub fn time_limit(&self, member: MemberId) -> Duration {
        self.inner.node.time_limit(member)
    }

    /// Asks every member, including learners, which version of the formats it supports, and returns
    /// the lowest: the highest version that the cluster may use. `None` if a member does not
    /// answer, since it may come back with any version.
    pub async fn common_version(&self) -> Option<u8> {
        let node = &self.inner.node;
        let members = node.membership();
        let others = members.nodes().filter(|(id, _)| **id != node.id().0);
        let others: Vec<_> =
            others.map(|(id, member)| (MemberId(*id), member.addr.clone())).collect();
        let count = others.len();
        let answers = ask(node, others).await;
        let versions = answers.iter().map(|(_, hello)| hello.version());
        (answers.len() == count).then(|| versions.fold(supported_version(), u8::min))
    }

    /// Returns the invariant of openraft's own state that this member violates; `None` if there is
    /// none, or if openraft has ended. It covers the order of the purged, durable, applied,
    /// committed and last entries. With debug assertions enabled for the crate `validit`, openraft
    /// also checks this at every access, which costs a third of a simulation's time.
    #[quorate_macros::boxed]
    pub async fn broken_invariant(&self) -> Option<String> {
        let raft = &self.inner.node.raft;
        let checked =
            raft.with_raft_state(|state| state.validate().map_err(|error| error.to_string()));
        checked.await.ok()?.err()
    }
}
