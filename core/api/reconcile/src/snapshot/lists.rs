//! What an API server needs to answer lists from a snapshot, without decoding an object.

use super::Snapshot;
use crate::index;
use quorate_store::KeyValue;
use quorate_types::{GroupKind, ObjectKey, Selector};
use std::sync::Arc;

impl Snapshot {
    /// The keys of the objects that meet one requirement of a selector, in one namespace or all, in no particular
    /// order. It is the requirement of the form `label=value` or `label in (…)` that the fewest objects meet;
    /// `None` if there is none of that form.
    #[must_use]
    pub fn keys_by_label(
        &self,
        kind: &GroupKind,
        namespace: Option<&str>,
        selector: &Selector,
    ) -> Option<impl Iterator<Item = &Arc<ObjectKey>> + use<'_>> {
        self.tables.labelled(kind, namespace, selector)
    }

    /// The keys of the pods of a node, sorted.
    pub fn keys_by_node(&self, node: &str) -> impl Iterator<Item = &Arc<ObjectKey>> + use<'_> {
        self.tables.by(index::NODE, node).map(|entry| entry.shared_key())
    }

    /// The value of an object as it would be stored now, and the revision of its last change. The other fields are
    /// empty. `None` also if the cache is not filled from a store.
    #[must_use]
    pub fn stored(&self, kind: &GroupKind, key: &ObjectKey) -> Option<KeyValue> {
        self.tables.entry(kind, key)?.stored()
    }

    /// Whether the snapshot lacks objects of a kind because their stored bytes cannot be read.
    #[must_use]
    pub fn has_damaged(&self, kind: &GroupKind) -> bool {
        self.damaged.iter().flat_map(|all| all.keys()).any(|(of, _)| of == kind)
    }
}
