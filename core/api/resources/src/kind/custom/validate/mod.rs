//! Validates objects against structural schemas. CEL rules are evaluated in [`super::rules`].

mod combined;
mod embedded;
mod format;
mod list;
mod listed;
mod scalar;

pub(super) use format::is_format;

use super::patterns::Patterns;
use super::schema::is_meta;
use super::{CustomKind, default};
use crate::field::{Causes, excerpt};
use crate::kind::validate::ratchet;
use crate::{FieldError, FieldReason, Object};
use listed::Enums;
use quorate_types::limits::MAX_OBJECT_BYTES;
use serde_json::{Value, json};
use std::cell::RefCell;

/// All differences between an object and its schema. For the kinds of definitions, those that the
/// former object had already are left out, so that a stricter schema does not block other changes.
pub(super) fn object(kind: &CustomKind, object: &Object, old: Option<&Object>) -> Vec<FieldError> {
    let mut faults = all(kind, object);
    if let Some(old) = old.filter(|_| kind.is_defined && !faults.is_empty()) {
        ratchet(&mut faults, &all(kind, old));
    }
    faults
}

fn all(kind: &CustomKind, object: &Object) -> Vec<FieldError> {
    let schema = &kind.schema;
    let enums = RefCell::default();
    let mut validator = SchemaValidator::new(&kind.compiled.patterns, &enums, "");
    if kind.has_defaults && !default::fit(schema, &object.body) {
        let message = format!("the schema's defaults would add more than {MAX_OBJECT_BYTES} bytes");
        validator.fault("", FieldReason::TooLong, message);
    }
    if let Some(name) = kind.limits.name.as_ref() {
        validator.value(name, &json!(object.metadata.name), "metadata.name");
    }
    for path in &kind.limits.replicas {
        let fits = |count: &Value| {
            count.as_i64().is_some_and(|it| (0..=i64::from(i32::MAX)).contains(&it))
        };
        if object.pointer(&path.replace('.', "/")).is_some_and(|count| !fits(count)) {
            validator.invalid(path, "should be a non-negative integer of 32 bits");
        }
    }
    for (name, schema) in properties(schema).filter(|(name, _)| !is_meta(name)) {
        if let Some(value) = object.body.get(name) {
            validator.value(schema, value, name);
        }
    }
    validator.required(schema, "", |name| is_meta(name) || object.body.contains_key(name));
    if combined::is_combined(schema) {
        validator.combined(schema, &Value::Object(object.body.clone()), "");
    }
    validator.faults.into()
}

/// All differences between a value at a path and its schema.
pub(super) fn value(
    schema: &Value,
    value: &Value,
    path: &str,
    patterns: &Patterns,
) -> Vec<FieldError> {
    let enums = RefCell::default();
    let mut validator = SchemaValidator::new(patterns, &enums, path);
    validator.value(schema, value, path);
    validator.faults.into()
}

/// What a definition requires of objects beyond their published schema.
#[derive(Clone, Debug, Default)]
pub(super) struct Limits {
    /// The schema of `metadata.name`.
    pub(super) name: Option<Value>,
    /// The numbers of the scale subresource: `.spec.replicas`.
    pub(super) replicas: Vec<String>,
}

/// In the paths of custom objects, the keys of maps follow a dot like any other field.
fn child(path: &str, name: &str) -> String {
    let name = excerpt(name);
    if path.is_empty() { name.into_owned() } else { format!("{path}.{name}") }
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
    enums: &'k RefCell<Enums>,
    /// The path for errors that name no field.
    root: &'k str,
    faults: Causes,
    /// How many checks were made. Of several alternatives that fail, the one with the most is the closest.
    checks: usize,
}

impl<'k> SchemaValidator<'k> {
    fn new(patterns: &'k Patterns, enums: &'k RefCell<Enums>, root: &'k str) -> Self {
        Self { patterns, enums, root, faults: Causes::default(), checks: 0 }
    }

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
        self.checks +=
            4 + ["type", "format"].iter().filter(|it| schema.get(**it).is_some()).count();
        if !has_type(schema, value) {
            let wanted = schema.get("type").and_then(Value::as_str).unwrap_or("integer or string");
            let message = format!("{path} in body must be of type {wanted}, is {value}");
            return self.fault(path, FieldReason::Type, message);
        }
        self.listed(schema, value, path);
        match value {
            Value::Object(fields) => {
                self.required(schema, path, |name| fields.contains_key(name));
                if says(schema, "x-kubernetes-embedded-resource") {
                    self.embedded(value, path);
                }
                let names = ["minProperties", "maxProperties"];
                self.count(schema, fields.len(), names, "fields", path);
                let entry = schema.get("additionalProperties").filter(|it| it.is_object());
                for (name, value) in fields {
                    let own = schema.get("properties").and_then(|all| all.get(name));
                    if let Some(schema) = own.or(entry) {
                        self.value(schema, value, &child(path, name));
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
            self.fault(&child(path, name), FieldReason::Required, "must be set");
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
        Some("integer") => value.as_f64().is_some_and(|number| number.fract() == 0.0),
        Some("number") => value.is_number(),
        Some("" | "null") | None => true,
        Some(_) => false,
    }
}

#[cfg(test)]
mod tests;
