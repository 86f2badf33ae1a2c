//! Helpers for nodes that several controllers use.

use crate::objects::condition;
use quorate_reconcile::{CacheChange, Snapshot, index};
use quorate_resources::Object;
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;

/// The kind `Node`.
pub(crate) fn kind() -> GroupKind {
    GroupKind::new("", "Node")
}

/// Whether the node is lost or stopping: its `Ready` condition is `Unknown` or `False`.
pub(crate) fn is_not_ready(snapshot: &Snapshot, name: &str) -> bool {
    snapshot.object(&kind(), &ObjectKey::cluster(name)).is_some_and(|node| says_not_ready(&node))
}

/// The zone in a node's labels.
pub(crate) fn zone(snapshot: &Snapshot, name: &str) -> Option<String> {
    let node = snapshot.object(&kind(), &ObjectKey::cluster(name))?;
    node.metadata.labels.get("topology.kubernetes.io/zone").filter(|zone| !zone.is_empty()).cloned()
}

/// The status of the `Ready` condition of a node or pod.
pub(crate) fn ready(node: &Object) -> Option<&str> {
    condition::ready(node)?["status"].as_str()
}

fn says_not_ready(node: &Object) -> bool {
    matches!(ready(node), Some("Unknown" | "False"))
}

/// Whether a change has made a node not ready, or ready again.
pub(crate) fn readiness_changed(change: &CacheChange) -> bool {
    let not_ready = |node: Option<&Object>| node.is_some_and(says_not_ready);
    not_ready(change.old.as_deref()) != not_ready(change.new.as_deref())
}

/// The pods on a node, not decoded.
pub(crate) fn pods_on(
    snapshot: &Snapshot,
    node: &str,
) -> impl Iterator<Item = Arc<Object>> + use<> {
    snapshot.objects_by(index::NODE, node).into_iter()
}
