//! Lists: their length, their items, and whether items are unique where they must be.

use super::SchemaValidator;
use crate::{FieldReason, field};
use serde_json::Value;
use std::collections::BTreeSet;

impl SchemaValidator<'_> {
    pub(super) fn list(&mut self, schema: &Value, items: &[Value], path: &str) {
        self.count(schema, items.len(), ["minItems", "maxItems"], "items", path);
        if let Some(schema) = schema.get("items") {
            for (index, item) in items.iter().enumerate() {
                self.value(schema, item, &field::item(path, index));
            }
        }
        match schema.get("x-kubernetes-list-type").and_then(Value::as_str) {
            Some("set") => self.distinct(items.iter().map(ToString::to_string), path),
            Some("map") => {
                let keys = schema.get("x-kubernetes-list-map-keys").and_then(Value::as_array);
                let keys: Vec<&str> =
                    keys.into_iter().flatten().filter_map(Value::as_str).collect();
                let identity = |item: &Value| {
                    let values = keys.iter().map(|key| item.get(key).cloned().unwrap_or_default());
                    Value::Array(values.collect()).to_string()
                };
                self.distinct(items.iter().map(identity), path);
            }
            _ => {}
        }
    }

    fn distinct(&mut self, identities: impl Iterator<Item = String>, path: &str) {
        let mut known = BTreeSet::new();
        for (index, identity) in identities.enumerate() {
            if !known.insert(identity) {
                let message = "occurs more than once";
                self.fault(&field::item(path, index), FieldReason::Duplicate, message);
            }
        }
    }
}
