//! This member's openraft instance, with the options, the clock and the transport that it was
//! started with: shared by all components of consensus. The modules below are its log store and its
//! state machine.

pub(crate) mod applier;
pub(crate) mod invariants;
pub(crate) mod leadership;
pub(crate) mod log_store;
pub(crate) mod sole_leader;
pub(crate) mod state_machine;

use crate::options::{Options, Timing};
use crate::peers::Peers;
use crate::transport::Transport;
use crate::types::{CommittedLeaderId, Membership, Node, StoredMembership, TypeConfig};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use quorate_seams::{Monotonic, SharedClock, timeout};
use quorate_types::MemberId;
use std::sync::Arc;
use std::time::Duration;

pub(crate) type Raft = openraft::Raft<TypeConfig, state_machine::StateMachine>;

pub(crate) type Snapshot =
    openraft::Snapshot<CommittedLeaderId, Membership, state_machine::SnapshotData>;

/// What even a poor link carries in a round trip: less than TCP's initial window.
const BYTES_PER_TRIP: usize = 8 * 1024;

#[derive(Debug)]
pub(crate) struct RaftNode {
    pub(crate) options: Options,
    pub(crate) raft: Raft,
    pub(crate) clock: SharedClock,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) peers: Arc<Peers>,
}

impl RaftNode {
    /// This member.
    pub(crate) fn id(&self) -> MemberId {
        self.options.id
    }

    /// The newest membership in this member's log, committed or not, which is the one that Raft
    /// uses.
    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        Arc::clone(&self.raft.metrics().borrow_watched().membership_config)
    }

    /// Changes the membership. After this returns, [`Self::membership`] includes the change:
    /// openraft answers as soon as the entry is applied, possibly before it publishes the change.
    pub(crate) async fn change_membership(
        &self,
        changes: ChangeMembers<u64, Node>,
        retain: bool,
    ) -> Result<(), RaftError<TypeConfig, ClientWriteError<TypeConfig>>> {
        let made = self.raft.change_membership(changes, retain).await?;
        let mut metrics = self.raft.metrics();
        while self.membership().log_id().as_ref() < Some(&made.log_id) {
            if metrics.changed().await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// The time by which a request that begins now must be answered.
    pub(crate) fn deadline(&self) -> Monotonic {
        self.clock.now() + self.options.request_timeout
    }

    /// The same for a command, with time to carry it to distant members.
    pub(crate) fn deadline_of(&self, command: &[u8]) -> Monotonic {
        let trips = u32::try_from(command.len() / BYTES_PER_TRIP).unwrap_or(u32::MAX);
        self.deadline() + self.peers.distance().unwrap_or_default() * trips
    }

    /// See [`crate::Consensus::timing`].
    pub(crate) fn timing(&self) -> Timing {
        self.peers.timing()
    }

    /// See [`crate::Consensus::time_limit`].
    pub(crate) fn time_limit(&self, member: MemberId) -> Duration {
        self.peers.time_limit(member)
    }

    /// Waits for a future until the deadline; `None` if it was not ready by then.
    pub(crate) async fn within<F: Future>(
        &self,
        deadline: Monotonic,
        future: F,
    ) -> Option<F::Output> {
        let left = deadline - self.clock.now();
        timeout(&*self.clock, left, future).await
    }
}
