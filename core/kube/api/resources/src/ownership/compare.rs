//! Compares two values by field.

use super::FieldSet;
use super::extract::{child, element, granular, list_type, whole};
use crate::schema::{ListType, Schema};
use serde_json::Value;
use std::collections::BTreeMap;

/// The differences between two values.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// Fields that were added or changed.
    pub(super) set: FieldSet,
    /// Fields that were removed.
    pub(super) removed: FieldSet,
}

impl Changes {
    fn add(&mut self, element: &str, below: Self) {
        self.set.add(element.to_owned(), below.set);
        self.removed.add(element.to_owned(), below.removed);
    }
}

/// Compares two values. The schema determines how list items are identified.
pub(super) fn compare(old: &Value, new: &Value, schema: Option<Schema<'_>>) -> Changes {
    match (old, new) {
        _ if old == new => Changes::default(),
        // The field was there before, so only what is in it counts as added or removed.
        (Value::Null, _) => Changes { set: contents(new, schema), removed: FieldSet::default() },
        (_, Value::Null) => match contents(old, schema) {
            removed if removed.here => replaced(),
            removed => Changes { set: FieldSet::default(), removed },
        },
        (Value::Object(before), Value::Object(after)) if granular(schema) => {
            let mut changes = Changes::default();
            let gone = before.keys().filter(|name| !after.contains_key(*name));
            for name in after.keys().chain(gone) {
                let below = pair(before.get(name), after.get(name), child(schema, name));
                if !below.set.is_empty() || !below.removed.is_empty() {
                    changes.add(&["f:", name].concat(), below);
                }
            }
            changes
        }
        (Value::Array(before), Value::Array(after)) => match list_type(schema) {
            ListType::Atomic => replaced(),
            list => lists(list, before, after, schema.and_then(Schema::item)),
        },
        _ => replaced(),
    }
}

fn contents(value: &Value, schema: Option<Schema<'_>>) -> FieldSet {
    let set = whole(value, schema);
    FieldSet { here: set.below.is_empty(), ..set }
}

fn replaced() -> Changes {
    Changes { set: FieldSet::leaf(), removed: FieldSet::default() }
}

fn pair(old: Option<&Value>, new: Option<&Value>, schema: Option<Schema<'_>>) -> Changes {
    match (old, new) {
        (Some(old), Some(new)) => compare(old, new, schema),
        (None, Some(new)) => Changes { set: whole(new, schema), removed: FieldSet::default() },
        (Some(old), None) => Changes { set: FieldSet::default(), removed: whole(old, schema) },
        (None, None) => Changes::default(),
    }
}

fn lists<'v>(
    list: &ListType,
    old: &'v [Value],
    new: &'v [Value],
    item: Option<Schema<'_>>,
) -> Changes {
    let named = |value: &'v Value| (element(list, item, value), value);
    let before: BTreeMap<String, &Value> = old.iter().map(named).collect();
    let after: BTreeMap<String, &Value> = new.iter().map(named).collect();
    let mut changes = Changes::default();
    let gone = before.keys().filter(|name| !after.contains_key(*name));
    for name in after.keys().chain(gone) {
        let (old, new) = (before.get(name).copied(), after.get(name).copied());
        let mut below = match list {
            ListType::Map(_) => pair(old, new, item),
            _ => Changes::default(),
        };
        below.set.here |= old.is_none();
        below.removed.here |= new.is_none();
        changes.add(name, below);
    }
    changes
}
