//! Removes unknown fields, and those without a value.

use super::Schema;
use crate::field;
use serde_json::Value;

/// Removes every field that is null, at any depth. Items of lists stay.
pub fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// Removes every field that is not in the schema, and returns their paths in order.
pub fn prune(schema: Schema<'_>, value: &mut Value) -> Vec<String> {
    let mut unknown = Vec::new();
    walk(schema, value, "", &mut unknown);
    unknown
}

fn walk(schema: Schema<'_>, value: &mut Value, path: &str, unknown: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            let open = schema.is_open();
            fields.retain(|name, value| {
                let path = field::child(path, name);
                match schema.field(name) {
                    Some(schema) => walk(schema, value, &path, unknown),
                    None if open => {}
                    None => {
                        unknown.push(path);
                        return false;
                    }
                }
                true
            });
        }
        Value::Array(items) => {
            let Some(schema) = schema.item() else { return };
            for (index, item) in items.iter_mut().enumerate() {
                walk(schema, item, &field::item(path, index), unknown);
            }
        }
        _ => {}
    }
}
