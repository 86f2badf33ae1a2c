//! Ends the leases of processes that are known to have ended, so that a restart does not wait for them.

use crate::follow::until;
use crate::instance::Instance;
use quorate_coordination::retry::retry;
use quorate_seams::timeout;
use quorate_store::Error;
use quorate_types::LeaseId;
use std::time::Duration;

/// A lease that cannot be revoked in this time is left to expire.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(2);

impl Instance {
    /// Revokes the other leases that were registered with this instance's
    /// [`succession`](crate::Options::succession). No task of this process depends on them.
    pub(crate) async fn end_predecessors(&self, own: LeaseId) {
        let Some(succession) = self.options.succession else { return };
        let successions = self.state.borrow().successions.clone();
        for (lease, _) in successions.into_iter().filter(|it| it.0 != own && it.1 == succession) {
            let revoke = async {
                match retry(|| self.store.lease_revoke(lease)).await {
                    Ok(()) | Err(Error::LeaseNotFound(_)) => {}
                    Err(error) => return tracing::warn!(%error, "cannot revoke the former lease"),
                }
                until(&self.state, |state| state.instances.get(lease).is_none()).await;
                tracing::info!(
                    "the former process has ended, so its items need not wait for its lease"
                );
            };
            timeout(self.clock(), REVOKE_TIMEOUT, revoke).await;
        }
    }
}
