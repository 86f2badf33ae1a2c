//! The keywords `allOf`, `anyOf`, `oneOf` and `not`.
//!
//! As in Kubernetes, their own errors name no field, and come with those of the closest alternative.

use super::SchemaValidator;
use crate::FieldReason;
use crate::field::items;
use serde_json::Value;

/// Whether a schema has such keywords.
pub(super) fn is_combined(schema: &Value) -> bool {
    ["allOf", "anyOf", "oneOf", "not"].iter().any(|name| schema.get(name).is_some())
}

impl SchemaValidator<'_> {
    pub(super) fn combined(&mut self, schema: &Value, value: &Value, path: &str) {
        for keyword in ["anyOf", "oneOf"] {
            self.alternatives(keyword, items(&schema[keyword]), value, path);
        }
        self.all_of(items(&schema["allOf"]), value, path);
        if schema.get("not").is_some_and(|part| self.attempt(part, value, path).faults.is_empty()) {
            self.refuse(path, "must not validate the schema (not)");
        }
    }

    fn alternatives(&mut self, keyword: &str, parts: &[Value], value: &Value, path: &str) {
        const ONE: &str = "must validate one and only one schema (oneOf). Found";
        if parts.is_empty() {
            return;
        }
        let tried = parts.iter().map(|part| self.attempt(part, value, path));
        let (fitting, others): (Vec<_>, Vec<_>) = tried.partition(|it| it.faults.is_empty());
        match (keyword, fitting.len()) {
            ("anyOf", 0) => self.refuse(path, "must validate at least one schema (anyOf)"),
            ("oneOf", 0) => self.refuse(path, &format!("{ONE} none valid")),
            ("oneOf", count @ 2..) => {
                self.refuse(path, &format!("{ONE} {count} valid alternatives"));
            }
            _ => {}
        }
        let closest = others.into_iter().rev().max_by_key(|attempt| attempt.checks);
        if let Some(chosen) = fitting.into_iter().next().or(closest) {
            self.faults.extend(chosen.faults);
            self.checks += chosen.checks;
        }
    }

    fn all_of(&mut self, parts: &[Value], value: &Value, path: &str) {
        let mut failed = 0;
        for part in parts {
            let known = self.faults.len();
            self.value(part, value, None, path);
            failed += usize::from(self.faults.len() > known);
        }
        if failed > 0 {
            let remark = if failed == parts.len() { ". None validated" } else { "" };
            self.refuse(path, &format!("must validate all the schemas (allOf){remark}"));
        }
    }

    fn attempt(&self, schema: &Value, value: &Value, path: &str) -> Self {
        let mut validator = Self::new(self.patterns, self.enums, self.root);
        validator.value(schema, value, None, path);
        validator
    }

    fn refuse(&mut self, path: &str, rule: &str) {
        self.fault("", FieldReason::Invalid, format!("\"\": {path:?} {rule}"));
    }
}
