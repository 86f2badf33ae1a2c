//! An application whose runtime runs no task, for example after a deadlock.
//!
//! The system runtime would keep the leases and the leadership of such an instance for ever. So the instance stops its
//! renewals and hands the leadership over, until the application runs again.

use super::Instance;
use quorate_store::wrapper::StoreWrapper;
use quorate_store::{Error, LeaseGranted, SharedStore, Store};
use quorate_types::LeaseId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

impl Instance {
    /// The same store, whose leases are neither granted nor renewed during a stall. They are not revoked either, because
    /// their holders may still count on the time that is left.
    pub(super) fn pausing_leases(&self, store: SharedStore) -> SharedStore {
        Arc::new(PausingLeases { store, is_stalled: self.shared.is_stalled.subscribe() })
    }
}

#[cfg(feature = "raft")]
impl Instance {
    /// For how long the application's runtime may run no task.
    const STALL_LIMIT: Duration = Duration::from_secs(30);
    /// A pause of the whole process counts as one interval, however long it is.
    const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(2);

    pub(crate) fn is_stalled(&self) -> bool {
        *self.shared.is_stalled.borrow()
    }

    /// Does nothing unless the instance has a system runtime.
    pub(crate) fn watch_for_stalls(
        &self,
        application: quorate_seams::unstable::Spawner,
    ) -> crate::Result<()> {
        let system = &self.shared.profile.system;
        if system.id().is_none() {
            return Ok(());
        }
        let instance = Self { shared: Arc::clone(&self.shared), owner: None };
        let task = system.spawn(async move {
            loop {
                instance.clock().tick(Self::STALL_CHECK_INTERVAL).await;
                instance.await_turn(application.spawn(async {})).await;
            }
        });
        self.with_running(|running| running.tasks.push(task))
    }

    /// Waits until the application's runtime has run a task.
    async fn await_turn(&self, task: crate::Task<()>) {
        let clock = self.clock();
        let mut has_run = std::pin::pin!(task.join());
        let mut waited = Duration::ZERO;
        while quorate_seams::timeout(&*clock, Self::STALL_CHECK_INTERVAL, &mut has_run)
            .await
            .is_none()
        {
            waited += Self::STALL_CHECK_INTERVAL;
            if waited < Self::STALL_LIMIT {
                continue;
            }
            if !self.shared.is_stalled.send_replace(true) {
                tracing::error!(
                    "the application's runtime has run no task for {waited:?}: this instance gives up its items, its \
                     locks and the leadership until that changes"
                );
            }
            for member in self.maintenance().running() {
                if let Some(member) = member.durable() {
                    member.core().decline_leadership_for(2 * Self::STALL_CHECK_INTERVAL).await;
                }
            }
        }
        if self.shared.is_stalled.send_if_modified(std::mem::take) {
            tracing::info!("the application's runtime runs tasks again");
        }
    }
}

#[derive(Debug)]
struct PausingLeases {
    store: SharedStore,
    is_stalled: watch::Receiver<bool>,
}

impl PausingLeases {
    async fn end_of_stall(&self) {
        // If the instance is gone, the store says so.
        drop(self.is_stalled.clone().wait_for(|is_stalled| !is_stalled).await);
    }
}

#[quorate_macros::async_impl]
impl StoreWrapper for PausingLeases {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        self.end_of_stall().await;
        self.store.lease_grant(id, ttl).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        self.end_of_stall().await;
        self.store.lease_keep_alive(id).await
    }
}
