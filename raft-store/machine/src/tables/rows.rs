//! The iterator over a range of a table or an index.

use crate::TableHandle;
use crate::overlay::Scan;
use crate::schema::DeclaredIndex;
use crate::source::Source;
use crate::span::{Direction, Span};
use crate::wire::Outcome;
use bytes::Bytes;
use quorate_codec::Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;

/// Iterates over rows and their keys, from either end. It reads them as they are asked for, so its
/// cost does not depend on the size of the range.
///
/// The table may be written meanwhile. The iterator returns each row as it is then, and leaves out
/// those that have been removed. It does not visit keys that did not exist when it was made, so
/// inserting rows, or moving them ahead in an index, cannot make a loop endless.
#[must_use = "iterators are lazy"]
pub struct Rows<'a, K, V> {
    table: TableHandle<'a, K, V>,
    /// The index whose entries `scan` returns, if it does not return the rows themselves.
    index: Option<&'a DeclaredIndex>,
    scan: Scan<'a>,
}

impl<'a, K: Key, V: Serialize + DeserializeOwned> Rows<'a, K, V> {
    pub(super) fn new(
        table: TableHandle<'a, K, V>,
        index: Option<&'a DeclaredIndex>,
        span: Result<Span, Outcome>,
    ) -> Self {
        let span = table.draft.check(table.begin_scan().and(span)).unwrap_or_default();
        let scan = table.draft.overlay.range(span);
        Self { table, index, scan }
    }

    /// A row that cannot be read fails the command, and is left out.
    fn advance(&mut self, direction: Direction) -> Option<(K, V)> {
        loop {
            let (key, value) = self.scan.advance(direction)?;
            if let Some(row) = self.table.draft.check(self.read(key, value)) {
                return Some(row);
            }
        }
    }

    fn read(&self, mut key: Bytes, mut value: Bytes) -> Result<(K, V), Outcome> {
        let TableHandle { draft, table, keyspace } = &self.table;
        if let Some(index) = self.index {
            key = index.row_key(&value);
            value = draft.overlay.get(&key).ok_or_else(|| index.dangling(&key))?;
        }
        table.decode_row(keyspace, &key, &value)
    }
}

impl<K: Key, V: Serialize + DeserializeOwned> Iterator for Rows<'_, K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<(K, V)> {
        self.advance(Direction::Ascending)
    }

    /// Decodes nothing, so it also counts rows that cannot be decoded.
    fn count(self) -> usize {
        self.scan.count()
    }

    fn last(mut self) -> Option<(K, V)> {
        self.next_back()
    }
}

impl<K: Key, V: Serialize + DeserializeOwned> DoubleEndedIterator for Rows<'_, K, V> {
    fn next_back(&mut self) -> Option<(K, V)> {
        self.advance(Direction::Descending)
    }
}

impl<K, V> fmt::Debug for Rows<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rows").field("table", &self.table).finish_non_exhaustive()
    }
}
