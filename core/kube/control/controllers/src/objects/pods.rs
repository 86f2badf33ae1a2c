//! Helpers for pods that several controllers use.

use crate::objects::nodes;
use quorate_kinds::Pod;
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::pod::view::{self, Container};
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use serde_json::Value;
use std::sync::Arc;

/// The pods with these names that exist, not decoded.
pub(crate) fn named<'n>(
    snapshot: &Snapshot,
    namespace: Option<&str>,
    names: impl IntoIterator<Item = &'n String>,
) -> Vec<Arc<Object>> {
    let (kind, namespace) = (Pod::group_kind(), namespace.unwrap_or_default());
    let key = |name: &String| ObjectKey::namespaced(namespace, name.as_str());
    names.into_iter().filter_map(|name| snapshot.object(&kind, &key(name))).collect()
}

/// The node a pod is bound to.
pub(crate) fn node(pod: &Object) -> Option<&str> {
    view::spec(pod).bound_node()
}

/// Whether it only shows a static pod of a node.
pub(crate) fn is_mirror(pod: &Object) -> bool {
    pod.metadata.annotations.contains_key("kubernetes.io/config.mirror")
}

/// The containers that run as long as the pod does: the init containers that are sidecars, then the
/// ordinary ones.
pub(crate) fn lasting_containers(pod: &Object) -> impl Iterator<Item = &Value> {
    let spec = view::spec(pod);
    let sidecars = spec.init_containers().filter(|container| container.is_sidecar());
    sidecars.chain(spec.containers()).map(Container::json)
}

/// `status.phase`, or `Pending` if it is not set.
pub(crate) fn phase(pod: &Object) -> &str {
    view::status(pod).phase().unwrap_or("Pending")
}

/// Whether all containers have ended for good.
pub(crate) fn is_terminal(pod: &Object) -> bool {
    view::status(pod).has_ended()
}

/// Whether it counts as a replica: it has not ended and is not being deleted.
pub(crate) fn is_active(pod: &Object) -> bool {
    !is_terminal(pod) && !pod.metadata.is_deleting()
}

/// `status.reason` of a pod that is being deleted on a lost node.
pub(crate) const NODE_UNREACHABLE: &str = "NodeUnreachable";

/// Whether it is being deleted, and waits for a node that may never come back.
pub(crate) fn is_stranded(pod: &Object) -> bool {
    pod.metadata.is_deleting() && view::status(pod).reason() == Some(NODE_UNREACHABLE)
}

/// Whether the pod's `Ready` condition is true.
pub(crate) fn says_ready(pod: &Object) -> bool {
    nodes::ready(pod) == Some("True")
}

/// Whether the pod and its node are ready. Considering the node here avoids writing the
/// status of its pods, which only the node agent does.
pub(crate) fn is_ready(snapshot: &Snapshot, pod: &Object) -> bool {
    says_ready(pod) && !node(pod).is_some_and(|name| nodes::is_not_ready(snapshot, name))
}

/// Whether a change of a pod does not matter to its clients, because its address, readiness and end
/// are unchanged.
pub(crate) fn serves_as_before(change: &CacheChange) -> bool {
    let (Some(old), Some(new)) = (&change.old, &change.new) else { return false };
    let fields = ["/spec/nodeName", "/status/podIP", "/status/phase"];
    old.metadata.uid == new.metadata.uid
        && old.metadata.labels == new.metadata.labels
        && old.metadata.is_deleting() == new.metadata.is_deleting()
        && old.metadata.owner_references == new.metadata.owner_references
        && fields.iter().all(|field| old.pointer(field) == new.pointer(field))
        && nodes::ready(old) == nodes::ready(new)
}
