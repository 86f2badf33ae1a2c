//! Decides the next step for a terminating namespace.

use crate::objects::{edit, field};
use quorate_resources::{Change, Object};
use serde_json::json;
use std::sync::Arc;

/// The finalizer that delays the deletion of a namespace until it is empty.
const FINALIZER: &str = "kubernetes";

/// Whether the namespace is being deleted and has the finalizer.
pub(super) fn is_waiting(namespace: &Object) -> bool {
    namespace.metadata.is_deleting() && finalizers(namespace).any(|own| own == FINALIZER)
}

fn finalizers(namespace: &Object) -> impl Iterator<Item = &str> {
    field::items(namespace, "/spec/finalizers").filter_map(|own| own.as_str())
}

/// The write that removes the finalizer of an empty namespace.
pub(super) fn remove_finalizer(namespace: &Arc<Object>) -> Change {
    let rest: Vec<&str> = finalizers(namespace).filter(|own| *own != FINALIZER).collect();
    edit::changed(namespace, |it| edit::set_field(it, &["spec", "finalizers"], json!(rest)))
}
