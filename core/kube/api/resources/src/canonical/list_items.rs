//! Limits how many objects the lists of a built-in kind have.
//!
//! An item such as `{}` takes three bytes in a request, and kilobytes once it is decoded and has its defaults. So
//! before either happens, each item is charged about the bytes that a valid one takes in the store.

use crate::{FieldError, FieldReason, Object, canonical};
use quorate_types::limits::MAX_OBJECT_BYTES;
use serde_json::Value;

/// Fails with the field in which the budget is used up. Kinds that are not built in have none.
pub(crate) fn check(object: &Object) -> Result<(), FieldError> {
    if canonical::table::of_kind(&object.api_version, &object.kind).is_none() {
        return Ok(());
    }
    let mut bytes = 0;
    for (name, value) in &object.body {
        bytes += charge(name, value);
        if bytes > MAX_OBJECT_BYTES {
            let message = format!(
                "has too many items in its lists for an object of at most {MAX_OBJECT_BYTES} bytes"
            );
            return Err(FieldError::new(name, FieldReason::TooLong, message));
        }
    }
    Ok(())
}

fn charge(name: &str, value: &Value) -> usize {
    match value {
        Value::Object(fields) => fields.iter().map(|(name, value)| charge(name, value)).sum(),
        Value::Array(items) => {
            let each = match name {
                "containers" | "initContainers" | "ephemeralContainers" => 120,
                "volumeClaimTemplates" => 80,
                "volumes" => 25,
                _ => 12,
            };
            items.iter().filter(|item| item.is_object()).map(|item| each + charge("", item)).sum()
        }
        _ => 0,
    }
}
