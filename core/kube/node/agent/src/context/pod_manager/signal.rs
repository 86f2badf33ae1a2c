//! Notifies a pod worker of possible changes.

use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

/// Wakes a pod worker. Signals that arrive before the worker reads them are merged.
#[derive(Debug, Default)]
pub(crate) struct PodSignal {
    tasks: AtomicBool,
    sources: AtomicBool,
    notify: Notify,
}

/// What may have changed since the worker last checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Changed {
    /// A task of the pod.
    pub(crate) tasks: bool,
    /// A ConfigMap, Secret or PersistentVolumeClaim of the pod's namespace.
    pub(crate) sources: bool,
}

impl PodSignal {
    /// A task may have changed.
    pub(crate) fn tasks_changed(&self) {
        self.tasks.store(true, Ordering::Release);
        self.notify.notify_one();
    }

    /// A ConfigMap, Secret or PersistentVolumeClaim has changed, so containers that wait for it may
    /// be able to start.
    pub(crate) fn sources_changed(&self) {
        self.sources.store(true, Ordering::Release);
        self.notify.notify_one();
    }

    /// Waits for a signal.
    pub(crate) async fn received(&self) {
        self.notify.notified().await;
    }

    /// What has changed since the last call.
    pub(crate) fn take(&self) -> Changed {
        let take = |flag: &AtomicBool| flag.swap(false, Ordering::AcqRel);
        Changed { tasks: take(&self.tasks), sources: take(&self.sources) }
    }
}
