//! The metadata that a write to the status of an object may change. In Kubernetes, that depends on the kind.
//!
//! Invariant: no such write changes a label or annotation on which a guard rests. It passes no admission, and roles allow
//! it to programs that only report.

use super::{approval, namespace};
use quorate_resources::{KindInfo, Object};
use std::collections::BTreeMap;

/// The built-in kinds whose metadata does not change with the status, like that of all kinds of applications.
const STATUS_ONLY: &[&str] = &[
    "APIService",
    "CustomResourceDefinition",
    "FlowSchema",
    "PriorityLevelConfiguration",
    "ResourceClaim",
    "ServiceCIDR",
    "ValidatingAdmissionPolicy",
    "VolumeAttachment",
];

/// How the names of those labels and annotations begin.
const GUARDED: &[&str] = &[
    "container.apparmor.security.beta.kubernetes.io/",
    "kubernetes.io/metadata.name",
    "pod-security.kubernetes.io/",
    "quorate.dev/",
    quorate_resources::pod::RUNTIME_CLASS_ANNOTATION,
];

/// Resets the metadata that the subresource does not change.
pub(super) fn confine(info: &KindInfo, part: &str, object: &mut Object, live: &Object) {
    if !matches!(part, "status" | approval::PART | namespace::PART) {
        return;
    }
    let kind = info.kind.as_str();
    let all = !info.is_built_in() || STATUS_ONLY.contains(&kind);
    let (new, old) = (&mut object.metadata, &live.metadata);
    keep_guarded(&mut new.labels, &old.labels);
    keep_guarded(&mut new.annotations, &old.annotations);
    if all || kind == "Deployment" {
        new.labels.clone_from(&old.labels);
    }
    if all || matches!(kind, "Namespace" | "Pod") {
        new.owner_references.clone_from(&old.owner_references);
    }
    if all {
        new.annotations.clone_from(&old.annotations);
        new.finalizers.clone_from(&old.finalizers);
    }
}

fn keep_guarded(new: &mut BTreeMap<String, String>, old: &BTreeMap<String, String>) {
    let is_guarded = |name: &str| GUARDED.iter().any(|start| name.starts_with(start));
    new.retain(|name, _| !is_guarded(name));
    let kept = old.iter().filter(|(name, _)| is_guarded(name));
    new.extend(kept.map(|(name, value)| (name.clone(), value.clone())));
}
