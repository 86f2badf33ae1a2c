//! A table during a command.

use super::Keyspace;
use crate::draft::Draft;
use crate::schema::Access;
use crate::source::Source;
use crate::wire::Outcome;
use crate::{AsKey, Prefix, Rows, Table};
use bytes::Bytes;
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::ops::RangeBounds;

/// A table that a command has opened with [`crate::State::table`]. It may be written while it is
/// being iterated over; see [`Rows`].
pub struct TableHandle<'a, K, V> {
    pub(super) draft: &'a Draft<'a>,
    pub(super) table: Table<K, V>,
    pub(super) keyspace: Keyspace,
}

impl<'a, K: Key, V: Serialize + DeserializeOwned> TableHandle<'a, K, V> {
    /// The row with a key.
    #[must_use]
    pub fn get(&self, key: &(impl AsKey<K> + ?Sized)) -> Option<V> {
        let key = self.locate(key)?;
        let row = self.draft.overlay.get(&key)?;
        let value = self.check(&key, self.table.decode(&row))?;
        self.draft.accessed.note_row(key);
        Some(value)
    }

    /// Whether there is a row with a key.
    #[must_use]
    pub fn contains_key(&self, key: &(impl AsKey<K> + ?Sized)) -> bool {
        self.locate(key).is_some_and(|key| self.draft.overlay.get(&key).is_some())
    }

    /// Inserts or replaces a row, and updates the table's indexes. The command fails if the row that it replaces has a field
    /// that `V` does not know; see [`crate::Schema::removed_fields`].
    pub fn insert(&self, key: &(impl AsKey<K> + ?Sized), row: &V) {
        self.write(key, true, |key| self.check(key, self.table.encode(&self.draft.overlay, row)));
    }

    /// As [`Self::insert`], for a row that a client has encoded.
    pub(super) fn insert_encoded(&self, key: &K, row: Bytes, checks_fields: bool) {
        self.write(key, checks_fields, |_| Some(row));
    }

    fn write(
        &self,
        key: &(impl AsKey<K> + ?Sized),
        checks_fields: bool,
        encode: impl FnOnce(&[u8]) -> Option<Bytes>,
    ) {
        let draft = self.draft;
        if !draft.admit_write() {
            return;
        }
        if draft.check(draft.check_keys(self.table, Access::Insert)).is_some()
            && let Some(key) = draft.check(self.keyspace.encode_checked(key))
            && let Some(row) = encode(&key)
            && (!checks_fields
                || draft.check(draft.check_replacement(self.table, &key, &row)).is_some())
        {
            draft.write_row(self.table.name(), key, Some(row));
        } else {
            draft.count_failed_write();
        }
    }

    /// Removes a row and returns it.
    pub fn remove(&self, key: &(impl AsKey<K> + ?Sized)) -> Option<V> {
        let row = self.get(key)?;
        self.delete(key);
        Some(row)
    }

    /// Removes a row, if it exists. This also works for one that cannot be decoded.
    pub fn delete(&self, key: &(impl AsKey<K> + ?Sized)) {
        if let Some(key) = self.locate(key) {
            self.draft.note_deletion(self.table, &key);
            self.draft.delete_row(self.table.name(), key);
        }
    }

    /// All rows, in the order of their keys.
    pub fn all(&self) -> Rows<'a, K, V> {
        self.iter()
    }

    /// [`Self::all`], by the name that Rust's collections have for it.
    pub fn iter(&self) -> Rows<'a, K, V> {
        self.range(..)
    }

    /// The rows with keys in a range. A range that ends before it starts is empty.
    pub fn range(&self, range: impl RangeBounds<K>) -> Rows<'a, K, V> {
        Rows::new(self.clone(), None, self.keyspace.range(&range))
    }

    /// The rows whose keys begin with a [`Prefix`].
    pub fn prefix<const FIELDS: usize>(
        &self,
        prefix: &(impl Prefix<K, FIELDS> + ?Sized),
    ) -> Rows<'a, K, V> {
        Rows::new(self.clone(), None, self.keyspace.beginning_with(prefix))
    }

    /// Precedes an iteration over the table or one of its indexes. Fails if the stored keys have another type.
    pub(super) fn begin_scan(&self) -> Result<(), Outcome> {
        self.draft.check_keys(self.table, Access::Read)?;
        self.draft.accessed.note_scan(self.table.name());
        Ok(())
    }

    /// The store's key of a row.
    pub(super) fn locate(&self, key: &(impl AsKey<K> + ?Sized)) -> Option<Bytes> {
        self.draft.check(self.draft.check_keys(self.table, Access::Read))?;
        self.draft.check(self.keyspace.encode(key))
    }

    fn check<T>(&self, key: &[u8], coded: serde_json::Result<T>) -> Option<T> {
        self.draft.check(coded.map_err(|error| self.table.invalid(&self.keyspace, key, &error)))
    }
}

impl<'a, K, V> TableHandle<'a, K, V> {
    pub(crate) fn new(draft: &'a Draft<'a>, table: Table<K, V>) -> Self {
        if !table.is_map() {
            draft.require_leader();
        }
        Self { draft, table, keyspace: table.keyspace(&draft.machine.keys) }
    }
}

impl<K, V> Clone for TableHandle<'_, K, V> {
    fn clone(&self) -> Self {
        Self { keyspace: self.keyspace.clone(), ..*self }
    }
}

impl<K, V> fmt::Debug for TableHandle<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TableHandle").field(&self.table.name()).finish()
    }
}
