//! Starts and stops the control plane beside one member.

use crate::{Scheduling, store_full};
use quorate_reconcile::{Cache, Reconciler, Running, Runtime, RuntimeMetrics};
use quorate_resources::Objects;
use quorate_seams::{SharedClock, Task, timeout};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The control plane beside one member.
pub struct ControlPlane {
    running: Running,
    clock: SharedClock,
    scheduler: Option<Task<()>>,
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
        let clock = objects.seams().clock.clone();
        let scheduler = scheduler.map(|scheduling| scheduling.start(objects, cache));
        Self { running, clock, scheduler, _reporter: reporter }
    }

    /// Whether the controllers are active, which they are beside the leader.
    pub fn active(&self) -> watch::Receiver<bool> {
        self.running.active()
    }

    /// Stops the controllers and the scheduler. One that blocks its thread is left behind after ten seconds.
    pub async fn stop(self) {
        let stopped = async {
            self.running.stop().await;
            if let Some(scheduler) = self.scheduler {
                scheduler.stop().await;
            }
        };
        if timeout(&*self.clock, STOP_TIMEOUT, stopped).await.is_none() {
            tracing::warn!("a reconciler or a plugin blocks its thread, stopping without it");
        }
    }
}

impl fmt::Debug for ControlPlane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ControlPlane").finish_non_exhaustive()
    }
}
