//! Starts and stops the control plane beside one member.

use crate::{Scheduling, store_full};
use quorate_reconcile::{Cache, Reconciler, Running, Runtime, RuntimeMetrics};
use quorate_resources::Objects;
use quorate_seams::Task;
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;

/// The control plane beside one member.
pub struct ControlPlane {
    running: Running,
    _scheduler: Option<Task<()>>,
    _reporter: Task<()>,
}

impl ControlPlane {
    /// Starts it on the objects of a member's store. `is_full` tells whether that has reached its quota.
    pub fn start(
        is_full: impl Fn() -> bool + Clone + Send + Sync + 'static,
        objects: Objects,
        cache: Arc<Cache>,
        reconcilers: Vec<Arc<dyn Reconciler>>,
        scheduler: Option<Scheduling>,
        metrics: RuntimeMetrics,
    ) -> Self {
        let runtime = Runtime::builder(objects.clone(), cache.clone()).metrics(metrics);
        let running = runtime.reconcilers(reconcilers).start();
        let reporter = store_full::report(is_full, cache.clone(), objects.clone());
        let scheduler = scheduler.map(|scheduling| scheduling.start(objects, cache));
        Self { running, _scheduler: scheduler, _reporter: reporter }
    }

    /// Whether the controllers are active, which they are beside the leader.
    pub fn active(&self) -> watch::Receiver<bool> {
        self.running.active()
    }

    /// Stops the controllers in order.
    pub async fn stop(self) {
        self.running.stop().await;
    }
}

impl fmt::Debug for ControlPlane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ControlPlane").finish_non_exhaustive()
    }
}
