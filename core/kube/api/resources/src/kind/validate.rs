//! Validates the metadata of all kinds, with the field paths of Kubernetes.

use crate::field::Causes;
use crate::object::{metadata, split_api_version};
use crate::ownership::MAX_ANNOTATION_BYTES;
use crate::{FieldError, FieldReason, KindInfo, Object, field, timestamp};
use quorate_types::name;
use std::collections::BTreeSet;

/// The finalizers that need no domain.
const STANDARD_FINALIZERS: [&str; 3] = ["kubernetes", "orphan", "foregroundDeletion"];
/// The groups of built-in kinds in which other finalizers need none either.
const LENIENT_GROUPS: [&str; 4] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "coordination.k8s.io",
];

/// Validates what all kinds have in common. What `old` was stored with is accepted.
pub(crate) fn common(info: &KindInfo, object: &Object, old: Option<&Object>) -> Vec<FieldError> {
    let mut faults = metadata(info, object);
    let Some(old) = old else {
        finalizers(info, object, &[], &mut faults);
        return faults.into();
    };
    if !faults.is_empty() {
        let mut found = Vec::from(faults);
        ratchet(&mut found, &Vec::from(metadata(info, old)));
        faults = Causes::from_iter(found);
    }
    let before = &old.metadata.finalizers;
    finalizers(info, object, before, &mut faults);
    if old.metadata.is_deleting() {
        let before: BTreeSet<&String> = before.iter().collect();
        let added = object.metadata.finalizers.iter().filter(|name| !before.contains(name));
        faults.extend(added.map(|name| {
            let message = format!(
                "no new finalizers can be added if the object is being deleted, found {name:?}"
            );
            FieldError::new("metadata.finalizers", FieldReason::Forbidden, message)
        }));
    }
    faults.into()
}

/// Removes the faults that the stored object has, too: new rules must not block changes of old objects.
pub(crate) fn ratchet(faults: &mut Vec<FieldError>, before: &[FieldError]) {
    let known: BTreeSet<_> = before.iter().map(|fault| (&fault.path, &fault.message)).collect();
    faults.retain(|fault| !known.contains(&(&fault.path, &fault.message)));
}

fn metadata(info: &KindInfo, object: &Object) -> Causes {
    let mut faults = Causes::default();
    unknown(info, object, &mut faults);
    generate_name(info, object, &mut faults);
    name_and_namespace(info, object, &mut faults);
    labels(object, &mut faults);
    annotations(object, &mut faults);
    owners(object, &mut faults);
    managed_times(object, &mut faults);
    faults
}

/// Clients may send these times, and no type checks those of a custom object or of a write to the status.
fn managed_times(object: &Object, faults: &mut Causes) {
    let range = timestamp::EARLIEST..=timestamp::LATEST;
    for time in object.metadata.managed_fields.iter().filter_map(|entry| entry.time.as_deref()) {
        let is_time = timestamp::parse(time).is_some_and(|seconds| range.contains(&seconds));
        if !is_time || !timestamp::is_spelled_for_go(time) {
            let message = format!("{time:?} is not a time such as 2026-01-02T15:04:05Z");
            faults.push(FieldError::new("metadata.managedFields", FieldReason::Type, message));
        }
    }
}

fn generate_name(info: &KindInfo, object: &Object, faults: &mut Causes) {
    let Some(prefix) = &object.metadata.generate_name else { return };
    // It may end with a dash, and is cut if it is too long for a suffix.
    let mut prefix: String = prefix.chars().take(58).collect();
    if prefix.ends_with(['-', '.']) {
        prefix.push('a');
    }
    if let Err(error) = (info.name_rule)(&prefix) {
        faults.push(FieldError::invalid("metadata.generateName", error.to_string()));
    }
}

