//! Validates objects against structural schemas. CEL rules are evaluated in [`super::rules`].
//!
//! Errors have Kubernetes' wording, and those of one value also its order.

mod collection;
mod combined;
mod embedded;
mod extensions;
mod format;
mod listed;
mod scalar;
mod wording;

pub(super) use format::is_format;

use super::patterns::Patterns;
use super::ratchet::{are_unchanged, is_unchanged};
use super::schema::is_meta;
use super::{CustomKind, Scope, default};
use crate::field::{Causes, excerpt};
use crate::{FieldError, FieldReason, Object};
use extensions::Extensions;
use listed::Enums;
use quorate_types::limits::MAX_OBJECT_BYTES;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::fmt::Display;
use wording::{printed, quoted, type_name};

/// All differences between an object and its schema, except in the values that the former object had.
///
/// # Errors
/// An embedded object cannot be decoded, so nothing is validated.
pub(super) fn object(
    kind: &CustomKind,
    object: &Object,
    old: Option<&Object>,
    scope: Scope,
) -> Result<Vec<FieldError>, FieldError> {
    let schema = &kind.schema;
    let enums = RefCell::default();
    let mut validator = SchemaValidator::new(&kind.compiled.patterns, &enums, "");
    if matches!(scope, Scope::Object) {
        // As in Kubernetes, these two are checked even if they are unchanged.
        for (name, text) in [("apiVersion", &object.api_version), ("kind", &object.kind)] {
            validator.value(&schema["properties"][name], &json!(text), None, name);
        }
    }
    if old.is_some_and(|old| are_unchanged(schema, &object.body, &old.body)) {
        return Ok(validator.faults.into());
    }
    let extensions = Extensions::of_object(kind, object, old)?;
    if kind.has_defaults && !default::fit(schema, &object.body) {
        let message = format!("the schema's defaults would add more than {MAX_OBJECT_BYTES} bytes");
        validator.fault("", FieldReason::TooLong, message);
    }
    match (scope, object.body.get("status")) {
        (Scope::Object, _) => validator.resource(kind, object, old),
        (Scope::Status, Some(status)) => {
            validator.root = "status";
            let old = old.and_then(|old| old.body.get("status"));
            validator.value(&schema["properties"]["status"], status, old, "");
        }
        (Scope::Status, None) => {}
    }
    let mut faults = validator.faults;
    faults.extend(kind.limits.replicas.iter().filter_map(|path| replicas(path, object, old)));
    faults.extend(extensions);
    Ok(faults.into())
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
    validator.value(schema, value, None, "");
    validator.faults.extend(Extensions::of_value(schema, value, path));
    validator.faults.into()
}

/// What a definition requires of objects beyond their published schema.
#[derive(Clone, Debug, Default)]
pub(super) struct Limits {
    /// The schemas of `name` and `generateName`, by these names.
    pub(super) metadata: Value,
    /// The numbers of the scale subresource: `.spec.replicas`.
    pub(super) replicas: Vec<String>,
}

/// Checks that a changed number fits into a `Scale`.
fn replicas(path: &str, object: &Object, old: Option<&Object>) -> Option<FieldError> {
    let pointer = path.replace('.', "/");
    let count = object.pointer(&pointer)?;
    if old.and_then(|old| old.pointer(&pointer)) == Some(count) {
        return None;
    }
    let rule = match count.as_u64().map(i32::try_from) {
        Some(Ok(_)) => return None,
        Some(Err(_)) => "should be less than or equal to 2147483647",
        None => "should be a non-negative integer",
    };
    Some(FieldError::invalid(path, format!("{}: {rule}", printed(count))))
}

/// In the paths of custom objects, the keys of maps follow a dot like any other field.
fn child(path: &str, name: &str) -> String {
    let name = excerpt(name);
    if path.is_empty() { name.into_owned() } else { format!("{path}.{name}") }
}

/// A keyword that limits a length.
fn bound(schema: &Value, keyword: &str) -> Option<usize> {
    schema[keyword].as_u64().and_then(|bound| usize::try_from(bound).ok())
}

