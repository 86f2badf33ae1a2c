//! Merges `matchLabelKeys` and `mismatchLabelKeys` of a new pod into the selectors beside them.

use crate::json::{Fields, child_mut, fill, items_mut};
use quorate_types::limits::MAX_OBJECT_BYTES;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The bytes of an expression besides its key and its value.
const EXPRESSION_BYTES: usize = 40;

pub(super) fn merge(spec: &mut Fields, labels: &BTreeMap<String, String>) {
    // Once these bytes are added, the pod is too large to be stored, and nothing more is.
    let mut left = MAX_OBJECT_BYTES;
    items_mut(spec, "topologySpreadConstraints")
        .for_each(|term| merge_term(term, labels, &mut left));
    let Some(affinity) = child_mut(spec, "affinity") else { return };
    for kind in ["podAffinity", "podAntiAffinity"] {
        let Some(terms) = child_mut(affinity, kind) else { continue };
        let required = items_mut(terms, "requiredDuringSchedulingIgnoredDuringExecution");
        required.for_each(|term| merge_term(term, labels, &mut left));
        let preferred = items_mut(terms, "preferredDuringSchedulingIgnoredDuringExecution");
        let preferred = preferred.filter_map(|term| child_mut(term, "podAffinityTerm"));
        preferred.for_each(|term| merge_term(term, labels, &mut left));
    }
}

/// Adds an expression for each key that the pod has as a label.
fn merge_term(term: &mut Fields, labels: &BTreeMap<String, String>, left: &mut usize) {
    if !term.get("labelSelector").is_some_and(Value::is_object) {
        return;
    }
    let mut added = Vec::new();
    for (list, operator) in [("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn")] {
        let keys = term.get(list).and_then(Value::as_array).into_iter().flatten();
        for (key, value) in keys.filter_map(|key| labels.get_key_value(key.as_str()?)) {
            if *left == 0 {
                break;
            }
            *left = left.saturating_sub(EXPRESSION_BYTES + key.len() + value.len());
            added.push(json!({ "key": key, "operator": operator, "values": [value] }));
        }
    }
    let selector = child_mut(term, "labelSelector").filter(|_| !added.is_empty());
    let Some(selector) = selector else { return };
    fill(selector, "matchExpressions", Vec::<Value>::new());
    // Defaults are set more than once.
    if let Some(Value::Array(expressions)) = selector.get_mut("matchExpressions")
        && !expressions.ends_with(&added)
    {
        expressions.append(&mut added);
    }
}
