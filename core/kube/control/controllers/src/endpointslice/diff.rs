//! Derives the writes from the existing slices and the desired ones.

use crate::objects::edit;
use quorate_resources::{Change, DeleteOptions, Object};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const FIELDS: [&str; 3] = ["addressType", "endpoints", "ports"];

/// The writes that turn the existing slices into the desired ones.
pub(super) fn diff(existing: &[Arc<Object>], desired: Vec<Object>) -> Vec<Change> {
    let named: BTreeMap<&String, &Arc<Object>> =
        existing.iter().map(|slice| (&slice.metadata.name, slice)).collect();
    let names: BTreeSet<&String> = desired.iter().map(|slice| &slice.metadata.name).collect();
    let stale: Vec<Change> = existing
        .iter()
        .filter(|slice| !slice.metadata.is_deleting())
        .filter(|slice| !names.contains(&slice.metadata.name))
        .map(|slice| edit::deletion_with(slice, DeleteOptions::default()))
        .collect();
    let wanted =
        desired.into_iter().filter_map(|wanted| match named.get(&wanted.metadata.name).copied() {
            Some(slice) => updated(slice, wanted),
            None => Some(Change::Create(wanted)),
        });
    wanted.chain(stale).collect()
}

fn updated(slice: &Arc<Object>, wanted: Object) -> Option<Change> {
    let mut object = (**slice).clone();
    for field in FIELDS {
        if let Some(value) = wanted.body.get(field) {
            object.body.insert(field.to_owned(), value.clone());
        }
    }
    object.metadata.labels = wanted.metadata.labels;
    object.metadata.owner_references = wanted.metadata.owner_references;
    edit::update(slice, object)
}
