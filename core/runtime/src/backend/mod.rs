//! How an instance reaches the store: through a fixed set of members in its process, or as one of
//! many instances among which the votes move.

mod local_leader;
mod local_members;
#[cfg(feature = "raft")]
mod networked;
#[cfg(feature = "client")]
mod transport;

#[cfg(feature = "raft")]
pub(crate) use local_members::READY_TIMEOUT;
pub use local_members::{LocalMembers, start_all};
#[cfg(feature = "raft")]
pub(crate) use networked::Networked;
#[cfg(feature = "client")]
pub(crate) use transport::NetworkTransport;

use crate::{Error, Result};
use async_trait::async_trait;
use quorate_embedded::unstable::Waiting;
use quorate_embedded::{FailoverStore, RunningMember};
use quorate_seams::Clock;
use quorate_store::SharedStore;
use quorate_types::{ClusterId, Revision};
use std::sync::Arc;
use std::time::Duration;

/// The pause before a step of the start is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Dropping it stops its members as a crash would.
#[async_trait]
pub(crate) trait Backend: Send + Sync {
    /// What carries out commands.
    fn endpoints(&self) -> Arc<FailoverStore>;
    /// The store as the application sees it: decrypted, and leading while a local member leads.
    fn store(&self) -> SharedStore;
    /// The Raft members in this process.
    fn members(&self) -> Vec<Arc<dyn RunningMember>>;
    fn cluster_id(&self) -> ClusterId;
    /// The revision at which the cluster was last restored.
    fn restored_at(&self) -> Option<Revision> {
        None
    }
    /// See [`quorate_placement::Options::epoch_offset`].
    fn epoch_offset(&self) -> i64 {
        0
    }
    /// See [`quorate_placement::Options::succession`].
    fn succession(&self) -> Option<u64> {
        None
    }
    fn is_voter(&self) -> bool;
    /// The addresses of all voters.
    fn voters(&self) -> Vec<String>;
    /// What joins the cluster and moves the votes, unless the members are fixed.
    #[cfg(feature = "raft")]
    fn autopilot(&self) -> Option<&quorate_embedded::Autopilot> {
        None
    }
    /// Waits for a failure that only a restart repairs.
    async fn failed(&self) -> Error;
    /// Gives up its vote and its data for good.
    async fn leave(&self) -> Result<()> {
        Ok(())
    }
    /// Tells the leader of an orderly stop, so that the vote moves.
    fn begin_stop(&self) {}
    /// Waits until the vote has moved, or cannot.
    async fn vote_moved(&self) {}
    /// Waits until no leader has answered for longer than a failover takes.
    async fn leader_lost(&self) {
        std::future::pending::<()>().await;
    }
    /// Makes the last writes of its own.
    async fn withdraw(&self) {}
    /// Waits until the cluster can do without this instance, or until the limit.
    async fn await_release(&self, _limit: Duration) {}
    async fn shut_down(&self) -> Result<()>;
    async fn kill(&self);
}

/// Repeats a step of the start for as long as it fails only because the cluster has no leader.
pub(crate) async fn retry<T, E, F>(clock: &dyn Clock, step: impl Fn() -> F) -> Result<T>
where
    E: Into<Error>,
    F: Future<Output = Result<T, E>>,
{
    let waiting = Waiting::begin(clock);
    loop {
        match step().await.map_err(Into::<Error>::into) {
            Err(error) if error.is_transient() => {
                waiting.log(clock, &error);
                // The log has the same.
                let _ = quorate_seams::unstable::notify_service_manager(
                    &format!("STATUS=Waiting: {error}").replace('\n', " "),
                );
            }
            settled => return settled,
        }
        clock.sleep(RETRY_INTERVAL).await;
    }
}
