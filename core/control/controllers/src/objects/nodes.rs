//! Helpers for nodes that several controllers use.

use quorate_reconcile::{CacheChange, Snapshot, index};
use quorate_resources::Object;
use quorate_types::{GroupKind, ObjectKey};

/// The kind `Node`.
pub(crate) fn kind() -> GroupKind {
    GroupKind::new("", "Node")
}

/// Whether the node is lost: its `Ready` condition is `Unknown`.
pub(crate) fn is_lost(snapshot: &Snapshot, name: &str) -> bool {
    snapshot.object(&kind(), &ObjectKey::cluster(name)).is_some_and(|node| says_lost(&node))
}

/// The zone in a node's labels.
pub(crate) fn zone(snapshot: &Snapshot, name: &str) -> Option<String> {
    let node = snapshot.object(&kind(), &ObjectKey::cluster(name))?;
    node.metadata.labels.get("topology.kubernetes.io/zone").filter(|zone| !zone.is_empty()).cloned()
}

/// The status of the `Ready` condition of a node or pod.
pub(crate) fn ready(node: &Object) -> Option<&str> {
    let conditions = node.pointer("/status/conditions")?.as_array()?;
    let ready = conditions.iter().find(|one| one["type"] == "Ready")?;
    ready.get("status")?.as_str()
}

fn says_lost(node: &Object) -> bool {
    ready(node) == Some("Unknown")
}

/// Whether a change has made a node lost, or brought it back.
pub(crate) fn reachability_changed(change: &CacheChange) -> bool {
    let lost = |node: Option<&Object>| node.is_some_and(says_lost);
    lost(change.old.as_deref()) != lost(change.new.as_deref())
}

/// The keys of the pods on a node.
pub(crate) fn keys_on(snapshot: &Snapshot, node: &str) -> Vec<ObjectKey> {
    snapshot.keys_by(index::NODE, node)
}

/// The pods on a node, not decoded.
pub(crate) fn pods_on(
    snapshot: &Snapshot,
    node: &str,
) -> impl Iterator<Item = std::sync::Arc<Object>> + use<> {
    snapshot.objects_by(index::NODE, node).into_iter()
}
