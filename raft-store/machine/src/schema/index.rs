//! An index without its types, and the form of its entries.
//!
//! The key of an entry is the index key, followed by the row's key unless the index is unique. Its
//! value is a zero byte and the row's key.

use super::index_check::Verdicts;
use crate::Index;
use crate::keys::Keys;
use crate::span::join;
use crate::tables::{IndexId, Keyspace, StoredRow};
use crate::wire::Outcome;
use bytes::Bytes;
use quorate_codec::Key;
use quorate_codec::shape::KeyType;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::ops::Bound;

pub(crate) struct DeclaredIndex {
    pub(crate) id: IndexId,
    /// See [`IndexId::path`].
    pub(crate) path: String,
    pub(crate) is_unique: bool,
    pub(crate) versions: (Bound<u32>, Bound<u32>),
    pub(crate) rows: Keyspace,
    pub(crate) entries: Keyspace,
    pub(super) key_type: KeyType,
    pub(super) verdicts: Verdicts,
    describe: fn(&Keyspace, &[u8]) -> String,
    index_keys: Box<IndexKeys>,
}

/// Computes the encoded index keys from a row's key and value.
type IndexKeys =
    dyn Fn(&DeclaredIndex, &[u8], &StoredRow<'_>) -> Result<Vec<Bytes>, Outcome> + Send + Sync;

impl DeclaredIndex {
    pub(super) fn new<K: Key, V: Serialize + DeserializeOwned + 'static, I: Key>(
        keys: &Keys,
        index: Index<K, V, I>,
        versions: (Bound<u32>, Bound<u32>),
    ) -> Self {
        let table = index.table;
        let path = index.id().path();
        Self {
            id: index.id(),
            is_unique: index.is_unique,
            versions,
            rows: table.keyspace(keys),
            entries: Keyspace::index(keys.index(&path)),
            key_type: KeyType::of::<I>(),
            verdicts: Verdicts::new(index.function_address()),
            path,
            describe: Keyspace::describe::<K>,
            // From the stored bytes, so that a field which is not stored cannot leave entries behind.
            index_keys: Box::new(move |this, key, row| {
                let keys = row.with(|row| table.decode(row), |row| index.keys(row));
                let keys = keys.map_err(|error| table.invalid(&this.rows, key, &error))?;
                keys.iter().map(|key| this.entries.encode_checked::<I>(key)).collect()
            }),
        }
    }

    /// The keys of the entries that a row has.
    pub(crate) fn entry_keys(
        &self,
        key: &[u8],
        row: &StoredRow<'_>,
    ) -> Result<BTreeSet<Bytes>, Outcome> {
        let index_keys = (self.index_keys)(self, key, row)?.into_iter();
        if self.is_unique {
            return Ok(index_keys.collect());
        }
        Ok(index_keys.map(|index_key| join(&index_key, self.rows.relative(key))).collect())
    }

    /// The zero byte keeps a row's key from being mistaken for the header of an encrypted value.
    pub(crate) fn entry_value(&self, row_key: &[u8]) -> Bytes {
        join(&[0], self.rows.relative(row_key))
    }

    pub(crate) fn row_key(&self, entry_value: &[u8]) -> Bytes {
        self.rows.absolute(entry_value.get(1..).unwrap_or_default())
    }

    /// A row's key as a message shows it.
    pub(crate) fn describe(&self, row_key: &[u8]) -> String {
        (self.describe)(&self.rows, row_key)
    }

    /// The failure for an entry whose row does not exist.
    pub(crate) fn dangling(&self, row_key: &[u8]) -> Outcome {
        Outcome::refused(format!(
            "{} lists the row {}, which does not exist; its function may have changed: rename the \
             index to build it again",
            self.id,
            self.describe(row_key)
        ))
    }
}
