//! Selectors in specs: parses them, and finds the objects whose selector matches.

use quorate_kinds::{LabelSelector, label_selector};
use quorate_reconcile::{Error, Snapshot};
use quorate_resources::{Kind, Typed};
use quorate_types::Selector;
use std::collections::BTreeMap;

/// Parses `spec.selector`.
///
/// # Errors
/// The selector is empty, so that it would match every pod, or invalid. Validation rejects such objects; if
/// one is stored nevertheless, it must not take over all pods of its namespace.
pub(crate) fn from_spec(spec: &LabelSelector) -> Result<Selector, Error> {
    let selector = label_selector(spec).map_err(Error::failed)?;
    if selector.is_empty() {
        return Err(Error::failed("spec.selector is empty and would match every pod"));
    }
    Ok(selector)
}

/// The objects of a kind that may select an object with these labels. Their selectors still have to
/// be checked.
pub(crate) fn candidates<K: Kind>(
    snapshot: &Snapshot,
    namespace: &str,
    labels: &BTreeMap<String, String>,
) -> Vec<Typed<K>> {
    // Fast path: this runs for every pod and kind, and most kinds have no objects in the namespace.
    if snapshot.keys_in(&K::group_kind(), namespace).next().is_none() {
        return Vec::new();
    }
    snapshot.selecting(namespace, labels)
}