/// Checks the finalizers that are not among those `before`.
fn finalizers(info: &KindInfo, object: &Object, before: &[String], faults: &mut Causes) {
    let (path, all) = ("metadata.finalizers", &object.metadata.finalizers);
    if all == before {
        return;
    }
    let needs_domain =
        info.message(object).is_some() && !LENIENT_GROUPS.contains(&info.group.as_str());
    let before: BTreeSet<&String> = before.iter().collect();
    for (index, name) in all.iter().enumerate().filter(|(_, name)| !before.contains(name)) {
        if let Err(error) = name::check_label_key(name) {
            faults.push(FieldError::invalid(path, error.to_string()));
        }
        if needs_domain && !name.contains('/') && !STANDARD_FINALIZERS.contains(&name.as_str()) {
            let message = format!(
                "{name:?}: name is neither a standard finalizer name nor is it fully qualified, as \
                 example.com/cleanup is"
            );
            faults.push(FieldError::invalid(field::item(path, index), message));
        }
    }
    if ["orphan", "foregroundDeletion"].iter().all(|name| all.iter().any(|it| it == name)) {
        let message = "finalizer orphan and foregroundDeletion cannot be both set";
        faults.push(FieldError::invalid(path, message));
    }
}

fn unknown(info: &KindInfo, object: &Object, faults: &mut Causes) {
    for name in object.metadata.other.keys() {
        let path = field::child("metadata", name);
        faults.push(FieldError::unknown(path, name, metadata::FIELDS));
    }
    let is_typed = info.custom.as_ref().is_none_or(|custom| custom.is_derived);
    if !info.status && is_typed && object.body.contains_key("status") {
        faults.push(FieldError::unknown("status", "status", &[]));
    }
}

fn name_and_namespace(info: &KindInfo, object: &Object, faults: &mut Causes) {
    if object.metadata.name.is_empty() {
        let message = "name or generateName is required";
        faults.push(FieldError::required("metadata.name", message));
    } else if let Err(error) = (info.name_rule)(&object.metadata.name) {
        faults.push(FieldError::invalid("metadata.name", error.to_string()));
    }
    let path = "metadata.namespace";
    match (&object.metadata.namespace, info.namespaced) {
        (Some(namespace), true) => {
            if let Err(error) = name::check_dns_label(namespace) {
                faults.push(FieldError::invalid(path, error.to_string()));
            }
        }
        (None, true) => {
            let message = format!("must be set: objects of kind {} live in namespaces", info.kind);
            faults.push(FieldError::required(path, message));
        }
        (Some(_), false) => {
            let message =
                format!("must not be set: objects of kind {} are cluster-scoped", info.kind);
            faults.push(FieldError::invalid(path, message));
        }
        (None, false) => {}
    }
}

fn labels(object: &Object, faults: &mut Causes) {
    for (key, value) in &object.metadata.labels {
        let path = "metadata.labels";
        if let Err(error) = name::check_label_key(key) {
            faults.push(FieldError::invalid(path, format!("{error} (the key of a label)")));
        }
        if let Err(error) = name::check_label_value(value) {
            faults.push(FieldError::invalid(path, format!("{error} (the value of label {key:?})")));
        }
    }
}

fn annotations(object: &Object, faults: &mut Causes) {
    let mut bytes = 0;
    for (key, value) in &object.metadata.annotations {
        bytes += key.len() + value.len();
        if let Err(error) = name::check_label_key(&key.to_lowercase()) {
            let path = "metadata.annotations";
            faults.push(FieldError::invalid(path, format!("annotation key {error}")));
        }
    }
    if bytes > MAX_ANNOTATION_BYTES {
        let message = format!("must be at most {MAX_ANNOTATION_BYTES} bytes together, are {bytes}");
        faults.push(FieldError::new("metadata.annotations", FieldReason::TooLong, message));
    }
}

fn owners(object: &Object, faults: &mut Causes) {
    let path = "metadata.ownerReferences";
    for owner in &object.metadata.owner_references {
        let version = split_api_version(&owner.api_version).1;
        for (name, value) in [
            ("apiVersion", if version.contains('/') { "" } else { version }),
            ("kind", &owner.kind),
            ("name", &owner.name),
            ("uid", owner.uid.as_str()),
        ] {
            if value.is_empty() {
                let message = format!("must not be empty, in the reference to {:?}", owner.name);
                faults.push(FieldError::invalid(field::child(path, name), message));
            }
        }
        if owner.api_version == "v1" && owner.kind == "Event" {
            faults.push(FieldError::invalid(path, "an Event is disallowed from being an owner"));
        }
    }
    if object.metadata.owner_references.iter().filter(|owner| owner.controller).count() > 1 {
        let message = "at most one owner may be the controller";
        faults.push(FieldError::invalid(path, message));
    }
}
