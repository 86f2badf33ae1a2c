//! Changes between two states of an object.

use super::Snapshot;
use super::cached_object::CachedObject;
use quorate_resources::Object;
use quorate_types::{GroupKind, ObjectKey, Revision};
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A change of one object.
#[derive(Clone, Debug, PartialEq)]
pub struct CacheChange {
    /// The object's kind.
    pub kind: GroupKind,
    /// The object's namespace and name.
    pub key: ObjectKey,
    /// The object before the change; `None` if it was created.
    pub old: Option<Arc<Object>>,
    /// The object after the change; `None` if it was deleted.
    pub new: Option<Arc<Object>>,
    /// The revision of the change.
    pub revision: Revision,
}

impl CacheChange {
    /// The last known state: the object after the change, or the deleted one.
    #[must_use]
    pub fn latest(&self) -> Option<&Arc<Object>> {
        self.new.as_ref().or(self.old.as_ref())
    }

    /// The object before and after the change, as far as it existed.
    pub fn versions(&self) -> impl Iterator<Item = &Object> {
        self.old.as_deref().into_iter().chain(self.new.as_deref())
    }

    /// A change that presents an existing object as if it had just been created.
    pub(crate) fn existing(kind: &GroupKind, object: Arc<Object>) -> Self {
        let revision = object.metadata.resource_version.unwrap_or_default();
        let key = object.metadata.key();
        Self { kind: kind.clone(), key, old: None, new: Some(object), revision }
    }
}

/// The changes from one snapshot to a newer one, sorted by revision.
pub(super) fn between(old: &Snapshot, new: &Snapshot) -> Vec<CacheChange> {
    let kinds: BTreeSet<&GroupKind> = old.kinds().chain(new.kinds()).collect();
    let mut changes: Vec<CacheChange> =
        kinds.into_iter().flat_map(|kind| of_kind(kind, old, new)).collect();
    changes.sort_by_key(|change| change.revision);
    changes
}

fn of_kind(kind: &GroupKind, old: &Snapshot, new: &Snapshot) -> Vec<CacheChange> {
    let mut before: BTreeMap<&ObjectKey, &Arc<CachedObject>> =
        old.tables.of_kind(kind).map(|entry| (entry.key(), entry)).collect();
    let mut changes = Vec::new();
    for entry in new.tables.of_kind(kind) {
        let old = before.remove(entry.key());
        if old.is_some_and(|old| old.version() == entry.version()) {
            continue;
        }
        let change = CacheChange::existing(kind, entry.object());
        changes.push(CacheChange { old: old.map(|old| old.once()), ..change });
    }
    changes.extend(before.into_values().map(|entry| CacheChange {
        kind: kind.clone(),
        key: entry.key().clone(),
        old: Some(entry.once()),
        new: None,
        revision: new.revision,
    }));
    changes
}
