//! How the application's own tasks take part in an orderly stop.

use super::Instance;
use tokio::sync::watch;

/// Tells a task that its instance is about to stop, and gives it time to finish:
/// [`Instance::run_until`] shuts down once all guards are dropped, or after the
/// [`drain_timeout`](crate::InstanceBuilder::drain_timeout).
#[derive(Clone, Debug)]
#[must_use = "the instance waits only while the guard exists"]
pub struct StopGuard {
    is_requested: watch::Receiver<bool>,
}

impl Instance {
    /// A guard for a task that should finish its work before [`run_until`](Self::run_until) or
    /// [`run_until_signal`](Self::run_until_signal) shuts down. Take it before you spawn the task.
    pub fn stop_guard(&self) -> StopGuard {
        StopGuard { is_requested: self.shared.is_stop_requested.subscribe() }
    }

    /// Asks the holders of guards to finish, and waits until they have.
    pub(super) async fn finish_guarded_tasks(&self) {
        self.shared.is_stop_requested.send_replace(true);
        self.shared.is_stop_requested.closed().await;
    }
}

impl StopGuard {
    /// Waits until the task should take no more work: the instance is about to stop, or has
    /// stopped. Cancel-safe.
    pub async fn requested(&self) {
        // An error means that the instance is gone.
        let _ = self.is_requested.clone().wait_for(|is_requested| *is_requested).await;
    }
}
