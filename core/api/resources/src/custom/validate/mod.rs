//! Validates objects against structural schemas. CEL rules are evaluated in [`super::rules`].

mod combined;
mod format;
mod list;
mod scalar;

use super::patterns::Patterns;
use crate::{FieldError, FieldReason, Object, field};
use serde_json::Value;

/// All differences between an object and its schema.
pub(super) fn object(schema: &Value, object: &Object, patterns: &Patterns) -> Vec<FieldError> {
    let mut validator = SchemaValidator { patterns, faults: Vec::new() };
    for (name, schema) in properties(schema).filter(|(name, _)| !is_common(name)) {
        if let Some(value) = object.body.get(name) {
            validator.value(schema, value, name);
        }
    }
    validator.required(schema, "", |name| is_common(name) || object.body.contains_key(name));
    if combined::is_combined(schema) {
        validator.combined(schema, &Value::Object(object.body.clone()), "");
    }
    validator.faults
}

/// Whether the field is checked elsewhere, for all kinds.
fn is_common(name: &str) -> bool {
    matches!(name, "apiVersion" | "kind" | "metadata")
}

fn properties(schema: &Value) -> impl Iterator<Item = (&String, &Value)> {
    schema.get("properties").and_then(Value::as_object).into_iter().flatten()
}

fn says(schema: &Value, name: &str) -> bool {
    schema.get(name) == Some(&Value::Bool(true))
}

/// Collects the errors of one object.
struct SchemaValidator<'k> {
    patterns: &'k Patterns,
    faults: Vec<FieldError>,
}

impl SchemaValidator<'_> {
    fn fault(&mut self, path: &str, reason: FieldReason, message: impl Into<String>) {
        self.faults.push(FieldError::new(path, reason, message));
    }

    fn invalid(&mut self, path: &str, message: impl Into<String>) {
        self.fault(path, FieldReason::Invalid, message);
    }

    fn value(&mut self, schema: &Value, value: &Value, path: &str) {
        if value.is_null() && says(schema, "nullable") {
            return;
        }
        if !has_type(schema, value) {
            let wanted = schema.get("type").and_then(Value::as_str).unwrap_or("integer or string");
            let message = format!("must be of type {wanted}, is {value}");
            return self.fault(path, FieldReason::Type, message);
        }
        self.listed(schema, value, path);
        match value {
            Value::Object(fields) => {
                self.required(schema, path, |name| fields.contains_key(name));
                let names = ["minProperties", "maxProperties"];
                self.count(schema, fields.len(), names, "fields", path);
                let entry = schema.get("additionalProperties").filter(|it| it.is_object());
                for (name, value) in fields {
                    let own = schema.get("properties").and_then(|all| all.get(name));
                    if let Some(schema) = own.or(entry) {
                        self.value(schema, value, &field::child(path, name));
                    }
                }
            }
            Value::Array(items) => self.list(schema, items, path),
            Value::String(text) => self.text(schema, text, path),
            Value::Number(_) => self.number(schema, value, path),
            Value::Null | Value::Bool(_) => {}
        }
        self.combined(schema, value, path);
    }

    fn required(&mut self, schema: &Value, path: &str, has: impl Fn(&str) -> bool) {
        let names = schema.get("required").and_then(Value::as_array).into_iter().flatten();
        for name in names.filter_map(Value::as_str).filter(|name| !has(name)) {
            self.fault(&field::child(path, name), FieldReason::Required, "must be set");
        }
    }

    /// Checks that the value is one of those in `enum`.
    fn listed(&mut self, schema: &Value, value: &Value, path: &str) {
        if let Some(values) = schema.get("enum").and_then(Value::as_array)
            && !values.contains(value)
        {
            let names: Vec<String> = values.iter().map(ToString::to_string).collect();
            let message = format!("{value}: supported values: {}", names.join(", "));
            self.fault(path, FieldReason::NotSupported, message);
        }
    }

    /// Checks a number of entries against its bounds.
    fn count(
        &mut self,
        schema: &Value,
        count: usize,
        [least, most]: [&str; 2],
        what: &str,
        path: &str,
    ) {
        let bound = |name: &str| {
            schema.get(name).and_then(Value::as_u64).and_then(|it| usize::try_from(it).ok())
        };
        if let Some(least) = bound(least).filter(|least| count < *least) {
            self.invalid(path, format!("must have at least {least} {what}"));
        }
        if let Some(most) = bound(most).filter(|most| count > *most) {
            let message = format!("must have at most {most} {what}, has {count}");
            self.fault(path, FieldReason::TooLong, message);
        }
    }
}

fn has_type(schema: &Value, value: &Value) -> bool {
    if says(schema, "x-kubernetes-int-or-string") {
        return value.is_string() || value.is_i64() || value.is_u64();
    }
    match schema.get("type").and_then(Value::as_str) {
        Some("object") => value.is_object(),
        Some("array") => value.is_array(),
        Some("string") => value.is_string(),
        Some("boolean") => value.is_boolean(),
        Some("integer") => value.is_i64() || value.is_u64(),
        Some("number") => value.is_number(),
        _ => true,
    }
}

#[cfg(test)]
mod tests;
