//! Texts and numbers.

use super::{SchemaValidator, format, says};
use crate::FieldReason;
use serde_json::Value;

impl SchemaValidator<'_> {
    pub(super) fn text(&mut self, schema: &Value, text: &str, path: &str) {
        let length = text.chars().count();
        self.count(schema, length, ["minLength", "maxLength"], "characters", path);
        if let Some(pattern) = schema.get("pattern").and_then(Value::as_str)
            && !self.patterns.matches(pattern, text)
        {
            self.invalid(path, format!("{text:?}: must match {pattern:?}"));
        }
        if let Some(name) = schema.get("format").and_then(Value::as_str)
            && !format::fits(name, text, self.patterns)
        {
            let message = format!("{path} in body must be of type {name}, is {text:?}");
            self.fault(path, FieldReason::Type, message);
        }
    }

    pub(super) fn number(&mut self, schema: &Value, value: &Value, path: &str) {
        let Some(number) = value.as_f64() else { return };
        if let Some(format) = exceeded_format(schema, value) {
            let message = format!("{path} in body must be of type {format}, is {value}");
            self.fault(path, FieldReason::Type, message);
        }
        let bound = |name: &str| schema.get(name).and_then(Value::as_f64);
        if let Some(least) = bound("minimum") {
            if says(schema, "exclusiveMinimum") && number <= least {
                self.invalid(path, format!("{value}: must be greater than {least}"));
            } else if number < least {
                self.invalid(path, format!("{value}: must be greater than or equal to {least}"));
            }
        }
        if let Some(most) = bound("maximum") {
            if says(schema, "exclusiveMaximum") && number >= most {
                self.invalid(path, format!("{value}: must be less than {most}"));
            } else if number > most {
                self.invalid(path, format!("{value}: must be less than or equal to {most}"));
            }
        }
        if let Some(step) = bound("multipleOf").filter(|step| *step > 0.0) {
            let steps = number / step;
            if (steps - steps.round()).abs() > 1e-9 * steps.abs().max(1.0) {
                self.invalid(path, format!("{value}: must be a multiple of {step}"));
            }
        }
    }
}

/// The integer type of a schema, if it cannot hold a number. Typed clients could not list such an object.
fn exceeded_format(schema: &Value, value: &Value) -> Option<&'static str> {
    let number = value.as_f64()?;
    let is_int64 = value.is_i64() || number.abs() < 2_f64.powi(63);
    let is_int32 = (f64::from(i32::MIN)..=f64::from(i32::MAX)).contains(&number);
    match (schema["type"].as_str()?, schema["format"].as_str()) {
        ("integer", Some("int32")) if !is_int32 => Some("int32"),
        ("integer", Some("int64")) if !is_int64 => Some("int64"),
        // Rust types may have all 64 bits.
        ("integer", _) if !is_int64 && !value.is_u64() => Some("integer"),
        _ => None,
    }
}
