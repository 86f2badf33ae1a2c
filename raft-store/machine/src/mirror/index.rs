//! The rows of one table at one revision, sorted by an index.

use super::view::View;
use super::{Change, Snapshot, Tables};
use crate::span::{Span, join};
use crate::tables::Keyspace;
use crate::wire::Outcome;
use crate::{AsKey, Error, Index, Prefix};
use bytes::Bytes;
use quorate_codec::Key;
use quorate_coordination::Changes;
use quorate_metrics::guard::Call;
use quorate_store::KeyRange;
use rpds::RedBlackTreeMapSync;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;

/// The snapshot of a mirrored [`Index`]. It finds rows by their index keys, and returns each with
/// its key in the table.
///
/// The mirror computes the index from the rows, so the schema need not declare it.
pub struct IndexSnapshot<K, V, I> {
    machine: &'static str,
    index: Index<K, V, I>,
    table: Snapshot<K, V>,
    keyspace: Keyspace,
    /// By the encoded index key, followed by the encoded key of the row.
    entries: RedBlackTreeMapSync<Bytes, (K, Arc<V>)>,
    /// The rows whose index keys cannot be computed. They have no entries.
    failures: RedBlackTreeMapSync<K, Arc<Error>>,
}

impl<K: Key, V, I: Key> IndexSnapshot<K, V, I> {
    /// The first row with an index key; in a unique index, the only one.
    pub fn get<Q: AsKey<I> + ?Sized>(&self, key: &Q) -> Option<(&K, &V)> {
        self.get_all(key).next()
    }

    /// All rows with an index key.
    pub fn get_all<'a, Q: AsKey<I> + ?Sized>(
        &'a self,
        key: &Q,
    ) -> impl DoubleEndedIterator<Item = (&'a K, &'a V)> + use<'a, K, V, I, Q> {
        self.rows(self.keyspace.equal(key))
    }

    /// All rows, in the order of their index keys.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.iter()
    }

    /// [`Self::all`], by the name that Rust's collections have for it.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.range(..)
    }

    /// The rows with index keys in a range.
    pub fn range(&self, range: impl RangeBounds<I>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.rows(self.keyspace.range(&range))
    }

    /// The rows whose index keys begin with a [`Prefix`].
    pub fn prefix<'a, P: Prefix<I, FIELDS> + ?Sized, const FIELDS: usize>(
        &'a self,
        prefix: &P,
    ) -> impl DoubleEndedIterator<Item = (&'a K, &'a V)> + use<'a, K, V, I, P, FIELDS> {
        self.rows(self.keyspace.beginning_with(prefix))
    }

    /// The whole table at the same revision.
    #[must_use]
    pub fn table(&self) -> &Snapshot<K, V> {
        &self.table
    }

    /// A key that cannot be encoded matches no row.
    fn rows(&self, span: Result<Span, Outcome>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let span = span.unwrap_or_default();
        let entries = (!span.is_empty()).then(|| self.entries.range(span));
        entries.into_iter().flatten().map(|(_, (key, row))| (key, &**row))
    }

    fn update(&mut self, Change { key, old, new }: &Change<K, V>) {
        let had_failed = self.failures.remove_mut(key);
        if !had_failed && let Some(old) = old {
            for entry in self.entry_keys(key, old).unwrap_or_default() {
                self.entries.remove_mut(&entry);
            }
        }
        let Some(new) = new else { return };
        match self.entry_keys(key, new) {
            Ok(entries) => {
                for entry in entries {
                    self.entries.insert_mut(entry, (key.clone(), Arc::clone(new)));
                }
            }
            Err(reason) => {
                let reason = format!("{} fails at the row {key:?}: {reason}", self.index.id());
                let error = Error::Query { machine: self.machine, reason };
                self.failures.insert_mut(key.clone(), Arc::new(error));
            }
        }
    }

    fn entry_keys(&self, key: &K, row: &V) -> Result<Vec<Bytes>, String> {
        let compute = || -> Result<Vec<Bytes>, Outcome> {
            let key = self.keyspace.encode(key)?;
            let entry = |index_key: I| Ok(join(&self.keyspace.encode(&index_key)?, &key));
            self.index.keys(row).into_iter().map(entry).collect()
        };
        let guard = Call::new("state machine", self.machine, "index").stuck_after(Duration::MAX);
        guard.run(compute).map_err(|panic| panic.to_string())?.map_err(|failure| failure.text())
    }
}

impl<K, V, I> Tables for Index<K, V, I>
where
    K: Key,
    V: Serialize + DeserializeOwned + Send + Sync + 'static,
    I: Key,
{
    type Snapshot = IndexSnapshot<K, V, I>;

    fn empty(&self, machine: &'static str) -> Self::Snapshot {
        IndexSnapshot {
            machine,
            index: *self,
            table: Snapshot::empty(machine, self.table),
            keyspace: Keyspace::typed(Bytes::from_static(b"/")),
            entries: RedBlackTreeMapSync::new_sync(),
            failures: RedBlackTreeMapSync::new_sync(),
        }
    }
}

impl<K: Key, V: Send + Sync + 'static, I: Key> View for IndexSnapshot<K, V, I> {
    type Changes = Vec<Change<K, V>>;

    fn ranges(&self) -> Vec<KeyRange> {
        self.table.ranges()
    }

    fn apply(&mut self, changes: &Changes) -> Self::Changes {
        let changes = self.table.apply(changes);
        for change in &changes {
            self.update(change);
        }
        changes
    }

    fn changes_since(&self, earlier: &Self) -> Self::Changes {
        self.table.changes_since(&earlier.table)
    }

    fn undecodable(&self) -> Option<Arc<Error>> {
        self.table.undecodable().or_else(|| self.failures.values().next().cloned())
    }
}

impl<K: Key, V, I> Clone for IndexSnapshot<K, V, I> {
    fn clone(&self) -> Self {
        Self {
            table: self.table.clone(),
            keyspace: self.keyspace.clone(),
            entries: self.entries.clone(),
            failures: self.failures.clone(),
            ..*self
        }
    }
}

impl<K: Key, V, I> fmt::Debug for IndexSnapshot<K, V, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("IndexSnapshot").field(&self.index).field(&self.table).finish()
    }
}
