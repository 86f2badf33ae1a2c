//! The keyword `enum`.

use super::SchemaValidator;
use super::wording::{printed, quoted};
use crate::FieldReason;
use serde_json::Value;
use std::collections::HashMap;

/// The most values that are searched one by one.
const MAX_SEARCHED: usize = 16;

/// For each long `enum` that was met, by its address: the positions of its values by their [`bucket`].
pub(super) type Enums = HashMap<*const Value, HashMap<String, Vec<usize>>>;

impl SchemaValidator<'_> {
    /// Checks that the value is one of those in `enum`.
    pub(super) fn listed(&mut self, schema: &Value, value: &Value, path: &str) {
        let Some(values) = schema.get("enum").and_then(Value::as_array) else { return };
        if values.is_empty() || self.is_among(values, value) {
            return;
        }
        // An error that is only counted need not name them.
        let shown = if self.faults.is_full() { &[][..] } else { values.as_slice() };
        let name = |it: &Value| it.as_str().map_or_else(|| quoted(&it.to_string()), quoted);
        let names: Vec<String> = shown.iter().map(name).collect();
        let message = format!("{}: supported values: {}", printed(value), names.join(", "));
        self.fault(path, FieldReason::NotSupported, message);
    }

    fn is_among(&self, values: &[Value], value: &Value) -> bool {
        let is_equal = |it: &Value| {
            it == value
                || it.is_f64() != value.is_f64() && it.is_number() && it.as_f64() == value.as_f64()
        };
        if values.len() <= MAX_SEARCHED {
            return values.iter().any(is_equal);
        }
        let mut enums = self.enums.borrow_mut();
        let buckets = enums.entry(values.as_ptr()).or_insert_with(|| {
            let mut buckets: HashMap<String, Vec<usize>> = HashMap::new();
            for (at, value) in values.iter().enumerate() {
                buckets.entry(bucket(value)).or_default().push(at);
            }
            buckets
        });
        buckets.get(&bucket(value)).into_iter().flatten().any(|at| is_equal(&values[*at]))
    }
}

/// A text that equal values share: `1` and `1.0` too, and both zeros.
fn bucket(value: &Value) -> String {
    value.as_f64().map_or_else(|| value.to_string(), |number| number.abs().to_string())
}
