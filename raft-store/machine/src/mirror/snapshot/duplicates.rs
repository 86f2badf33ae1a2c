//! Rows whose keys are equal, but are stored with different bytes. A table has them all, so its snapshot does too.
//!
//! Invariant: equal keys come in the order of their bytes, as in the table.

use super::{Change, Snapshot};
use quorate_codec::Key;
use quorate_codec::key::{self, Order};
use std::iter::once;
use std::sync::Arc;

impl<K: Key, V> Snapshot<K, V> {
    /// All rows, in order.
    pub(in crate::mirror) fn shared_rows(&self) -> impl DoubleEndedIterator<Item = (&K, &Arc<V>)> {
        self.rows.iter().flat_map(|first| self.with_duplicates(first))
    }

    pub(super) fn with_duplicates<'a>(
        &'a self,
        first: (&'a K, &'a Arc<V>),
    ) -> impl DoubleEndedIterator<Item = (&'a K, &'a Arc<V>)> {
        let others = self.duplicates.get(first.0).map_or(&[][..], Vec::as_slice);
        once(first).chain(others.iter().map(|(key, row)| (key, row)))
    }

    /// The row whose key is stored as this one is.
    pub(super) fn exact_row(&self, key: &K) -> Option<&Arc<V>> {
        let first = self.rows.get_key_value(key)?;
        if Order::of::<K>() != Order::Ambiguous {
            return Some(first.1);
        }
        let bytes = encode(key);
        self.with_duplicates(first).find(|(other, _)| encode(*other) == bytes).map(|(_, row)| row)
    }

    /// Writes or removes a row where an equal key exists.
    pub(super) fn write_among_equals(
        &mut self,
        key: K,
        new: Option<Arc<V>>,
    ) -> Option<Change<K, V>> {
        let equals = self.with_duplicates(self.rows.get_key_value(&key)?);
        let mut equals: Vec<_> = equals.map(|(key, row)| (key.clone(), Arc::clone(row))).collect();
        let bytes = encode(&key);
        let position = equals.binary_search_by(|(other, _)| encode(other).cmp(&bytes));
        let old = position.ok().map(|at| equals.remove(at).1);
        if let Some(row) = &new {
            equals.insert(position.unwrap_or_else(|at| at), (key.clone(), Arc::clone(row)));
        }
        self.rows.remove_mut(&key);
        self.duplicates.remove_mut(&key);
        if !equals.is_empty() {
            let (first, row) = equals.remove(0);
            self.rows.insert_mut(first, row);
        }
        if !equals.is_empty() {
            self.duplicates.insert_mut(key.clone(), equals);
        }
        (old.is_some() || new.is_some()).then_some(Change { key, old, new })
    }
}

/// The keys of a snapshot have been decoded, so they can be encoded.
fn encode(key: &impl Key) -> Vec<u8> {
    key::to_vec(key).unwrap_or_default()
}
