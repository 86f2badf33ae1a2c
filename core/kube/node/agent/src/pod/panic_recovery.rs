//! Restarts the worker of a pod after a panic.
//!
//! Panics of executors and drivers have been turned into errors before they get here. If something
//! else panics, such as an application's own control plane, the worker ends. Without a new one,
//! nothing would restart or delete the pod.

use super::{PodUpdate, PodWorker, WorkerConfig};
use crate::lifecycle::status::ContainerEvent;
use futures::FutureExt;
use quorate_executor::TaskId;
use quorate_reconcile::Backoff;
use quorate_seams::timeout;
use std::io;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

/// The wait before a new worker starts.
const RETRY: Backoff = Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(60) };

/// Runs the worker of a pod until the pod is released or the agent stops. After a panic, a new
/// worker continues from the journal, as after a restart of the agent.
pub(crate) async fn keep(mut config: WorkerConfig) {
    let mut failures = 0;
    while AssertUnwindSafe(PodWorker::new(config.clone()).run()).catch_unwind().await.is_err() {
        config.report_panic();
        loop {
            failures += 1;
            if config.is_detached_within(RETRY.ceiling(failures)).await {
                return;
            }
            match config.resume().await {
                Ok(()) => break,
                // Continuing from an older record could run a container twice.
                Err(error) => {
                    tracing::warn!(pod = %config.record.name, %error, "cannot read the journal, trying again");
                }
            }
        }
    }
}

impl WorkerConfig {
    fn report_panic(&self) {
        tracing::error!(pod = %self.record.name, "the pod's worker has panicked, starting another one");
        let message = "error syncing pod: a call has panicked, see the node's log".to_owned();
        self.node.events.record(&self.record, ContainerEvent::warning("", "FailedSync", message));
    }

    /// Waits. Returns whether the agent has stopped meanwhile.
    async fn is_detached_within(&mut self, wait: Duration) -> bool {
        let clock = self.node.seams.clock.clone();
        let detached = async {
            self.updates.wait_for(|update| matches!(update, PodUpdate::Detach)).await.is_ok()
        };
        timeout(&*clock, wait, detached).await.is_some()
    }

    /// Restores the state of the former worker from the journal.
    async fn resume(&mut self) -> io::Result<()> {
        let entry = self.managers.journal.read(&self.record.uid).await?;
        // The journal has no entry before the first run, and none after the pod is released.
        self.journalled = entry.is_some();
        self.admitted |= self.journalled;
        if let Some(entry) = entry {
            (self.record, self.notes) = (entry.record, entry.notes);
        }
        let (pod, mut found) = (&self.record.uid, Vec::new());
        for (name, container) in &self.record.containers {
            // The previous run may not have been removed yet.
            for attempt in container.attempt.saturating_sub(1)..=container.attempt {
                found.push(TaskId { pod: pod.clone(), name: name.clone(), attempt });
            }
        }
        self.found = found;
        Ok(())
    }
}
