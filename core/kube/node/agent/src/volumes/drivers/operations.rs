//! The calls of drivers that hold up no pod. Each runs by itself, and is retried until it succeeds or is needless.

use super::Drivers;
use super::node_info::RETRY;
use crate::base::error::BoxError;
use crate::lifecycle::status::ContainerEvent;
use futures::stream::{FuturesUnordered, StreamExt};
use quorate_seams::sync::Mutex;
use quorate_seams::timeout;
use quorate_types::{ObjectKey, Uid};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// How long a pod waits for the first attempt of an operation.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Each names the directory with the record of its volume, and checks at each attempt whether it is still needed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Expand(PathBuf),
    Republish(PathBuf),
    Unstage(PathBuf),
}

/// The operations that have not begun. Each has a flag that is set after its first attempt.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: Mutex<BTreeMap<Operation, watch::Sender<bool>>>,
    changed: Notify,
}

impl Queue {
    pub(super) fn push(&self, operation: Operation) -> watch::Receiver<bool> {
        let attempted = self.waiting.lock().entry(operation).or_default().subscribe();
        self.changed.notify_one();
        attempted
    }
}

impl Drivers {
    /// Begins an operation, and waits briefly for its first attempt, whatever the outcome.
    pub(super) async fn attempt(&self, operation: Operation) {
        let mut attempted = self.operations.push(operation);
        let mut is_stopping = self.is_stopping.subscribe();
        tokio::select! {
            biased;
            _ = timeout(&*self.node.seams.clock, FIRST_ATTEMPT_TIMEOUT, attempted.changed()) => {}
            _ = is_stopping.wait_for(|is| *is) => {}
        }
    }

    /// Runs the queued operations until the future is dropped. One that is queued while it runs is run once more.
    pub(crate) async fn run_operations(self: Arc<Self>) {
        let mut begun = BTreeSet::new();
        let mut running = FuturesUnordered::new();
        loop {
            self.operations.waiting.lock().retain(|operation, attempted| {
                let may_begin = begun.insert(operation.clone());
                if may_begin {
                    running.push(self.complete(operation.clone(), attempted.clone()));
                }
                !may_begin
            });
            tokio::select! {
                biased;
                Some(operation) = running.next() => {
                    begun.remove(&operation);
                }
                () = self.operations.changed.notified() => {}
            }
        }
    }

    async fn complete(&self, operation: Operation, attempted: watch::Sender<bool>) -> Operation {
        let mut failures = 0;
        loop {
            let outcome = match &operation {
                Operation::Expand(dir) => self.expand(dir).await,
                Operation::Republish(dir) => self.republish(dir).await,
                Operation::Unstage(dir) => self.unstage(dir).await,
            };
            attempted.send_replace(true);
            let Err(error) = outcome else { return operation };
            self.report_failure(&operation, &error);
            failures += 1;
            self.node.seams.clock.sleep(RETRY.ceiling(failures)).await;
        }
    }

    /// Records an event about the pod, or about the node if the pod is gone.
    fn report_failure(&self, operation: &Operation, error: &BoxError) {
        tracing::info!(?operation, %error, "an operation on a volume has failed, trying again");
        let (dir, reason, step) = match operation {
            Operation::Expand(dir) => (dir, "VolumeResizeFailed", "NodeExpandVolume"),
            Operation::Republish(dir) => (dir, "FailedMount", "SetUp"),
            Operation::Unstage(_) => {
                let event = ContainerEvent::warning("", "FailedUnstageVolume", error.to_string());
                return self.node.events.record_of_node(&self.node.options.node_name, event);
            }
        };
        let Some(wanted) = self.find_published(dir) else { return };
        let pod = wanted.pod.metadata.clone();
        let key =
            ObjectKey::namespaced(pod.namespace.unwrap_or_default(), pod.name.unwrap_or_default());
        let uid = Uid::from_stored(pod.uid.as_deref().unwrap_or_default());
        let message = format!("MountVolume.{step} failed for volume {:?}: {error}", wanted.name);
        self.node.events.record_of(&key, &uid, ContainerEvent::warning("", reason, message));
    }
}
