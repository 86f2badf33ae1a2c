//! The status of claims.

use quorate_kinds::csi::{RESIZE_PENDING, has_condition};
use quorate_resources::Object;
use serde_json::{Value, json};

/// The status of a bound claim.
pub(super) fn bound(claim: &Object, volume: &Object) -> Value {
    let mut status = in_phase(claim, "Bound");
    // The resizer or the node then reports the capacity, once pods can use it.
    let is_growing = has_condition(claim, "Resizing") || has_condition(claim, RESIZE_PENDING);
    for (field, pointer) in [("accessModes", "/spec/accessModes"), ("capacity", "/spec/capacity")] {
        if let Some(value) = volume.pointer(pointer)
            && !(is_growing && field == "capacity")
        {
            status[field] = value.clone();
        }
    }
    status
}

/// The status of a claim in another phase: `Pending`, `Bound` or `Lost`.
pub(super) fn in_phase(claim: &Object, phase: &str) -> Value {
    let mut status = claim.body.get("status").cloned().unwrap_or_else(|| json!({}));
    status["phase"] = json!(phase);
    status
}
