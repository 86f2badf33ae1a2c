//! The rows of one table at one revision.

use super::view::View;
use crate::keys::Keys;
use crate::schema::Keyed;
use crate::span::successor;
use crate::tables::Keyspace;
use crate::wire::Outcome;
use crate::{Error, Table};
use bytes::Bytes;
use quorate_codec::Key;
use quorate_coordination::Changes;
use quorate_metrics::guard::Call;
use quorate_store::{EventKind, KeyRange, KeyValue};
use quorate_types::Revision;
use rpds::RedBlackTreeMapSync;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::borrow::Borrow;
use std::fmt;
use std::ops::Bound::{Excluded, Included};
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;

/// The rows of a table between two commands. It never changes, and shares its rows with other snapshots, so it is cheap to
/// take, to clone and to keep.
pub struct Snapshot<K, V> {
    layout: Arc<Layout<K, V>>,
    rows: RedBlackTreeMapSync<K, Arc<V>>,
    /// By key in the store. In `rows`, these keep the last value that could be decoded.
    undecodable: RedBlackTreeMapSync<Bytes, Arc<Error>>,
    /// How the stored keys differ from `K`. No row is decoded then.
    mismatch: Option<Arc<str>>,
    revision: Revision,
}

/// A row that was written or removed.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change<K, V> {
    /// Its key.
    pub key: K,
    /// The row before; `None` if it is new.
    pub old: Option<Arc<V>>,
    /// The row now; `None` if it was removed.
    pub new: Option<Arc<V>>,
}

/// How the rows are stored.
struct Layout<K, V> {
    machine: &'static str,
    table: Table<K, V>,
    keyspace: Keyspace,
    keyed: Option<Keyed>,
    /// Kept as a function, so that users of a snapshot need not repeat serde's bounds.
    decode_row: DecodeRow<K, V>,
}

type DecodeRow<K, V> = fn(Table<K, V>, &Keyspace, &[u8], &[u8]) -> Result<(K, V), Outcome>;

impl<K: Key, V> Snapshot<K, V> {
    /// The row with a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.rows.get(key).map(Arc::as_ref)
    }

    /// Whether there is a row with this key.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.rows.contains_key(key)
    }

    /// All rows, in the order of their keys.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.iter()
    }

    /// [`Self::all`], by the name that Rust's collections have for it.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.rows.iter().map(|(key, row)| (key, &**row))
    }

    /// The rows in a range of keys, in their order. A range that ends before it starts is empty.
    pub fn range(&self, range: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let is_valid = match (range.start_bound(), range.end_bound()) {
            (Included(start), Included(end)) => start <= end,
            (Included(start) | Excluded(start), Included(end) | Excluded(end)) => start < end,
            _ => true,
        };
        let rows = is_valid.then(|| self.rows.range(range));
        rows.into_iter().flatten().map(|(key, row)| (key, &**row))
    }

    /// The number of rows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.size()
    }

    /// Whether there is no row.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// A revision of the store at which the table had these rows.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Why the row with this key cannot be decoded, if so.
    pub(crate) fn error_of(&self, key: &K) -> Option<Arc<Error>> {
        self.undecodable.get(&self.layout.keyspace.encode(key).ok()?).cloned()
    }

    pub(super) fn empty(machine: &'static str, table: Table<K, V>) -> Self
    where
        V: Serialize + DeserializeOwned,
    {
        let keyspace = table.keyspace(&Keys::of(machine));
        let keyed = Keyed::table(&Keys::of(machine), table);
        let layout = Layout { machine, table, keyspace, keyed, decode_row: Table::decode_row };
        Self {
            layout: Arc::new(layout),
            rows: RedBlackTreeMapSync::new_sync(),
            undecodable: RedBlackTreeMapSync::new_sync(),
            mismatch: None,
            revision: Revision::NONE,
        }
    }

    fn apply_event(&mut self, kind: EventKind, kv: &KeyValue) -> Option<Change<K, V>> {
        if !kv.key.starts_with(&self.layout.keyspace.prefix) {
            return None;
        }
        self.undecodable.remove_mut(&kv.key);
        let decoded = match &self.mismatch {
            Some(reason) if kind == EventKind::Put => Err(reason.to_string()),
            _ => self.layout.decode(kind, kv),
        };
        let (key, new) = match decoded {
            Ok(decoded) => decoded,
            Err(reason) => {
                if kind == EventKind::Put {
                    let error = Error::Query { machine: self.layout.machine, reason };
                    if self.undecodable.is_empty() {
                        log_undecodable(&error);
                    }
                    self.undecodable.insert_mut(kv.key.clone(), Arc::new(error));
                }
                return None;
            }
        };
        let old = self.rows.get(&key).cloned();
        if let Some(row) = &new {
            self.rows.insert_mut(key.clone(), Arc::clone(row));
        } else if !self.rows.remove_mut(&key) {
            return None;
        }
        Some(Change { key, old, new })
    }
}

