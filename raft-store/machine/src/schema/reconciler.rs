//! A reconciler that the schema names, so that removed rows leave tombstones for it.

use crate::Table;
use crate::keys::Keys;
use crate::span::join;
use crate::tables::Keyspace;
use bytes::Bytes;

#[derive(Clone)]
pub(crate) struct DeclaredReconciler {
    pub(crate) name: &'static str,
    pub(crate) table: &'static str,
    /// The key of a tombstone is this, followed by the key of its row.
    pub(crate) prefix: Bytes,
    pub(crate) rows: Keyspace,
}

impl DeclaredReconciler {
    pub(super) fn new<K, V>(keys: &Keys, name: &'static str, table: Table<K, V>) -> Self {
        Self {
            name,
            table: table.name(),
            prefix: keys.tombstones_of(name, table.name()),
            rows: table.keyspace(keys),
        }
    }

    pub(crate) fn tombstone(&self, row: &[u8]) -> Bytes {
        join(&self.prefix, self.rows.relative(row))
    }

    /// The key of the row that a key of the store is a tombstone for, if it is one of this reconciler's.
    pub(crate) fn row(&self, tombstone: &[u8]) -> Option<Bytes> {
        Some(self.rows.absolute(tombstone.strip_prefix(&self.prefix[..])?))
    }
}
