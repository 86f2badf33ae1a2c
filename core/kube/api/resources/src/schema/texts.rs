//! Replaces nulls where Kubernetes reads them as empty values, because Go's maps of strings and
//! lists cannot contain null.

use super::Schema;
use serde_json::{Value, json};

/// Replaces null by an empty string in maps of strings, where the existence of the entry matters, and by the
/// zero value of the item type in lists. Helm charts render labels and arguments without a value as null.
pub fn fill_texts(schema: Schema<'_>, value: &mut Value) {
    fill(schema, value, has_null);
}

fn has_null(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.values().any(has_null),
        Value::Array(items) => items.iter().any(has_null),
        other => other.is_null(),
    }
}

/// Looking for nulls is much cheaper than following the schema, as long as it is not repeated at each level.
fn fill(schema: Schema<'_>, value: &mut Value, may_have_null: fn(&Value) -> bool) {
    let below = |schema, value: &mut Value| fill(schema, value, |it| !it.is_string());
    match value {
        Value::Object(fields) => {
            for (name, value) in fields.iter_mut().filter(|(_, it)| may_have_null(it)) {
                let Some(field) = schema.field(name) else { continue };
                if value.is_null() && !schema.declares(name) && field.is_text() {
                    *value = Value::String(String::new());
                } else {
                    below(field, value);
                }
            }
        }
        Value::Array(items) => {
            let Some(item) = schema.item() else { return };
            for value in items {
                if value.is_null() {
                    *value = item.empty();
                }
                below(item, value);
            }
        }
        _ => {}
    }
}

impl Schema<'_> {
    /// The zero value of the type in Go; null if the type is not known.
    fn empty(self) -> Value {
        match self.type_name() {
            Some("string") => json!(""),
            Some("integer" | "number") => json!(0),
            Some("boolean") => json!(false),
            Some("array") => json!([]),
            Some("object") => json!({}),
            _ => Value::Null,
        }
    }
}