impl<K: Key, V: Send + Sync + 'static> View for Snapshot<K, V> {
    type Changes = Vec<Change<K, V>>;

    fn ranges(&self) -> Vec<KeyRange> {
        let rows = self.layout.keyspace.all();
        let end = self.layout.keyed.as_ref().map_or(rows.end, |keyed| successor(&keyed.record));
        vec![KeyRange::Span(rows.start, end)]
    }

    fn apply(&mut self, changes: &Changes) -> Self::Changes {
        self.revision = changes.revision;
        if let Some(keyed) = &self.layout.keyed
            && let Some((_, record)) = changes.events.iter().rfind(|(_, kv)| kv.key == keyed.record)
        {
            self.mismatch = keyed.difference(&record.value).map(Arc::from);
        }
        changes.events.iter().filter_map(|(kind, kv)| self.apply_event(*kind, kv)).collect()
    }

    fn changes_since(&self, earlier: &Self) -> Self::Changes {
        let mut changes = Vec::new();
        for (key, old) in &earlier.rows {
            if !self.rows.contains_key(key) {
                changes.push(Change { key: key.clone(), old: Some(Arc::clone(old)), new: None });
            }
        }
        for (key, new) in &self.rows {
            let old = earlier.rows.get(key);
            if old.is_none_or(|old| !Arc::ptr_eq(old, new)) {
                changes.push(Change {
                    key: key.clone(),
                    old: old.cloned(),
                    new: Some(Arc::clone(new)),
                });
            }
        }
        changes
    }

    fn undecodable(&self) -> Option<Arc<Error>> {
        self.undecodable.first().map(|(_, error)| Arc::clone(error))
    }
}

impl<K: Key, V> Clone for Snapshot<K, V> {
    fn clone(&self) -> Self {
        Self {
            layout: Arc::clone(&self.layout),
            rows: self.rows.clone(),
            undecodable: self.undecodable.clone(),
            mismatch: self.mismatch.clone(),
            revision: self.revision,
        }
    }
}

impl<K: Key, V> fmt::Debug for Snapshot<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshot")
            .field("revision", &self.revision)
            .field("len", &self.len())
            .finish_non_exhaustive()
    }
}

impl<K: Clone, V> Clone for Change<K, V> {
    fn clone(&self) -> Self {
        Self { key: self.key.clone(), old: self.old.clone(), new: self.new.clone() }
    }
}

impl<K: Key, V> Layout<K, V> {
    fn decode(&self, kind: EventKind, kv: &KeyValue) -> Result<(K, Option<Arc<V>>), String> {
        let decode = || match kind {
            EventKind::Put => (self.decode_row)(self.table, &self.keyspace, &kv.key, &kv.value)
                .map(|(key, row)| (key, Some(Arc::new(row)))),
            EventKind::Delete => self.keyspace.decode(&kv.key).map(|key| (key, None)),
        };
        let guard =
            Call::new("state machine", self.machine, "deserialize").stuck_after(Duration::MAX);
        guard.run(decode).map_err(|panic| panic.to_string())?.map_err(|failure| failure.text())
    }
}

fn log_undecodable(error: &Error) {
    tracing::warn!(error = %quorate_metrics::printable(error), "a mirror cannot follow a row");
}
