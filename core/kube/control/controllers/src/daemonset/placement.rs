//! Whether a pod may run on a node, by its node selector, its required node affinity and the node's taints.
//! Pure.
//!
//! The rules are those of "Assigning Pods to Nodes" and "Taints and Tolerations" in the Kubernetes
//! documentation.

use quorate_kinds::{Node, PodSpec, Taint, Toleration, selects_node, tolerates};
use quorate_resources::Typed;

/// Whether the pod's node selector, affinity and `nodeName` match the node.
pub(crate) fn is_chosen(spec: &PodSpec, node: &Typed<Node>) -> bool {
    let metadata = &node.object.metadata;
    let named =
        spec.node_name.as_deref().is_none_or(|name| name.is_empty() || name == metadata.name);
    let labelled = spec
        .node_selector
        .iter()
        .flatten()
        .all(|(key, value)| metadata.labels.get(key) == Some(value));
    let affinity = spec.affinity.as_ref().and_then(|all| all.node_affinity.as_ref());
    let required =
        affinity.and_then(|all| all.required_during_scheduling_ignored_during_execution.as_ref());
    named
        && labelled
        && required.is_none_or(|selector| selects_node(selector, &metadata.name, &metadata.labels))
}

/// Whether the node has a taint that these tolerations do not cover. With `driving_out`, only
/// taints that evict running pods count.
pub(crate) fn repels(node: &Typed<Node>, tolerations: &[Toleration], driving_out: bool) -> bool {
    let taints = node.spec.as_ref().and_then(|spec| spec.taints.as_deref()).unwrap_or_default();
    let counts = |taint: &&Taint| match taint.effect.as_str() {
        "NoExecute" => true,
        "NoSchedule" => !driving_out,
        _ => false,
    };
    let is_tolerated = |taint: &Taint| tolerations.iter().any(|one| tolerates(one, taint));
    taints.iter().filter(counts).any(|taint| !is_tolerated(taint))
}
