//! What an API server needs to answer lists from a snapshot, without decoding an object.

use super::{Snapshot, StoredEntry};
use crate::index;
use quorate_store::KeyValue;
use quorate_types::{GroupKind, ObjectKey, Selector};
use std::sync::Arc;

impl Snapshot {
    /// The keys of the objects that meet one requirement of a selector, in one namespace or all, in no particular
    /// order. It is the requirement of the form `label=value` or `label in (…)` that the fewest objects meet;
    /// `None` if there is none of that form.
    #[must_use]
    #[doc(hidden)]
    pub fn keys_by_label(
        &self,
        kind: &GroupKind,
        namespace: Option<&str>,
        selector: &Selector,
    ) -> Option<impl Iterator<Item = &Arc<ObjectKey>> + use<'_>> {
        self.tables.labelled(kind, namespace, selector)
    }

    /// The keys of the objects whose selectable field has a value, in one namespace or all, sorted; `None` if no index
    /// has that field and value.
    #[must_use]
    #[doc(hidden)]
    pub fn keys_by_field_in(
        &self,
        kind: &GroupKind,
        namespace: Option<&str>,
        field: &str,
        value: &str,
    ) -> Option<impl Iterator<Item = &Arc<ObjectKey>> + use<'_>> {
        let is_indexed = |(of, [name, _]): &(&str, [&str; 2])| *of == kind.kind && *name == field;
        let (index, value) = match (kind.kind.as_str(), field) {
            _ if value.is_empty() || !kind.group.is_empty() => return None,
            ("Pod", "spec.nodeName") => (index::NODE, value.to_owned()),
            _ if index::SELECTABLE.iter().any(is_indexed) => {
                (index::FIELD, index::field_key(&kind.kind, value)?)
            }
            _ => return None,
        };
        Some(self.tables.by_in(index, &value, kind, namespace).map(|entry| entry.shared_key()))
    }

    /// The value of an object as it would be stored now, and the revision of its last change. The other fields are
    /// empty. `None` also if the cache is not filled from a store.
    #[must_use]
    #[doc(hidden)]
    pub fn stored(&self, kind: &GroupKind, key: &ObjectKey) -> Option<KeyValue> {
        self.tables.entry(kind, key)?.stored()
    }

    /// One object, without decoding it.
    #[must_use]
    #[doc(hidden)]
    pub fn entry(&self, kind: &GroupKind, key: &ObjectKey) -> Option<StoredEntry> {
        self.tables.entry(kind, key).cloned().map(StoredEntry)
    }

    /// The objects of a kind in one namespace or all, sorted by key, without decoding them.
    #[must_use]
    #[doc(hidden)]
    pub fn entries(
        &self,
        kind: &GroupKind,
        namespace: Option<&str>,
    ) -> Box<dyn Iterator<Item = StoredEntry> + '_> {
        match namespace {
            Some(name) => Box::new(self.tables.in_namespace(kind, name).cloned().map(StoredEntry)),
            None => Box::new(self.tables.of_kind(kind).cloned().map(StoredEntry)),
        }
    }

    /// The number of objects of a kind.
    #[must_use]
    #[doc(hidden)]
    pub fn count(&self, kind: &GroupKind) -> usize {
        self.tables.count(kind)
    }

    /// Records that an object which has just been put differs from its value in the store.
    pub(crate) fn mark_renewed(&self, kind: &GroupKind, key: &ObjectKey) {
        if let Some(entry) = self.tables.entry(kind, key) {
            entry.mark_renewed();
        }
    }

    /// The object, if it was decoded from this value of the store.
    #[doc(hidden)]
    #[must_use]
    pub fn decoded(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        kv: &KeyValue,
    ) -> Option<Arc<quorate_resources::Object>> {
        Some(self.tables.entry(kind, key).filter(|entry| entry.is_of(kv))?.object())
    }

    /// Whether the snapshot lacks objects of a kind because their stored bytes cannot be read.
    #[must_use]
    #[doc(hidden)]
    pub fn has_damaged(&self, kind: &GroupKind) -> bool {
        self.damaged.iter().flat_map(|all| all.keys()).any(|(of, _)| of == kind)
    }
}
