//! Validates claims, volumes and storage classes.

use super::{Faults, immutable, one_of, resources, selector};
use crate::json::At;
use quorate_resources::{FieldReason, Object};
use quorate_types::Quantity;

const MODES: &[&str] = &["ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany", "ReadWriteOncePod"];
/// Fields of a volume's spec other than its source.
const NON_SOURCE_FIELDS: &[&str] = &[
    "capacity",
    "accessModes",
    "claimRef",
    "persistentVolumeReclaimPolicy",
    "storageClassName",
    "mountOptions",
    "volumeMode",
    "nodeAffinity",
    "volumeAttributesClassName",
];

/// Why a claim may not change, in the words that tools look for before they replace one.
const CLAIM_UPDATES: &str = "spec is immutable after creation except resources.requests and \
    volumeAttributesClassName for bound claims";

pub(crate) fn claim(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    claim_spec(&spec, &mut faults);
    if let Some(old) = old {
        claim_unchanged(&spec, &At::top(old, "spec"), &mut faults);
    }
    faults
}

/// Validates the spec of a claim.
pub(super) fn claim_spec(spec: &At<'_>, faults: &mut Faults) {
    modes(&spec.field("accessModes"), faults);
    one_of(&spec.field("volumeMode"), &["Filesystem", "Block"], faults);
    let requests = spec.field("resources").field("requests");
    resources::resources(&spec.field("resources"), faults);
    let storage = requests.field("storage");
    if !storage.is_set() {
        faults.push(storage.required("must be the requested size, for example 1Gi"));
    } else if quantity(&storage) == Some(Quantity::ZERO) {
        faults.push(storage.invalid("must be greater than zero"));
    }
    if spec.field("selector").is_set()
        && let Err(fault) = selector::parse(&spec.field("selector"))
    {
        faults.push(fault);
    }
}

/// The requested size of a claim.
fn size<'v>(claim: &At<'v>) -> At<'v> {
    claim.field("resources").field("requests").field("storage")
}

fn quantity(at: &At<'_>) -> Option<Quantity> {
    at.text().parse().ok()
}

fn modes(modes: &At<'_>, faults: &mut Faults) {
    if modes.items().next().is_none() {
        faults.push(modes.required("must have at least one access mode"));
    }
    for mode in modes.items() {
        one_of(&mode, MODES, faults);
    }
    let alone = modes.items().any(|mode| mode.text() == "ReadWriteOncePod");
    if alone && modes.items().count() > 1 {
        faults.push(modes.invalid("may not use ReadWriteOncePod with other access modes"));
    }
}

/// Checks that a claim's spec has not changed, except for a larger size, a volume, or a class that
/// was missing.
fn claim_unchanged(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    let mut changes = Vec::new();
    for field in ["accessModes", "selector", "volumeMode", "dataSource", "dataSourceRef"] {
        immutable(&new.field(field), &old.field(field), &mut changes);
    }
    for field in ["volumeName", "storageClassName"] {
        if old.field(field).is_set() {
            immutable(&new.field(field), &old.field(field), &mut changes);
        }
    }
    if !changes.is_empty() {
        let paths: Vec<String> = changes.into_iter().map(|change| change.path).collect();
        let message = format!("{CLAIM_UPDATES}: {} differs", paths.join(", "));
        faults.push(new.fault(FieldReason::Forbidden, message));
    }
    if quantity(&size(new)) < quantity(&size(old)) {
        let message = "field can not be less than status.capacity: claims only grow";
        faults.push(size(new).fault(FieldReason::Forbidden, message));
    }
}

pub(crate) fn volume(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    modes(&spec.field("accessModes"), &mut faults);
    one_of(&spec.field("volumeMode"), &["Filesystem", "Block"], &mut faults);
    let policies = ["Retain", "Delete", "Recycle"];
    one_of(&spec.field("persistentVolumeReclaimPolicy"), &policies, &mut faults);
    resources::amounts(&spec.field("capacity"), &mut faults);
    if !spec.field("capacity").field("storage").is_set() {
        let storage = spec.field("capacity").field("storage");
        faults.push(storage.required("must be the size of the volume, for example 1Gi"));
    }
    let is_source = |(name, _): &(&str, At<'_>)| !NON_SOURCE_FIELDS.contains(name);
    match spec.entries().filter(is_source).count() {
        0 => {
            faults.push(spec.required("must specify a volume type, for example hostPath or local"));
        }
        1 => {}
        _ => faults.push(spec.invalid("may not specify more than 1 volume type")),
    }
    placed(&spec, old.is_none(), &mut faults);
    if let Some(old) = old {
        let before = At::top(old, "spec");
        for (name, source) in spec.entries().filter(is_source) {
            immutable(&source, &before.field(name), &mut faults);
        }
        immutable(&spec.field("volumeMode"), &before.field("volumeMode"), &mut faults);
        if before.field("nodeAffinity").is_set() {
            immutable(&spec.field("nodeAffinity"), &before.field("nodeAffinity"), &mut faults);
        }
    }
    faults
}

/// Checks the source of a volume. Rules for fields that can only be set at creation are checked
/// only then, so that volumes stored by former versions can still be changed.
fn placed(spec: &At<'_>, created: bool, faults: &mut Faults) {
    let affinity = spec.field("nodeAffinity");
    if affinity.is_set() {
        let terms = affinity.field("required").field("nodeSelectorTerms");
        if terms.items().next().is_none() {
            faults.push(terms.required("must have at least one term"));
        }
    }
    if !created {
        return;
    }
    for source in ["hostPath", "local"].map(|name| spec.field(name)) {
        let path = source.field("path");
        if source.is_set() && path.text().is_empty() {
            faults.push(path.required("must name a directory of the node"));
        } else if path.text().split('/').any(|part| part == "..") {
            faults.push(path.invalid("must not contain '..'"));
        }
    }
    if spec.field("local").is_set() && !affinity.is_set() {
        faults.push(affinity.required("Local volume requires node affinity"));
    }
}

pub(crate) fn storage_class(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let provisioner = At::top(object, "provisioner");
    if provisioner.text().is_empty() {
        faults.push(provisioner.required("must name the provisioner of the volumes"));
    }
    one_of(&At::top(object, "reclaimPolicy"), &["Delete", "Retain"], &mut faults);
    let binding = At::top(object, "volumeBindingMode");
    one_of(&binding, &["Immediate", "WaitForFirstConsumer"], &mut faults);
    if let Some(old) = old {
        for field in ["provisioner", "parameters", "reclaimPolicy", "volumeBindingMode"] {
            immutable(&At::top(object, field), &At::top(old, field), &mut faults);
        }
    }
    faults
}

#[cfg(test)]
mod tests;
