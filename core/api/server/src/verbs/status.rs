//! The metadata that a write to the status of an object may change. In Kubernetes, that depends on the kind.

use super::approval;
use quorate_resources::{KindInfo, Object};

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

/// Resets the metadata that the subresource does not change.
pub(super) fn confine(info: &KindInfo, part: &str, object: &mut Object, live: &Object) {
    if part != "status" && part != approval::PART {
        return;
    }
    let kind = info.kind.as_str();
    let all = !info.is_built_in() || STATUS_ONLY.contains(&kind);
    let (new, old) = (&mut object.metadata, &live.metadata);
    if all || kind == "Deployment" {
        new.labels.clone_from(&old.labels);
    }
    if all || kind == "Pod" {
        new.owner_references.clone_from(&old.owner_references);
    }
    if all {
        new.annotations.clone_from(&old.annotations);
        new.finalizers.clone_from(&old.finalizers);
    }
}
