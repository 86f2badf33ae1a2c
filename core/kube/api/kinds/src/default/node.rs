//! Defaults of nodes and leases.

use super::drop_disabled;
use crate::json::{child_mut, child_or_new, fill, is_empty};
use quorate_resources::Object;
use serde_json::json;

/// `podCIDR` is the first of `podCIDRs`, and wins if they differ. Without `allocatable`, pods may
/// use the whole capacity.
pub(crate) fn node(object: &mut Object) {
    if let Some(spec) = child_mut(&mut object.body, "spec") {
        drop_disabled(spec, &["configSource"]);
        let first = spec.get("podCIDRs").and_then(|ranges| ranges.get(0)).cloned();
        match (spec.get("podCIDR").filter(|range| !is_empty(range)).cloned(), first) {
            (Some(range), first) if first.as_ref() != Some(&range) => {
                spec.insert("podCIDRs".to_owned(), json!([range]));
            }
            (None, Some(first)) => drop(spec.insert("podCIDR".to_owned(), first)),
            _ => {}
        }
    }
    if let Some(status) = child_or_new(&mut object.body, "status")
        && let Some(capacity) = status.get("capacity").cloned()
    {
        fill(status, "allocatable", capacity);
    }
}

pub(crate) fn lease(object: &mut Object) {
    if let Some(spec) = child_mut(&mut object.body, "spec") {
        drop_disabled(spec, &["preferredHolder", "strategy"]);
    }
}
