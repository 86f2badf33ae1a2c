//! Replaces nulls where Kubernetes reads them as empty values, because Go's maps of strings and
//! lists cannot contain null.

use super::Schema;
use serde_json::{Value, json};

/// Replaces null by an empty string in maps of strings, where the existence of the entry matters, and by the
/// zero value of the item type in lists. Helm charts render labels and arguments without a value as null.
pub fn fill_texts(schema: Schema<'_>, value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields.iter_mut().filter(|(_, it)| !it.is_string()) {
                let Some(field) = schema.field(name) else { continue };
                if value.is_null() && !schema.declares(name) && field.is_text() {
                    *value = Value::String(String::new());
                } else {
                    fill_texts(field, value);
                }
            }
        }
        Value::Array(items) => {
            let Some(item) = schema.item() else { return };
            for value in items {
                if value.is_null() {
                    *value = item.empty();
                }
                fill_texts(item, value);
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
