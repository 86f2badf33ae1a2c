//! Finds the item that a key stands for, where equal keys may be stored with different bytes.
//!
//! Invariant: an item that is stored with the bytes of the key is preferred, so each of two equal ones can be reached.

use crate::Error;
use crate::context::Context;
use bytes::Bytes;
use quorate_codec::Key;
use quorate_codec::key::{self, Order};
use quorate_store::RangeRequest;
use std::collections::{BTreeMap, BTreeSet};

impl Context {
    /// The encoded key of the item, as far as the view knows.
    pub(crate) fn locate<K: Key>(&self, key: &K) -> Result<Vec<u8>, quorate_codec::Error> {
        let encoded = key::to_vec(key)?;
        if !is_ambiguous(key) || self.has_item(&encoded) {
            return Ok(encoded);
        }
        Order::warn::<K>(&self.keys.items);
        // The application's code must not run under the lock.
        let items = self.view.borrow().items.clone();
        let is_equal =
            |other: &[u8]| key::from_slice::<K>(other).is_ok_and(|it| it.cmp(key).is_eq());
        // An item that has been removed counts while it has grants.
        let equal = items.iter().filter(|(other, _)| is_equal(other));
        let found = equal.min_by_key(|(other, item)| (item.row.is_none(), **other != encoded));
        Ok(found.map_or(encoded, |(other, _)| other.to_vec()))
    }

    /// The encoded key of the item, also if that has not reached the view yet.
    pub(crate) async fn locate_in_store<K: Key>(&self, key: &K) -> Result<Bytes, Error> {
        let encoded = Bytes::from(key::to_vec(key)?);
        if !is_ambiguous(key) {
            return Ok(encoded);
        }
        let located = self.merge_equal::<K>(vec![(encoded.clone(), Bytes::new())]).await?;
        Ok(located.into_keys().next().unwrap_or(encoded))
    }

    /// Gives each item the key of a stored or an earlier one that is equal. The last value of a key wins.
    pub(crate) async fn merge_equal<K: Key>(
        &self,
        items: Vec<(Bytes, Bytes)>,
    ) -> Result<BTreeMap<Bytes, Bytes>, Error> {
        if Order::of::<K>() != Order::Ambiguous || items.iter().all(|(key, _)| self.has_item(key)) {
            return Ok(items.into_iter().collect());
        }
        Order::warn::<K>(&self.keys.items);
        let stored = self.read_keys(RangeRequest::prefix(self.keys.items.clone())).await?;
        let stored: BTreeSet<_> =
            stored.iter().map(|kv| kv.key.slice(self.keys.items.len()..)).collect();
        let mut known = BTreeMap::new();
        for encoded in &stored {
            if let Ok(key) = key::from_slice::<K>(encoded) {
                known.entry(key).or_insert_with(|| encoded.clone());
            }
        }
        let mut merged = BTreeMap::new();
        for (mut encoded, value) in items {
            if !stored.contains(&encoded)
                && let Ok(key) = key::from_slice::<K>(&encoded)
            {
                encoded = known.entry(key).or_insert(encoded).clone();
            }
            merged.insert(encoded, value);
        }
        Ok(merged)
    }

    fn has_item(&self, key: &[u8]) -> bool {
        self.view.borrow().items.get(key).is_some_and(|item| item.row.is_some())
    }
}

/// Only the second question copies the key, so ordinary types are spared that.
fn is_ambiguous<K: Key>(key: &K) -> bool {
    Order::of::<K>() == Order::Ambiguous && Order::with(key) == Order::Ambiguous
}
