//! The taints that follow from a node's conditions, and how long pods tolerate taints. Pure.

use crate::objects::seconds::seconds;
use crate::objects::{edit, field, nodes};
use quorate_kinds::{Taint, Toleration, tolerates};
use quorate_resources::Object;
use quorate_seams::bug;
use serde_json::{Value, json};
use std::time::Duration;

/// The taint of a lost node.
pub(super) const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
/// The taint by which an administrator declares that a node's machine is off.
pub(crate) const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// The taint of a node whose agent reports that it is not ready.
pub(super) const NOT_READY: &str = "node.kubernetes.io/not-ready";
/// The taint of a cordoned node.
const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";
/// The effect that evicts pods.
const NO_EXECUTE: &str = "NoExecute";
/// The effect that keeps new pods away.
const NO_SCHEDULE: &str = "NoSchedule";

/// Type and status of a condition, and the key of the taint that follows from it.
const BY_CONDITION: &[(&str, &str, &str)] = &[
    ("Ready", "False", NOT_READY),
    ("Ready", "Unknown", UNREACHABLE),
    ("MemoryPressure", "True", "node.kubernetes.io/memory-pressure"),
    ("DiskPressure", "True", "node.kubernetes.io/disk-pressure"),
    ("PIDPressure", "True", "node.kubernetes.io/pid-pressure"),
    ("NetworkUnavailable", "True", "node.kubernetes.io/network-unavailable"),
];

/// Key and effect of a taint.
type TaintId<'a> = (&'a str, &'a str);

fn mark(taint: &Value) -> TaintId<'_> {
    let text = |name: &str| taint.get(name).and_then(Value::as_str).unwrap_or_default();
    (text("key"), text("effect"))
}

fn taints(node: &Object) -> impl Iterator<Item = &Value> {
    field::items(node, "/spec/taints")
}

/// The taints that follow from a node's conditions and from `spec.unschedulable`. Those of a node
/// that is not ready also evict pods.
fn wanted(node: &Object) -> Vec<TaintId<'static>> {
    let holds = |kind: &str, status: &str| {
        field::items(node, "/status/conditions")
            .any(|one| one["type"] == kind && one["status"] == status)
    };
    let mut marks = Vec::new();
    for (kind, _, key) in BY_CONDITION.iter().filter(|(kind, status, _)| holds(kind, status)) {
        marks.push((*key, NO_SCHEDULE));
        if *kind == "Ready" {
            marks.push((*key, NO_EXECUTE));
        }
    }
    if node.pointer("/spec/unschedulable") == Some(&Value::Bool(true)) {
        marks.push((UNSCHEDULABLE, NO_SCHEDULE));
    }
    marks
}

/// Whether a taint is managed by this controller, so that users cannot set or remove it.
fn is_ours((key, effect): TaintId<'_>) -> bool {
    let by_condition = BY_CONDITION.iter().any(|(_, _, own)| *own == key);
    let evicts = matches!(key, NOT_READY | UNREACHABLE);
    match effect {
        NO_SCHEDULE => by_condition || key == UNSCHEDULABLE,
        NO_EXECUTE => evicts,
        _ => false,
    }
}

/// The node with the taints that follow from its state; `None` if it already has them. Other taints
/// are left alone.
pub(super) fn reconciled(node: &Object, now: &str) -> Option<Object> {
    let wanted = wanted(node);
    let stays = |taint: &&Value| !is_ours(mark(taint)) || wanted.contains(&mark(taint));
    let has = |one: &TaintId<'_>| taints(node).any(|taint| mark(taint) == *one);
    let missing: Vec<&TaintId<'_>> = wanted.iter().filter(|one| !has(one)).collect();
    if missing.is_empty() && taints(node).all(|taint| stays(&taint)) {
        return None;
    }
    let added = missing
        .into_iter()
        .map(|(key, effect)| json!({ "key": key, "effect": effect, "timeAdded": now }));
    let next: Vec<Value> = taints(node).filter(stays).cloned().chain(added).collect();
    let mut object = node.clone();
    edit::set_field(&mut object, &["spec", "taints"], Value::Array(next));
    Some(object)
}

/// Whether the node is marked as lost.
pub(super) fn is_unreachable(node: &Object) -> bool {
    taints(node).any(|taint| mark(taint) == (UNREACHABLE, NO_EXECUTE))
}

/// Whether the node is declared out of service. As in Kubernetes, that counts only while it is not ready.
pub(crate) fn is_out_of_service(node: &Object) -> bool {
    taints(node).any(|taint| mark(taint).0 == OUT_OF_SERVICE)
        && nodes::ready(node) != Some("True")
        && !bug("out-of-service-is-ignored")
}

/// The taints of a node that evict pods while its agent is working.
pub(super) fn evicting(node: &Object) -> Vec<Taint> {
    let evicting = taints(node).filter(|taint| {
        let (key, effect) = mark(taint);
        effect == NO_EXECUTE && key != UNREACHABLE
    });
    evicting.filter_map(|taint| serde_json::from_value(taint.clone()).ok()).collect()
}

/// The taint that evicts the pods of a lost node.
pub(super) fn unreachable() -> Taint {
    let (key, effect) = (UNREACHABLE.to_owned(), NO_EXECUTE.to_owned());
    Taint { key, effect, ..Taint::default() }
}

/// How long a pod stays on a node with these taints; `None` for ever. If it does not tolerate one
/// of them, it is evicted at once. Only for nodes that are not ready or lost `default` applies,
/// because that state is often temporary.
pub(super) fn tolerated(
    tolerations: &[Toleration],
    taints: &[Taint],
    default: Duration,
) -> Option<Duration> {
    let stay = |taint: &Taint| {
        let toleration = tolerations.iter().find(|one| tolerates(one, taint));
        match toleration.map(|one| one.toleration_seconds) {
            None if matches!(taint.key.as_str(), NOT_READY | UNREACHABLE) => Some(default),
            None => Some(Duration::ZERO),
            Some(limit) => limit.map(seconds),
        }
    };
    taints.iter().filter_map(stay).min()
}
