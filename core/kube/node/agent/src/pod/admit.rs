//! Fails a new pod that the node does not admit.

use super::{PodUpdate, PodWorker};
use crate::lifecycle::status::REJECTED;
use crate::node::admission::{Rejection, belongs_to_node};
use quorate_seams::timeout;
use quorate_supervisor::machine::Eviction;
use std::time::Duration;

/// How long to wait for the current Node object.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

impl PodWorker {
    /// Judges a pod again that has not been admitted at first, and fails it if it still is not. The
    /// cache may have lacked a label or a resource that the node has just got, or the pod need not fit.
    pub(super) async fn admit(&mut self) {
        let update = self.updates.borrow().clone();
        let PodUpdate::Object(pod) = update else { return };
        let (kind, key) = self.node.identity();
        let read = self.node.objects.get(&kind, &key);
        let limit = self.managers.lease.time_limit(READ_TIMEOUT);
        let node = timeout(&*self.node.seams.clock, limit, read).await.and_then(Result::ok);
        let gate = self.gate();
        let is_entitled = belongs_to_node(&pod) && gate.is_entitled().await;
        if let Err(Rejection { reason, message }) =
            self.managers.admission.admit(&pod, node.as_ref(), is_entitled)
        {
            self.warn("", reason.clone(), message.clone());
            let message = format!("{REJECTED}{message}");
            self.history.record.eviction = Some(Eviction { reason, message, grace_seconds: 0 });
        }
    }
}
