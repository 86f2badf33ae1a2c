//! Pairs the values of an update with those that they replace. An unchanged value is not validated again, so that a
//! stricter schema blocks no change of other values.
//!
//! As in Kubernetes, fields are paired by name, and items of a list of the type `map` by their keys. Items of other
//! lists have no former value.

use crate::field::items;
use serde_json::{Map, Value};
use std::collections::HashMap;

/// Whether a value equals the former one. The order in lists of the type `map` does not count.
pub(super) fn is_unchanged(schema: &Value, new: &Value, old: Option<&Value>) -> bool {
    match (new, old) {
        (Value::Object(new), Some(Value::Object(old))) => are_unchanged(schema, new, old),
        (Value::Array(new), Some(Value::Array(former))) if is_map(schema) && new != former => {
            if new.len() != former.len() {
                return false;
            }
            let mut former = FormerItems::new(schema, old);
            new.iter().all(|item| is_unchanged(&schema["items"], item, former.take(item)))
        }
        _ => Some(new) == old,
    }
}

/// Like [`is_unchanged`], for the fields of two objects.
pub(super) fn are_unchanged(
    schema: &Value,
    new: &Map<String, Value>,
    old: &Map<String, Value>,
) -> bool {
    new.len() == old.len()
        && new.iter().all(|(name, it)| is_unchanged(field_schema(schema, name), it, old.get(name)))
}

/// The schema of a field or of an entry of a map. It is no object if there is none.
pub(super) fn field_schema<'s>(schema: &'s Value, name: &str) -> &'s Value {
    schema["properties"].get(name).unwrap_or(&schema["additionalProperties"])
}

pub(super) fn is_map(schema: &Value) -> bool {
    schema["x-kubernetes-list-type"] == "map"
}

/// The fields that identify an item in a list of the type `map`.
pub(super) fn keys_of(list: &Value, item: &Value) -> Value {
    let names = items(&list["x-kubernetes-list-map-keys"]).iter().filter_map(Value::as_str);
    names.filter_map(|name| Some((name, item.get(name)?.clone()))).collect()
}

/// The items that a list had before an update.
pub(super) struct FormerItems<'v> {
    schema: &'v Value,
    by_keys: HashMap<Value, &'v Value>,
}

impl<'v> FormerItems<'v> {
    pub(super) fn new(schema: &'v Value, old: Option<&'v Value>) -> Self {
        let former = match old {
            Some(old) if is_map(schema) => items(old),
            _ => &[],
        };
        Self { schema, by_keys: former.iter().map(|it| (keys_of(schema, it), it)).collect() }
    }

    /// The former item with the same keys. Each is handed out once.
    pub(super) fn take(&mut self, item: &Value) -> Option<&'v Value> {
        if self.by_keys.is_empty() {
            return None;
        }
        self.by_keys.remove(&keys_of(self.schema, item))
    }
}
