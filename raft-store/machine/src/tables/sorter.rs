//! Picks and sorts keys of the store by the `Ord` of their types.
//!
//! Invariant: the order is total. Keys that are equal but stored differently come in the order of their bytes, and those that
//! cannot be decoded come last.

use super::Keyspace;
use crate::span::Span;
use bytes::Bytes;
use quorate_codec::Key;
use quorate_codec::key::{self, Order};
use std::cmp::Ordering;
use std::marker::PhantomData;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

/// A row of a table or an entry of an index.
pub(crate) struct Entry {
    /// Its key in the store.
    pub(crate) key: Bytes,
    /// The store's key of the row.
    pub(crate) row: Bytes,
    /// What it is sorted by: the key of a row, or the prefix of an index, the whole index key, and the key of the row.
    pub(crate) position: Bytes,
}

/// Which keys are wanted.
pub(crate) enum Filter<I> {
    All,
    Range(Bound<I>, Bound<I>),
    /// The encoded first fields.
    Prefix(Vec<u8>),
}

/// A [`Filter`] and an order, without their types.
pub(crate) trait Sorter: Send + Sync {
    /// The wanted entries, in order.
    fn sort(&self, entries: Vec<Entry>) -> Vec<Entry>;

    /// Compares two [positions](Entry::position).
    fn compare(&self, first: &[u8], second: &[u8]) -> Ordering;
}

/// Sorts by a key of type `I`, and then by that of the row, which has the type `K`.
struct Typed<I, K> {
    keyspace: Keyspace,
    filter: Filter<I>,
    /// Decides in place of the filter for keys that cannot be decoded.
    by_bytes: Span,
    /// Whether the keys of the rows can be compared as bytes. Those of the map have to be.
    are_rows_sorted: bool,
    rows: PhantomData<fn() -> K>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank<I, K> {
    key: Result<I, ()>,
    row: Result<K, ()>,
    row_bytes: Vec<u8>,
}

impl Entry {
    pub(crate) fn of_row(key: Bytes) -> Self {
        Self { row: key.clone(), position: key.clone(), key }
    }
}

pub(super) fn new<I: Key, K: Key>(
    keyspace: Keyspace,
    filter: Filter<I>,
    by_bytes: Span,
) -> Arc<dyn Sorter> {
    let are_rows_sorted = Order::of::<K>() == Order::Sorted;
    Arc::new(Typed::<I, K> { keyspace, filter, by_bytes, are_rows_sorted, rows: PhantomData })
}

impl<I: Key, K: Key> Typed<I, K> {
    fn rank(&self, position: &[u8]) -> Rank<I, K> {
        let encoded = self.keyspace.relative(position);
        let mut rest = encoded;
        let key = key::take::<I>(&mut rest).map_err(drop);
        if let Ok(key) = &key {
            Order::observe_read(key, &encoded[..encoded.len() - rest.len()]);
        }
        let row = if self.are_rows_sorted { Err(()) } else { key::from_slice(rest).map_err(drop) };
        if let Ok(row) = &row {
            Order::observe_read(row, rest);
        }
        Rank { key, row, row_bytes: rest.to_vec() }
    }

    fn wants(&self, rank: &Rank<I, K>, entry: &Entry) -> bool {
        let Ok(key) = &rank.key else { return self.by_bytes.contains(&entry.key) };
        match &self.filter {
            Filter::All => true,
            Filter::Range(start, end) => (start.as_ref(), end.as_ref()).contains(key),
            Filter::Prefix(prefix) => key::begins_with(key, prefix),
        }
    }
}

impl<I: Key, K: Key> Sorter for Typed<I, K> {
    fn sort(&self, entries: Vec<Entry>) -> Vec<Entry> {
        let ranked = entries.into_iter().map(|entry| (self.rank(&entry.position), entry));
        let mut ranked: Vec<_> = ranked.filter(|(rank, entry)| self.wants(rank, entry)).collect();
        ranked.sort_by(|a, b| a.0.cmp(&b.0).then_with(|| a.1.position.cmp(&b.1.position)));
        // A row may have several equal keys in an index.
        ranked.dedup_by(|a, b| a.1.row == b.1.row && a.0.cmp(&b.0).is_eq());
        if !ranked.is_empty() {
            Order::warn::<I>(&self.keyspace.prefix);
            Order::warn::<K>(&self.keyspace.prefix);
        }
        ranked.into_iter().map(|(_, entry)| entry).collect()
    }

    fn compare(&self, first: &[u8], second: &[u8]) -> Ordering {
        self.rank(first).cmp(&self.rank(second)).then_with(|| first.cmp(second))
    }
}
