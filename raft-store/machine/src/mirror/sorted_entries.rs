//! The entries of a mirrored index by the `Ord` of their keys, for types whose bytes sort differently.

use quorate_codec::Key;
use quorate_codec::key::{self, Order};
use rpds::RedBlackTreeMapSync;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

pub(super) struct SortedEntries<K, V, I>(Map<K, V, I>);

type Map<K, V, I> = RedBlackTreeMapSync<(I, Place<K>), (K, Arc<V>)>;

/// A place among the entries with equal index keys.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Place<K> {
    Start,
    /// The key of a row, and its bytes, which tell equal keys apart.
    Row(K, Vec<u8>),
    End,
}

impl<K: Key, V, I: Key> SortedEntries<K, V, I> {
    pub(super) fn new() -> Self {
        Self(RedBlackTreeMapSync::new_sync())
    }

    pub(super) fn insert(&mut self, index_key: I, key: &K, row: &Arc<V>) {
        self.0.insert_mut((index_key, Place::of(key)), (key.clone(), Arc::clone(row)));
    }

    pub(super) fn remove(&mut self, index_key: I, key: &K) {
        self.0.remove_mut(&(index_key, Place::of(key)));
    }

    pub(super) fn range(
        &self,
        start: Bound<I>,
        end: Bound<I>,
    ) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let bound = |bound, included, excluded| match bound {
            Included(key) => Included((key, included)),
            Excluded(key) => Included((key, excluded)),
            Unbounded => Unbounded,
        };
        let start = bound(start, Place::Start, Place::End);
        let end = bound(end, Place::End, Place::Start);
        let is_empty = matches!((&start, &end), (Included(start), Included(end)) if start > end);
        let entries = (!is_empty).then(|| self.0.range((start, end)));
        entries.into_iter().flatten().map(|(_, (key, row))| (key, &**row))
    }

    /// The entries whose first fields are equal to the encoded ones. It visits all others too.
    pub(super) fn beginning_with(
        &self,
        prefix: Vec<u8>,
    ) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let is_ambiguous = Order::of::<I>() == Order::Ambiguous;
        let entries = self.0.iter().filter(move |((key, _), _)| {
            if is_ambiguous {
                key::begins_with(key, &prefix)
            } else {
                key::to_vec(key).is_ok_and(|bytes| bytes.starts_with(&prefix))
            }
        });
        entries.map(|(_, (key, row))| (key, &**row))
    }
}

impl<K: Key> Place<K> {
    fn of(key: &K) -> Self {
        Self::Row(key.clone(), key::to_vec(key).unwrap_or_default())
    }
}

impl<K: Key, V, I: Key> Clone for SortedEntries<K, V, I> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}
