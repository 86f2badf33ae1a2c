//! On which nodes a daemon set runs, and its pods.

use crate::daemonset::placement;
use crate::objects::edit;
use crate::workload::{revision, template};
use quorate_kinds::{DaemonSet, Node, PodSpec, Toleration};
use quorate_resources::{Object, Typed};
use serde_json::{Value, json};

/// Taints that every daemon pod tolerates: key and effect.
const TOLERATED: &[(&str, &str)] = &[
    ("node.kubernetes.io/not-ready", "NoExecute"),
    ("node.kubernetes.io/unreachable", "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    ("node.kubernetes.io/unschedulable", "NoSchedule"),
];
/// The taint that pods on the host network tolerate too.
const NETWORK: (&str, &str) = ("node.kubernetes.io/network-unavailable", "NoSchedule");

/// Whether a node should have a pod of the set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ShouldRun {
    /// It should have one.
    Yes,
    /// The node should not get a new pod, but an existing one may stay.
    Stays,
    /// The node must not have one.
    No,
}

/// Whether a node should have a pod of the set.
pub(super) fn wanted(set: &DaemonSet, node: &Typed<Node>) -> ShouldRun {
    let Some(spec) = &set.spec.template.spec else { return ShouldRun::No };
    let tolerations = tolerations(spec);
    if !placement::is_chosen(spec, node) || placement::repels(node, &tolerations, true) {
        ShouldRun::No
    } else if placement::repels(node, &tolerations, false) {
        ShouldRun::Stays
    } else {
        ShouldRun::Yes
    }
}

fn tolerated(spec: &PodSpec) -> impl Iterator<Item = &'static (&'static str, &'static str)> {
    let network = spec.host_network.unwrap_or(false).then_some(&NETWORK);
    TOLERATED.iter().chain(network)
}

fn tolerations(spec: &PodSpec) -> Vec<Toleration> {
    let own = spec.tolerations.iter().flatten().cloned();
    let added = tolerated(spec).map(|(key, effect)| Toleration {
        key: Some((*key).to_owned()),
        operator: Some("Exists".to_owned()),
        effect: Some((*effect).to_owned()),
        ..Toleration::default()
    });
    own.chain(added).collect()
}

/// The set's pod for a node. It is bound to the node when it is created: a daemon runs on its node even if
/// resources are short or the node is cordoned.
pub(super) fn pod(set: &Typed<DaemonSet>, node: &str, hash: &str) -> Object {
    let mut pod = template::pod(&set.object);
    pod.metadata.labels.insert(revision::HASH.to_owned(), hash.to_owned());
    let spec = set.spec.template.spec.as_ref();
    let mut tolerations = pod.pointer("/spec/tolerations").cloned().unwrap_or_else(|| json!([]));
    if let (Some(spec), Value::Array(list)) = (spec, &mut tolerations) {
        for (key, effect) in tolerated(spec) {
            if !list.iter().any(|one| one["key"] == *key && one["effect"] == *effect) {
                list.push(json!({ "key": key, "operator": "Exists", "effect": effect }));
            }
        }
    }
    edit::set_field(&mut pod, &["spec", "tolerations"], tolerations);
    edit::set_field(&mut pod, &["spec", "nodeName"], json!(node));
    pod
}
