//! Which nodes are simulated.

use crate::SIMULATED_LABEL;
use quorate_kinds::Node;
use quorate_reconcile::{Snapshot, index};
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use serde_json::Value;

/// Which nodes are simulated, and with them their pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Nodes with the label [`SIMULATED_LABEL`]. All others have agents.
    #[default]
    Labelled,
    /// All nodes, whoever registered them, and pods that are bound to nodes that do not exist.
    Every,
}

impl Scope {
    pub(crate) fn has_node(self, node: &Object) -> bool {
        let labelled = || node.metadata.labels.get(SIMULATED_LABEL).is_some_and(|it| it == "true");
        self == Self::Every || labelled()
    }

    /// Whether a pod is bound to a simulated node.
    pub(crate) fn has_pod(self, snapshot: &Snapshot, pod: &Object) -> bool {
        let Some(name) = node_name(pod) else { return false };
        let node = || snapshot.object(&Node::group_kind(), &ObjectKey::cluster(name));
        self == Self::Every || node().is_some_and(|node| self.has_node(&node))
    }

    /// Whether a persistent volume is on a simulated node.
    pub(crate) fn has_volume(self, snapshot: &Snapshot, volume: &Object) -> bool {
        let host = || Some(ObjectKey::cluster(index::host_of_volume(volume)?));
        let node = || snapshot.object(&Node::group_kind(), &host()?);
        self == Self::Every || node().is_some_and(|node| self.has_node(&node))
    }
}

/// The node that a pod is bound to.
pub(crate) fn node_name(pod: &Object) -> Option<&str> {
    pod.pointer("/spec/nodeName").and_then(Value::as_str).filter(|name| !name.is_empty())
}
