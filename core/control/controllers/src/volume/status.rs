//! The status of claims.

use quorate_resources::Object;
use serde_json::{Value, json};

/// The status of a bound claim.
pub(super) fn bound(claim: &Object, volume: &Object) -> Value {
    let mut status = claim.body.get("status").cloned().unwrap_or_else(|| json!({}));
    status["phase"] = json!("Bound");
    for (field, pointer) in [("accessModes", "/spec/accessModes"), ("capacity", "/spec/capacity")] {
        if let Some(value) = volume.pointer(pointer) {
            status[field] = value.clone();
        }
    }
    status
}

/// The status of a claim without a volume: `Pending` or `Lost`.
pub(super) fn unbound(claim: &Object, phase: &str) -> Value {
    let mut status = claim.body.get("status").cloned().unwrap_or_else(|| json!({}));
    status["phase"] = json!(phase);
    status
}
