//! Texts and numbers.

use super::wording::{counted, float, printed, quoted, type_name};
use super::{SchemaValidator, bound, format};
use crate::FieldReason;
use serde_json::Value;

impl SchemaValidator<'_> {
    /// Of the length and the pattern, only the first error is reported.
    pub(super) fn text(&mut self, schema: &Value, text: &str, path: &str) {
        let length = text.chars().count();
        if let Some(most) = bound(schema, "maxLength").filter(|most| length > *most) {
            // Kubernetes, too, counts characters and calls them bytes.
            let message = format!("may not be more than {}", counted(most, "byte"));
            self.fault(path, FieldReason::TooLong, message);
        } else if let Some(least) = bound(schema, "minLength").filter(|least| length < *least) {
            self.should(path, quoted(text), &format!("be at least {least} chars long"));
        } else if let Some(pattern) = schema["pattern"].as_str()
            && !self.patterns.matches(pattern, text)
        {
            self.should(path, quoted(text), &format!("match '{pattern}'"));
        }
        if let Some(name) = schema["format"].as_str()
            && !format::fits(name, text, self.patterns)
        {
            self.wrong_type(path, name, text);
        }
    }

    pub(super) fn number(&mut self, schema: &Value, value: &Value, path: &str) {
        let Some(number) = value.as_f64() else { return };
        if let Some(format) = exceeded_format(schema, value) {
            self.wrong_type(path, format, type_name(value));
        }
        let mut should_be = |relation: &str, bound: f64| {
            let bound = if value.is_f64() { float(bound) } else { bound.to_string() };
            self.should(path, printed(value), &format!("be {relation} {bound}"));
        };
        if let Some(step) = schema["multipleOf"].as_f64().filter(|step| *step > 0.0) {
            let steps = number / step;
            if (steps - steps.round()).abs() > 1e-9 * steps.abs().max(1.0) {
                should_be("a multiple of", step);
            }
        }
        if let Some(least) = schema["minimum"].as_f64() {
            if schema["exclusiveMinimum"] == true && number <= least {
                should_be("greater than", least);
            } else if number < least {
                should_be("greater than or equal to", least);
            }
        }
        if let Some(most) = schema["maximum"].as_f64() {
            if schema["exclusiveMaximum"] == true && number >= most {
                should_be("less than", most);
            } else if number > most {
                should_be("less than or equal to", most);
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
