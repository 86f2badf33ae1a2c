//! Finds stored keys that are equal to another one, but have other bytes.
//!
//! That takes a scan. A command that needs many keeps the keys sorted instead, so that a bulk insert is not quadratic.
//!
//! Invariant: the sorted keys include all that exist, because a command looks for each key before it creates it.

use super::{Keyspace, is_ambiguous};
use crate::AsKey;
use crate::draft::Draft;
use crate::source::Source;
use bytes::Bytes;
use quorate_codec::Key;
use quorate_codec::key::Order;
use std::any::{Any, TypeId};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// To sort the keys costs about as much as this many scans.
const MAX_SCANS: usize = 4;

/// The [`Searches`] of a command, by the prefix and the type of the keys.
#[derive(Default)]
pub(crate) struct EqualKeys(RefCell<BTreeMap<(Bytes, TypeId), Box<dyn Any>>>);

struct Searches<K> {
    count: usize,
    /// The keys of the store that exist, or may have been created.
    sorted: Option<BTreeMap<K, BTreeSet<Bytes>>>,
}

impl Keyspace {
    /// The key of the store under which `key` is stored, or is to be. That is `encoded`, unless only an equal key is stored.
    pub(crate) fn locate<K: Key>(
        &self,
        draft: &Draft<'_>,
        key: &(impl AsKey<K> + ?Sized),
        encoded: Bytes,
    ) -> Bytes {
        if !is_ambiguous(key) || draft.overlay.get(&encoded).is_some() {
            return encoded;
        }
        self.equal_keys(draft, key.to_owned(), &encoded).into_iter().next().unwrap_or(encoded)
    }

    /// The other keys of the store that are equal to `key`, whose own is `encoded`, in the order of their bytes.
    pub(crate) fn equal_keys<K: Key>(
        &self,
        draft: &Draft<'_>,
        key: K,
        encoded: &[u8],
    ) -> Vec<Bytes> {
        Order::warn::<K>(&self.prefix);
        let mut all = draft.equal_keys.0.borrow_mut();
        let searches = all
            .entry((self.prefix.clone(), TypeId::of::<K>()))
            .or_insert_with(|| Box::new(Searches::<K> { count: 0, sorted: None }))
            .downcast_mut::<Searches<K>>()
            .expect("they are filed by their type");
        let stored = || {
            let keys = draft.overlay.range(self.all());
            keys.filter_map(|(stored, _)| Some((self.decode::<K>(&stored).ok()?, stored)))
        };
        searches.count += 1;
        if searches.count <= MAX_SCANS {
            let equal =
                stored().filter(|(other, stored)| stored != encoded && other.cmp(&key).is_eq());
            return equal.map(|(_, stored)| stored).collect();
        }
        let sorted = searches.sorted.get_or_insert_with(|| {
            let mut sorted = BTreeMap::<K, BTreeSet<Bytes>>::new();
            for (key, stored) in stored() {
                sorted.entry(key).or_default().insert(stored);
            }
            sorted
        });
        let equal = sorted.entry(key).or_default();
        equal.insert(Bytes::copy_from_slice(encoded));
        equal
            .iter()
            .filter(|&it| it != encoded && draft.overlay.get(it).is_some())
            .cloned()
            .collect()
    }
}
