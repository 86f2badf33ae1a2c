//! The keywords `allOf`, `anyOf`, `oneOf` and `not`.
//!
//! As in Kubernetes, their own errors name no field, and come with those of the closest alternative.

use super::SchemaValidator;
use crate::FieldError;
use serde_json::Value;

/// Whether a schema has such keywords.
pub(super) fn is_combined(schema: &Value) -> bool {
    ["allOf", "anyOf", "oneOf", "not"].iter().any(|name| schema.get(name).is_some())
}

impl SchemaValidator<'_> {
    pub(super) fn combined(&mut self, schema: &Value, value: &Value, path: &str) {
        let parts =
            |name: &str| schema.get(name).and_then(Value::as_array).filter(|it| !it.is_empty());
        for part in parts("allOf").into_iter().flatten() {
            self.value(part, value, path);
        }
        for (keyword, rule) in [("anyOf", "at least one"), ("oneOf", "one and only one")] {
            let Some(parts) = parts(keyword) else { continue };
            let tried = parts.iter().map(|part| self.attempt(part, value, path));
            let (fitting, others): (Vec<_>, Vec<_>) = tried.partition(|it| it.faults.is_empty());
            if fitting.is_empty() || keyword == "oneOf" && fitting.len() > 1 {
                self.refuse(path, &format!("must validate {rule} schema ({keyword})"));
            }
            let closest = others.into_iter().rev().max_by_key(|attempt| attempt.checks);
            if let Some(chosen) = fitting.into_iter().next().or(closest) {
                self.faults.extend(chosen.faults);
                self.checks += chosen.checks;
            }
        }
        if schema.get("not").is_some_and(|part| self.attempt(part, value, path).faults.is_empty()) {
            self.refuse(path, "must not validate the schema (not)");
        }
    }

    fn attempt(&self, schema: &Value, value: &Value, path: &str) -> Self {
        let mut validator = Self::new(self.patterns, self.enums, self.root);
        validator.value(schema, value, path);
        validator
    }

    fn refuse(&mut self, path: &str, rule: &str) {
        self.faults.push(FieldError::invalid(self.root, format!("{path:?} {rule}")));
    }
}
