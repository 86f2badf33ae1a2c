//! Replaces the CEL rules when the feature `rules` is disabled.

use crate::{FieldError, Object};
use serde_json::Value;

/// No rules.
#[derive(Debug, Default)]
pub(super) struct Rules;

impl Rules {
    /// There are no violations.
    #[allow(clippy::unused_self, reason = "same signature as with the feature")]
    pub(super) fn faults(&self, _: &Value, _: &Object, _: Option<&Object>) -> Vec<FieldError> {
        Vec::new()
    }
}

/// There are no invalid rules.
pub(super) fn malformed(_: &Value, _: &str) -> Vec<FieldError> {
    Vec::new()
}

/// Expressions cannot be checked.
pub(super) fn fault_in(_: &str) -> Option<String> {
    None
}
