//! Finds keys by their `Ord`, also where their bytes sort differently.
//!
//! Invariant: a lookup without a [`Sorter`] is a span whose keys are exactly the wanted ones, in their order.

use super::Keyspace;
use super::sorter::{Entry, Filter, Sorter};
use crate::overlay::Overlay;
use crate::schema::DeclaredIndex;
use crate::source::Source;
use crate::span::Span;
use crate::wire::Outcome;
use crate::{AsKey, Prefix};
use bytes::Bytes;
use quorate_codec::Key;
use quorate_codec::key::Order;
use std::ops::Bound::{self, Included};
use std::ops::RangeBounds;
use std::sync::Arc;

/// Some keys of a table, or some entries of an index.
#[derive(Clone, Default)]
pub(crate) struct Lookup {
    /// The keys of the store that have to be read.
    pub(crate) span: Span,
    pub(crate) sorter: Option<Arc<dyn Sorter>>,
}

/// Makes lookups for a keyspace whose keys begin with an `I`.
pub(crate) struct Finder<'a, I> {
    keyspace: &'a Keyspace,
    /// Whether the keys with the same bytes for their `I` are stored in their order.
    are_ties_sorted: bool,
    sorter: fn(Keyspace, Filter<I>, Span) -> Arc<dyn Sorter>,
}

impl Keyspace {
    /// For the rows of a table.
    pub(crate) fn rows<K: Key>(&self) -> Finder<'_, K> {
        Finder { keyspace: self, are_ties_sorted: true, sorter: super::sorter::new::<K, ()> }
    }

    /// For the entries of an index, on a table with keys of type `K`.
    pub(crate) fn entries<I: Key, K: Key>(&self, is_unique: bool) -> Finder<'_, I> {
        let are_ties_sorted = is_unique || Order::of::<K>() == Order::Sorted;
        Finder { keyspace: self, are_ties_sorted, sorter: super::sorter::new::<I, K> }
    }

    /// The key of the store under which `key` is stored, or is to be. That is `encoded`, unless only an equal key is stored.
    pub(crate) fn locate<K: Key>(
        &self,
        overlay: &Overlay<'_>,
        key: &(impl AsKey<K> + ?Sized),
        encoded: Bytes,
    ) -> Bytes {
        if !is_ambiguous(key) || overlay.get(&encoded).is_some() {
            return encoded;
        }
        self.equal_keys(overlay, &key.to_owned()).next().unwrap_or(encoded)
    }

    /// The keys of the store that are equal to `key`. It reads them all.
    pub(crate) fn equal_keys<K: Key>(
        &self,
        overlay: &Overlay<'_>,
        key: &K,
    ) -> impl Iterator<Item = Bytes> {
        Order::warn::<K>(&self.prefix);
        let stored = overlay.range(self.all()).map(|(stored, _)| stored);
        stored.filter(|stored| self.decode::<K>(stored).is_ok_and(|other| other.cmp(key).is_eq()))
    }
}

/// Whether an equal key may be stored with other bytes.
pub(crate) fn is_ambiguous<K: Key>(key: &(impl AsKey<K> + ?Sized)) -> bool {
    // Only the second question copies the key, so ordinary types are spared that.
    Order::of::<K>() == Order::Ambiguous && Order::with(key) == Order::Ambiguous
}

impl<I: Key> Finder<'_, I> {
    pub(crate) fn equal(&self, key: &(impl AsKey<I> + ?Sized)) -> Result<Lookup, Outcome> {
        let span = self.keyspace.equal(key)?;
        if !is_ambiguous(key) {
            return Ok(self.exactly(span));
        }
        Ok(self.scan(Filter::Range(Included(key.to_owned()), Included(key.to_owned())), span))
    }

    pub(crate) fn range(&self, range: &impl RangeBounds<I>) -> Result<Lookup, Outcome> {
        let span = self.keyspace.range(range)?;
        let bounds = [range.start_bound(), range.end_bound()];
        let is_sorted = |bound: Bound<&I>| match bound {
            Included(key) | Bound::Excluded(key) => Order::with(key) == Order::Sorted,
            Bound::Unbounded => Order::of::<I>() == Order::Sorted,
        };
        if bounds.into_iter().all(is_sorted) {
            return Ok(self.exactly(span));
        }
        Ok(self.scan(Filter::Range(bounds[0].cloned(), bounds[1].cloned()), span))
    }

    pub(crate) fn beginning_with<const FIELDS: usize>(
        &self,
        prefix: &(impl Prefix<I, FIELDS> + ?Sized),
    ) -> Result<Lookup, Outcome> {
        let span = self.keyspace.beginning_with(prefix)?;
        Ok(match Order::of::<I>() {
            Order::Sorted => self.exactly(span),
            Order::Unsorted => self.sorted(span),
            Order::Ambiguous => {
                self.scan(Filter::Prefix(self.keyspace.relative(&span.start).to_vec()), span)
            }
        })
    }

    /// For a span that has the wanted keys, in the order of their `I`.
    fn exactly(&self, span: Span) -> Lookup {
        if self.are_ties_sorted { Lookup::from(span) } else { self.sorted(span) }
    }

    /// For a span that has the wanted keys in any order.
    fn sorted(&self, span: Span) -> Lookup {
        let sorter = (self.sorter)(self.keyspace.clone(), Filter::All, span.clone());
        Lookup { span, sorter: Some(sorter) }
    }

    /// For keys that may be anywhere.
    fn scan(&self, filter: Filter<I>, by_bytes: Span) -> Lookup {
        let sorter = (self.sorter)(self.keyspace.clone(), filter, by_bytes);
        Lookup { span: self.keyspace.all(), sorter: Some(sorter) }
    }
}

impl From<Span> for Lookup {
    fn from(span: Span) -> Self {
        Self { span, sorter: None }
    }
}

impl Lookup {
    /// All that it finds during a command, in order. `index` is the one that it is for, if any.
    pub(crate) fn entries(
        self,
        overlay: &Overlay<'_>,
        index: Option<&DeclaredIndex>,
    ) -> Vec<Entry> {
        let entry = |(key, value): (Bytes, Bytes)| match index {
            Some(index) => index.entry(key, &value, |row| overlay.get(row)),
            None => Entry::of_row(key),
        };
        let entries = overlay.range(self.span).map(entry).collect();
        match self.sorter {
            Some(sorter) => sorter.sort(entries),
            None => entries,
        }
    }
}