/// Collects the errors of one value.
struct SchemaValidator<'k> {
    patterns: &'k Patterns,
    enums: &'k RefCell<Enums>,
    /// The path of that value. The paths in arguments and in messages begin below it.
    root: &'k str,
    faults: Causes,
    /// How many checks were made. Of several alternatives that fail, the one with the most is the closest.
    checks: usize,
}

impl<'k> SchemaValidator<'k> {
    fn new(patterns: &'k Patterns, enums: &'k RefCell<Enums>, root: &'k str) -> Self {
        Self { patterns, enums, root, faults: Causes::default(), checks: 0 }
    }

    /// Checks a whole object.
    fn resource(&mut self, kind: &CustomKind, object: &Object, old: Option<&Object>) {
        let schema = &kind.schema;
        if combined::is_combined(schema) {
            self.combined(schema, &Value::Object(object.body.clone()), "");
        }
        if old.is_none() {
            let metadata = &kind.limits.metadata;
            self.value(&metadata["name"], &json!(object.metadata.name), None, "metadata.name");
            if let Some(prefix) = &object.metadata.generate_name {
                self.value(
                    &metadata["generateName"],
                    &json!(prefix),
                    None,
                    "metadata.generateName",
                );
            }
        }
        for (name, value) in &object.body {
            let old = old.and_then(|old| old.body.get(name));
            self.value(&schema["properties"][name], value, old, name);
        }
        self.required(schema, "", |name| is_meta(name) || object.body.contains_key(name));
    }

    fn value(&mut self, schema: &Value, value: &Value, old: Option<&Value>, path: &str) {
        let is_allowed_null = value.is_null() && schema["nullable"] == true;
        if !schema.is_object() || is_allowed_null || is_unchanged(schema, value, old) {
            return;
        }
        self.checks +=
            4 + ["type", "format"].iter().filter(|it| schema.get(**it).is_some()).count();
        if !has_type(schema, value) {
            let (wanted, found) = mismatch(schema, value);
            self.wrong_type(path, wanted, found);
        }
        self.combined(schema, value, path);
        match value {
            Value::Array(items) => self.list(schema, items, old, path),
            Value::String(text) => self.text(schema, text, path),
            Value::Number(_) => self.number(schema, value, path),
            _ => {}
        }
        self.listed(schema, value, path);
        if let Value::Object(fields) = value {
            self.fields(schema, fields, old, path);
        }
    }

    fn fault(&mut self, path: &str, reason: FieldReason, message: impl Into<String>) {
        let dot = if self.root.is_empty() || path.is_empty() { "" } else { "." };
        self.faults.push(FieldError::new([self.root, dot, path].concat(), reason, message));
    }

    /// Reports a value that breaks a rule, which begins with a verb.
    fn should(&mut self, path: &str, value: impl Display, rule: &str) {
        self.fault(path, FieldReason::Invalid, format!("{value}: {path} in body should {rule}"));
    }

    fn wrong_type(&mut self, path: &str, wanted: &str, found: &str) {
        let found = quoted(&excerpt(found));
        let message = format!("{found}: {path} in body must be of type {wanted}: {found}");
        self.fault(path, FieldReason::SchemaType, message);
    }
}

fn has_type(schema: &Value, value: &Value) -> bool {
    if schema["x-kubernetes-int-or-string"] == true {
        return value.is_string() || value.is_i64() || value.is_u64();
    }
    match schema["type"].as_str() {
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

/// The names of the wanted type and of the one that a value has. For a number, a format takes the place of the type.
fn mismatch<'s>(schema: &'s Value, value: &Value) -> (&'s str, &'static str) {
    match schema["format"].as_str().filter(|name| is_format(name)) {
        Some(format) if value.is_f64() => (format, "float64"),
        Some(format) if value.is_number() => (format, "int64"),
        _ => (schema["type"].as_str().unwrap_or("integer,string"), type_name(value)),
    }
}

#[cfg(test)]
mod tests;
