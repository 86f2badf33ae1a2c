//! What has to be known of an index's types to compare its entries by `Ord`.

use super::Keyspace;
use super::lookup::{Lookup, is_ambiguous};
use super::sorter::Entry;
use crate::Index;
use crate::overlay::Overlay;
use crate::schema::DeclaredIndex;
use crate::span::join;
use bytes::Bytes;
use quorate_codec::Key;
use quorate_codec::key::{self, Order};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) struct IndexOrder {
    whole_key: Box<WholeKey>,
    /// Finds the entries that are equal to one of a unique index; `None` if they have the same bytes.
    equal: fn(&Keyspace, &[u8]) -> Option<Lookup>,
}

/// Computes from its row the encoded index key of an entry, which has only a hash of its end.
type WholeKey = dyn Fn(&Keyspace, &[u8], &[u8]) -> Option<Vec<u8>> + Send + Sync;

impl IndexOrder {
    pub(crate) fn new<K: Key, V: Serialize + DeserializeOwned + 'static, I: Key>(
        index: Index<K, V, I>,
    ) -> Self {
        Self {
            whole_key: Box::new(move |entries, entry, row| {
                let keys = index.keys(&index.table.decode(row).ok()?);
                let is_own = |key: &&I| entries.encode(key).is_ok_and(|it| entry.starts_with(&it));
                key::to_vec(keys.iter().find(is_own)?).ok()
            }),
            equal: |entries, entry| {
                if Order::of::<I>() != Order::Ambiguous {
                    return None;
                }
                let key: I = entries.decode(entry).ok().filter(is_ambiguous::<I>)?;
                entries.entries::<I, K>(true).equal(&key).ok()
            },
        }
    }
}

impl DeclaredIndex {
    /// Whether [`DeclaredIndex::entry`] has to read the row of an entry.
    pub(crate) fn is_hashed(&self, key: &[u8], value: &[u8]) -> bool {
        let row_key_bytes = if self.is_unique { 0 } else { value.len().saturating_sub(1) };
        self.entries.is_hashed(key.len().saturating_sub(row_key_bytes))
    }

    pub(crate) fn entry(
        &self,
        key: Bytes,
        value: &[u8],
        read_row: impl FnOnce(&[u8]) -> Option<Bytes>,
    ) -> Entry {
        let row = self.row_key(value);
        let whole_key = if self.is_hashed(&key, value) {
            read_row(&row).and_then(|row| (self.order.whole_key)(&self.entries, &key, &row))
        } else {
            None
        };
        let position = match whole_key {
            Some(whole) => join(&self.entries.absolute(&whole), self.rows.relative(&row)),
            None if self.is_unique => join(&key, self.rows.relative(&row)),
            None => key.clone(),
        };
        Entry { key, row, position }
    }

    /// In a unique index, the value of another row's entry whose key is equal to `entry`, but is stored differently.
    pub(crate) fn equal_entry(
        &self,
        overlay: &Overlay<'_>,
        entry: &[u8],
        row: &[u8],
    ) -> Option<Bytes> {
        let equal = (self.order.equal)(&self.entries, entry)?.entries(overlay, Some(self));
        equal.iter().find(|other| other.row != row).map(|other| self.entry_value(&other.row))
    }
}
