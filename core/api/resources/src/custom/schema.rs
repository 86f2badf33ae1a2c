//! Checks the schemas in CustomResourceDefinitions.

use super::patterns;
use crate::{FieldError, Object, field};
use serde_json::Value;

/// The invalid regular expressions and rules in a definition's schemas.
#[must_use]
pub fn schema_faults(definition: &Object) -> Vec<FieldError> {
    let versions = definition.pointer("/spec/versions").and_then(Value::as_array);
    let mut faults = Vec::new();
    for (index, version) in versions.into_iter().flatten().enumerate() {
        let Some(schema) = version.pointer("/schema/openAPIV3Schema") else { continue };
        let path = format!("spec.versions[{index}].schema.openAPIV3Schema");
        malformed_patterns(schema, &path, &mut faults);
        #[cfg(feature = "rules")]
        faults.extend(super::rules::malformed(schema, &path));
    }
    faults
}

fn malformed_patterns(schema: &Value, path: &str, faults: &mut Vec<FieldError>) {
    match schema {
        Value::Object(fields) => {
            let pattern = fields.get("pattern").and_then(Value::as_str);
            if let Some(Err(error)) = pattern.map(patterns::compile) {
                let message = format!("must be a regular expression: {error}");
                faults.push(FieldError::invalid(field::child(path, "pattern"), message));
            }
            for (name, value) in fields {
                malformed_patterns(value, &field::child(path, name), faults);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                malformed_patterns(item, &field::item(path, index), faults);
            }
        }
        _ => {}
    }
}
