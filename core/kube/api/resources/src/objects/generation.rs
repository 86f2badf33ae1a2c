//! Which kinds have a `metadata.generation`, and what raises it. Pure.

use crate::{KindInfo, Object};
use serde_json::Value;

/// The built-in kinds that have a generation in Kubernetes. All other kinds have one, too.
const COUNTED: &[&str] = &[
    "CronJob",
    "CustomResourceDefinition",
    "DaemonSet",
    "Deployment",
    "DeviceClass",
    "EndpointSlice",
    "FlowSchema",
    "Ingress",
    "IngressClass",
    "Job",
    "MutatingAdmissionPolicy",
    "MutatingAdmissionPolicyBinding",
    "MutatingWebhookConfiguration",
    "NetworkPolicy",
    "Pod",
    "PodDisruptionBudget",
    "PodTemplate",
    "PriorityClass",
    "PriorityLevelConfiguration",
    "ReplicaSet",
    "ReplicationController",
    "ResourceSlice",
    "StatefulSet",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "ValidatingWebhookConfiguration",
];

/// The kind of an object, if it is built in.
fn built_in<'o>(info: &KindInfo, object: &'o Object) -> Option<&'o str> {
    info.message(object).map(|_| object.kind.as_str())
}

/// The generation of a new object.
pub(super) fn first(info: &KindInfo, object: &Object) -> Option<i64> {
    built_in(info, object).is_none_or(|kind| COUNTED.contains(&kind)).then_some(1)
}

/// The generation of a changed object. One that earlier versions gave to an object of any kind goes on rising.
pub(super) fn next(info: &KindInfo, new: &Object, old: &Object) -> Option<i64> {
    let differs = || !desires_same(info, new, old);
    let (before, kind) = (old.metadata.generation, built_in(info, new));
    let rises = match kind {
        // Its controller copies the annotations to the replica sets.
        Some("Deployment") => annotations(new).ne(annotations(old)) || differs(),
        Some("EndpointSlice") => new.metadata.labels != old.metadata.labels || differs(),
        Some("Pod") => !is_binding(new, old) && differs(),
        Some("PriorityClass") => false,
        // It gets its first generation with its first change.
        Some("CSIDriver") => differs(),
        _ => before.or_else(|| first(info, new)).is_some() && differs(),
    };
    if rises { Some(before.unwrap_or(0).saturating_add(1)) } else { before }
}

/// The annotations of a deployment, without the one that its controller writes.
fn annotations(deployment: &Object) -> impl Iterator<Item = (&String, &String)> {
    let all = deployment.metadata.annotations.iter();
    all.filter(|(name, _)| *name != "deployment.kubernetes.io/revision")
}

/// Whether a pod gets its node.
pub(super) fn is_binding(new: &Object, old: &Object) -> bool {
    let node = |pod: &Object| pod.pointer("/spec/nodeName").is_some_and(|name| name != "");
    new.kind == "Pod" && !node(old) && node(new)
}

/// Whether two bodies differ at most in the status. With `serde_json`'s feature `preserve_order`, fields are in any order.
pub(crate) fn desires_same(info: &KindInfo, one: &Object, other: &Object) -> bool {
    desired(info, one).count() == desired(info, other).count()
        && desired(info, one).all(|(name, value)| other.body.get(name) == Some(value))
}

/// The body without the status.
pub(super) fn desired<'o>(
    info: &KindInfo,
    object: &'o Object,
) -> impl Iterator<Item = (&'o String, &'o Value)> + use<'o> {
    let status = info.status;
    object.body.iter().filter(move |(key, _)| !(status && *key == "status"))
}
