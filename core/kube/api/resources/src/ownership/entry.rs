//! The entries of `metadata.managedFields`.

use super::FieldSet;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The fields of one manager, as they are stored in an object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ManagedFields {
    /// The manager.
    pub manager: String,
    /// `Apply`, or `Update` for every other write.
    pub operation: String,
    /// The API version of the fields.
    pub api_version: String,
    /// When the fields last changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// The format of the fields; always `FieldsV1`.
    pub fields_type: String,
    /// The fields.
    #[serde(rename = "fieldsV1", skip_serializing_if = "Value::is_null")]
    pub fields: Value,
    /// The subresource through which they were set; empty for the object itself.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subresource: String,
}

/// The manager that writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manager {
    /// Its name.
    pub name: String,
    /// The API version that it uses.
    pub api_version: String,
    /// The subresource that it writes; empty for the object itself.
    pub subresource: String,
    /// The time of the write, in the format of RFC 3339.
    pub now: String,
}

/// The format of all entries.
const FORM: &str = "FieldsV1";

impl ManagedFields {
    /// The set of fields.
    #[must_use]
    pub fn set(&self) -> FieldSet {
        FieldSet::from_json(&self.fields)
    }

    /// A copy that owns no fields.
    pub(crate) fn without_fields(&self) -> Self {
        Self {
            manager: self.manager.clone(),
            operation: self.operation.clone(),
            api_version: self.api_version.clone(),
            time: self.time.clone(),
            fields_type: self.fields_type.clone(),
            subresource: self.subresource.clone(),
            fields: if self.fields.is_null() { Value::Null } else { serde_json::json!({}) },
        }
    }

    pub(super) fn is_of(&self, manager: &Manager, operation: &str) -> bool {
        self.manager == manager.name
            && self.operation == operation
            && self.subresource == manager.subresource
    }
}

/// Stores the fields of a manager. The time changes only if the fields do, and `is_timed`.
pub(super) fn store(
    entries: &mut Vec<ManagedFields>,
    manager: &Manager,
    operation: &str,
    set: FieldSet,
    is_timed: bool,
) {
    let place = entries.iter().position(|entry| entry.is_of(manager, operation));
    if set.is_empty() {
        place.map(|at| entries.remove(at));
        return;
    }
    if !place.is_some_and(|at| entries[at].time.is_some() && set.equals(&entries[at].fields)) {
        replace(entries, manager, operation, set.into_json(), is_timed);
    }
}

/// Like [`store`], for fields in addition to those that the manager has.
pub(super) fn extend(
    entries: &mut Vec<ManagedFields>,
    manager: &Manager,
    operation: &str,
    set: FieldSet,
    is_timed: bool,
) {
    match entries.iter_mut().find(|entry| entry.is_of(manager, operation)) {
        Some(ManagedFields { fields: Value::Object(own), time, .. }) if !own.is_empty() => {
            if set.add_to(own) || time.is_none() {
                let fields = std::mem::take(own).into();
                replace(entries, manager, operation, fields, is_timed);
            }
        }
        _ => store(entries, manager, operation, set, is_timed),
    }
}

fn replace(
    entries: &mut Vec<ManagedFields>,
    manager: &Manager,
    operation: &str,
    fields: Value,
    is_timed: bool,
) {
    let entry = match entries.iter().position(|entry| entry.is_of(manager, operation)) {
        Some(at) => &mut entries[at],
        None => {
            entries.push(ManagedFields::default());
            let last = entries.len() - 1;
            &mut entries[last]
        }
    };
    *entry = ManagedFields {
        manager: manager.name.clone(),
        operation: operation.to_owned(),
        api_version: manager.api_version.clone(),
        time: if is_timed { Some(manager.now.clone()) } else { entry.time.take() },
        fields_type: FORM.to_owned(),
        fields,
        subresource: manager.subresource.clone(),
    };
    entries.sort_by(|one, other| order(one).cmp(&order(other)));
}

/// The order of entries in Kubernetes.
fn order(entry: &ManagedFields) -> impl Ord + '_ {
    (&entry.operation, &entry.time, &entry.manager, &entry.api_version, &entry.subresource)
}

/// Removes fields from all managers that the filter does not exclude.
pub(super) fn take(
    entries: &mut Vec<ManagedFields>,
    fields: &FieldSet,
    spared: impl Fn(&ManagedFields) -> bool,
) {
    if fields.is_empty() {
        return;
    }
    entries.retain_mut(|entry| {
        if spared(entry) {
            return true;
        }
        if !fields.may_be_in(&entry.fields) {
            return entry.fields.as_object().is_some_and(|fields| !fields.is_empty());
        }
        let mut left = entry.set();
        let (has_lost, remains) = (left.exclude(fields), !left.is_empty());
        if has_lost {
            entry.fields = left.into_json();
        }
        remains
    });
}
