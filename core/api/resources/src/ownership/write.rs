//! Writes other than apply take ownership of the fields that they change.

use super::FieldSet;
use super::compare::compare;
use super::entry::{self, ManagedFields, Manager};
use crate::schema::Schema;
use serde_json::{Map, Value};

const UPDATE: &str = "Update";

/// The managed fields after a write that has changed `old` to `new`. Both must not contain fields without
/// owners (see `owned_part`).
#[must_use]
pub fn write(
    mut entries: Vec<ManagedFields>,
    old: &Value,
    new: &Value,
    schema: Option<Schema<'_>>,
    manager: &Manager,
) -> Vec<ManagedFields> {
    let changes = compare(&owned_part(old, manager), &owned_part(new, manager), schema);
    let own = entries.iter().find(|entry| entry.is_of(manager, UPDATE));
    let before = own.map(ManagedFields::set).unwrap_or_default();
    let after = ownable(before.union(&changes.set).difference(&changes.removed));
    let lost = changes.set.union(&changes.removed);
    entry::take(&mut entries, &lost, |entry| entry.is_of(manager, UPDATE));
    // Kubernetes records no time for scaling.
    entry::store(&mut entries, manager, UPDATE, &after, manager.subresource != "scale");
    entries
}

/// A set without the object itself and its metadata as a whole, which have no owner.
pub(super) fn ownable(mut set: FieldSet) -> FieldSet {
    set.here = false;
    if let Some(metadata) = set.below.remove("f:metadata") {
        set.add("f:metadata".to_owned(), FieldSet { here: false, ..metadata });
    }
    set
}

/// Metadata fields that the system sets.
const SYSTEM: &[&str] = &[
    "name",
    "namespace",
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
    "selfLink",
];

/// An object without the fields that have no owner: its name, fields that the system sets, and the status,
/// unless the write concerns it.
pub(super) fn owned_part(object: &Value, manager: &Manager) -> Value {
    let Some(fields) = object.as_object() else { return object.clone() };
    let is_of_status = matches!(manager.subresource.as_str(), "status" | "approval");
    let owned = |(name, value): (&String, &Value)| {
        let value = match (name.as_str(), value) {
            ("apiVersion" | "kind", _) => None,
            ("metadata", Value::Object(metadata)) => {
                let own = metadata.iter().filter(|(name, _)| !SYSTEM.contains(&name.as_str()));
                let own: Map<_, _> = own.map(|(name, it)| (name.clone(), it.clone())).collect();
                (!own.is_empty()).then(|| own.into())
            }
            ("metadata", _) => Some(value.clone()),
            (name, _) => ((name == "status") == is_of_status).then(|| value.clone()),
        };
        Some((name.clone(), value?))
    };
    Value::Object(fields.iter().filter_map(owned).collect())
}
