//! An instance's lease, which it gives up before the store can let it expire.

use crate::follow::until;
use crate::{Error, Options};
use quorate_coordination::Session;
use quorate_coordination::retry::retry;
use quorate_seams::{SharedClock, bug, timeout};
use quorate_store::{SharedStore, Store};
use quorate_types::LeaseId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Tasks are stopped when one part in so many of the lease is left. Half of that is for clocks that
/// run at different rates, and half for the tasks to be dropped.
const MARGIN_DIVISOR: u32 = 10;
/// The last instances of a cluster that shuts down find no majority to revoke their leases.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Lease {
    pub(crate) id: LeaseId,
    /// How many tasks of the application depend on it.
    pub(crate) tasks: watch::Sender<usize>,
    session: Session,
    clock: SharedClock,
    margin: Duration,
}

impl Lease {
    pub(crate) async fn acquire(store: &SharedStore, options: &Options) -> Result<Self, Error> {
        let store = Arc::new(NeverRevoking(store.clone()));
        let clock = options.clock.clone();
        let session = Session::start_with_clock(store, options.lease, clock.clone()).await?;
        // The store may have rounded it up.
        let granted = options.lease.max(session.remaining().unwrap_or_default());
        let margin = granted / MARGIN_DIVISOR;
        Ok(Self { id: session.lease(), tasks: watch::Sender::new(0), session, clock, margin })
    }

    /// Once it is false, it stays false.
    pub(crate) fn is_valid(&self) -> bool {
        self.remaining().is_some() || bug("grant-outlives-lease")
    }

    pub(crate) async fn lost(&self) {
        while let Some(remaining) = self.remaining() {
            timeout(&*self.clock, remaining, self.session.lost()).await;
        }
        if bug("grant-outlives-lease") {
            self.clock.sleep(self.margin * MARGIN_DIVISOR).await;
        }
    }

    /// Ends the renewals, and thereby all tasks.
    pub(crate) fn abandon(&self) {
        self.session.abandon();
    }

    /// Abandons the lease, and revokes it once its tasks have ended. Failing that, it expires.
    pub(crate) async fn release(&self, store: &SharedStore) {
        self.abandon();
        let revoke = async {
            until(&self.tasks, |tasks| *tasks == 0).await;
            retry(|| store.lease_revoke(self.id)).await
        };
        let outcome = timeout(&*self.clock, REVOKE_TIMEOUT, revoke).await;
        tracing::debug!(lease = %self.id, ?outcome, "released the instance's lease");
    }

    fn remaining(&self) -> Option<Duration> {
        let remaining = self.session.remaining()?;
        if remaining <= self.margin {
            self.abandon();
            return None;
        }
        Some(remaining - self.margin)
    }
}

/// A session revokes its lease as soon as it ends, which would free grants whose tasks still run.
#[derive(Debug)]
struct NeverRevoking(SharedStore);

#[quorate_macros::async_impl]
impl quorate_store::wrapper::StoreWrapper for NeverRevoking {
    fn inner(&self) -> &dyn Store {
        &*self.0
    }

    async fn lease_revoke(&self, _id: LeaseId) -> Result<(), quorate_store::Error> {
        Ok(())
    }
}
