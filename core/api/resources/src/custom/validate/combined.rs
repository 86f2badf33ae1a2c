//! The keywords `allOf`, `anyOf`, `oneOf` and `not`.

use super::SchemaValidator;
use serde_json::Value;

/// Whether a schema has such keywords.
pub(super) fn is_combined(schema: &Value) -> bool {
    ["allOf", "anyOf", "oneOf", "not"].iter().any(|name| schema.get(name).is_some())
}

impl SchemaValidator<'_> {
    pub(super) fn combined(&mut self, schema: &Value, value: &Value, path: &str) {
        let parts = |name: &str| schema.get(name).and_then(Value::as_array);
        for part in parts("allOf").into_iter().flatten() {
            self.value(part, value, path);
        }
        let fitting =
            |parts: &Vec<Value>| parts.iter().filter(|part| self.fits(part, value)).count();
        let (any, one) = (parts("anyOf").map(fitting), parts("oneOf").map(fitting));
        let not = schema.get("not").is_some_and(|part| self.fits(part, value));
        if any == Some(0) {
            self.invalid(path, "must match at least one schema of anyOf");
        }
        if let Some(count) = one.filter(|count| *count != 1) {
            self.invalid(path, format!("must match exactly one schema of oneOf, matches {count}"));
        }
        if not {
            self.invalid(path, "must not match the schema of not");
        }
    }

    fn fits(&self, schema: &Value, value: &Value) -> bool {
        let mut validator = SchemaValidator { patterns: self.patterns, faults: Vec::new() };
        validator.value(schema, value, "");
        validator.faults.is_empty()
    }
}
