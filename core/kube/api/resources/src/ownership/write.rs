//! Writes other than apply take ownership of the fields that they change.

use super::FieldSet;
use super::compare::compare;
use super::entry::{self, ManagedFields, Manager};
use super::extract::whole;
use crate::schema::Schema;
use serde_json::Value;

const UPDATE: &str = "Update";

/// The manager of all writes in the process that are not applies.
pub(crate) const IN_PROCESS: &str = "quorate-in-process";

/// Gives a manager the fields that have no other.
pub(crate) fn adopt(
    entries: &mut Vec<ManagedFields>,
    object: &Value,
    schema: Option<Schema<'_>>,
    manager: &Manager,
) {
    let mut fields = ownable(whole(&owned_part(object.clone(), manager), schema));
    for other in entries.iter().filter(|entry| !entry.is_of(manager, UPDATE)) {
        fields.exclude(&other.set());
    }
    entry::store(entries, manager, UPDATE, fields, true);
}

/// The managed fields after a write that has changed `old` to `new`. Both must not contain fields without
/// owners (see `owned_part`).
#[must_use]
pub fn write(
    entries: Vec<ManagedFields>,
    old: &Value,
    new: &Value,
    schema: Option<Schema<'_>>,
    manager: &Manager,
) -> Vec<ManagedFields> {
    write_owned(entries, [old.clone(), new.clone()], schema, manager)
}

/// Like [`write()`], for a caller that no longer needs the old and the new object.
#[doc(hidden)]
#[must_use]
pub fn write_owned(
    mut entries: Vec<ManagedFields>,
    objects: [Value; 2],
    schema: Option<Schema<'_>>,
    manager: &Manager,
) -> Vec<ManagedFields> {
    let [old, new] = objects.map(|object| owned_part(object, manager));
    let changes = compare(&old, &new, schema);
    for lost in [&changes.set, &changes.removed] {
        entry::take(&mut entries, lost, |entry| entry.is_of(manager, UPDATE));
    }
    // Kubernetes records no time for scaling.
    let is_timed = manager.subresource != "scale";
    if changes.removed.is_empty() {
        entry::extend(&mut entries, manager, UPDATE, ownable(changes.set), is_timed);
        return entries;
    }
    let own = entries.iter().find(|entry| entry.is_of(manager, UPDATE));
    let mut after = own.map(ManagedFields::set).unwrap_or_default();
    after.include(changes.set);
    after.exclude(&changes.removed);
    entry::store(&mut entries, manager, UPDATE, ownable(after), is_timed);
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
pub(super) fn owned_part(mut object: Value, manager: &Manager) -> Value {
    let is_of_status = matches!(manager.subresource.as_str(), "status" | "approval");
    if let Value::Object(fields) = &mut object {
        fields.retain(|name, value| match (name.as_str(), value) {
            ("apiVersion" | "kind", _) => false,
            ("metadata", Value::Object(metadata)) => {
                metadata.retain(|name, _| !SYSTEM.contains(&name.as_str()));
                !metadata.is_empty()
            }
            ("metadata", _) => true,
            (name, _) => (name == "status") == is_of_status,
        });
    }
    object
}
