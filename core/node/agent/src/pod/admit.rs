//! Fails a new pod that the node does not admit.

use super::{PodUpdate, PodWorker};
use crate::admission::Rejection;
use crate::machine::Eviction;
use crate::status::REJECTED;
use quorate_seams::timeout;
use std::time::Duration;

/// How long to wait for the current Node object.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

impl PodWorker {
    /// Judges a pod again that has not been admitted at first, and fails it if it still is not. The
    /// cache may have lacked a label or a resource that the node has just got.
    pub(super) async fn admit(&mut self) {
        let update = self.updates.borrow().clone();
        let PodUpdate::Object(pod) = update else { return };
        let (kind, key) = self.node.identity();
        let read = self.node.objects.get(&kind, &key);
        let node = timeout(&*self.node.seams.clock, READ_TIMEOUT, read).await.and_then(Result::ok);
        if let Err(Rejection { reason, message }) =
            self.managers.admission.admit(&pod, node.as_ref())
        {
            self.warn("", reason.clone(), message.clone());
            let message = format!("{REJECTED}{message}");
            self.history.record.eviction = Some(Eviction { reason, message, grace_seconds: 0 });
        }
    }
}
