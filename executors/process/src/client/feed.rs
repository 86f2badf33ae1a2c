//! Merges the hints about changes from all shims into one stream.
//!
//! A background task per pod reads the subscription to its shim.

use super::pod::{Pod, read_reply};
use crate::protocol::wire::Reply;
use futures::stream::BoxStream;
use quorate_executor::{Event, Hints};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, TaskSet};
use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixStream;

/// Interval for checking whether the tasks of a dead shim are gone.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The hints of all pods.
#[derive(Debug)]
pub(crate) struct Feed {
    watch: Watch,
    tasks: TaskSet,
}

impl Feed {
    pub(crate) fn new(clock: SharedClock) -> Self {
        let watch = Watch { hints: Hints::default(), watched: Arc::default(), clock };
        Self { watch, tasks: TaskSet::new() }
    }

    /// The hints from now on.
    pub(crate) fn events(&self) -> BoxStream<'static, Event> {
        self.watch.hints.events()
    }

    /// Follows a pod until its shim is gone, unless it is followed already.
    pub(crate) fn watch(&self, pod: Pod) {
        if self.watch.claim(&pod) {
            self.tasks.spawn(self.watch.clone().follow(pod));
        }
    }
}

#[derive(Clone, Debug)]
struct Watch {
    hints: Hints,
    watched: Arc<Mutex<HashSet<PathBuf>>>,
    clock: SharedClock,
}

impl Watch {
    fn claim(&self, pod: &Pod) -> bool {
        self.watched.lock().insert(pod.records().dir().to_owned())
    }

    fn release(&self, pod: &Pod) {
        self.watched.lock().remove(pod.records().dir());
    }

    async fn follow(self, pod: Pod) {
        loop {
            if let Ok(stream) = pod.subscribe().await {
                self.relay(stream).await;
                self.hint_all(&pod);
            }
            // This must come before the check of the lock: whoever starts a new shim after that
            // check follows it again.
            self.release(&pod);
            if !pod.is_dying().await {
                self.hint_all(&pod);
                return;
            }
            if !self.claim(&pod) {
                return;
            }
            self.clock.sleep(EXIT_POLL_INTERVAL).await;
        }
    }

    async fn relay(&self, mut stream: UnixStream) {
        while let Ok(reply) = read_reply(&mut stream).await {
            if let Reply::Changed(task) = reply {
                self.hints.send(&task);
            }
        }
    }

    /// When a shim has ended, any of its tasks may have changed.
    fn hint_all(&self, pod: &Pod) {
        for task in pod.records().list().unwrap_or_default() {
            self.hints.send(&task);
        }
    }
}
