//! Objects of a snapshot in portions, for tasks that read very many and have to let other tasks run
//! in between.

use super::cached_object::CachedObject;
use super::{CacheChange, Snapshot};
use quorate_resources::{Excerpt, Object};
use quorate_types::GroupKind;
use std::sync::Arc;

/// Most objects in a portion.
const BATCH_SIZE: usize = 512;

/// Portions of objects, none of them decoded yet.
fn portions(entries: Vec<Arc<CachedObject>>) -> impl Iterator<Item = Vec<Arc<CachedObject>>> {
    let mut rest = entries.into_iter();
    std::iter::from_fn(move || (rest.len() > 0).then(|| rest.by_ref().take(BATCH_SIZE).collect()))
}

impl Snapshot {
    /// Like [`Snapshot::scan`], in portions of a few hundred objects, so that a task that reads all
    /// objects of a large cluster lets others run in between.
    pub fn portions(
        &self,
        kind: &GroupKind,
    ) -> impl Iterator<Item = Vec<Arc<Object>>> + Send + use<> {
        self.excerpts(kind, Excerpt::Whole)
    }

    /// Like [`Snapshot::portions`], for a task that reads only some fields: each object has its
    /// metadata and at least the wanted fields. The fewer these are, the faster it is.
    #[doc(hidden)]
    pub fn excerpts(
        &self,
        kind: &GroupKind,
        wanted: Excerpt,
    ) -> impl Iterator<Item = Vec<Arc<Object>>> + Send + use<> {
        portions(self.tables.of_kind(kind).cloned().collect())
            .map(move |portion| portion.iter().map(|entry| entry.excerpt(wanted)).collect())
    }

    /// All objects in portions, as if each had just been created.
    pub(crate) fn existing(&self) -> impl Iterator<Item = Vec<CacheChange>> + Send + use<> {
        let change = |entry: &Arc<CachedObject>| CacheChange::existing(entry.kind(), entry.once());
        portions(self.kinds().flat_map(|kind| self.tables.of_kind(kind)).cloned().collect())
            .map(move |portion| portion.iter().map(change).collect())
    }
}
