//! Keeps the values of Secrets out of messages. An executor may quote a command into which they were
//! expanded, and a probe may print them.

use super::PodWorker;
use super::containers::find;
use crate::context::NodeContext;
use crate::lifecycle::env::{CachedSources, secret_values};
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_supervisor::message;
use quorate_types::Quantity;
use std::sync::Arc;

/// Makes messages about the containers of a pod fit for the journal, the log, statuses and events.
#[derive(Debug)]
pub(super) struct Redactor {
    node: Arc<NodeContext>,
    pod: Option<Arc<Pod>>,
}

impl Redactor {
    /// A short, printable message without the Secrets in the container's environment.
    pub(super) fn redact(&self, container: &str, text: &str) -> String {
        let secrets = self.pod.as_deref().filter(|_| !text.is_empty()).and_then(|pod| {
            let (snapshot, storage) = (&self.node.cache.snapshot(), Quantity::ZERO);
            let namespace = pod.metadata.namespace.as_deref()?;
            let container = find(pod.spec.as_ref()?, container)?;
            Some(secret_values(&container, &CachedSources { snapshot, namespace, storage }))
        });
        message::redact(text, &secrets.unwrap_or_default())
    }
}

impl PodWorker {
    pub(super) fn redactor(&self) -> Redactor {
        Redactor { node: Arc::clone(&self.node), pod: self.desired.last_pod.clone() }
    }
}
