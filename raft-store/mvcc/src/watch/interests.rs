//! An index of the ranges that are watched, to find the watchers of a key. Pure.
//!
//! Most watches are of one key or of a prefix. Both are found by lookups, however many watches
//! there are. All other ranges are compared with the key one by one.

use bytes::Bytes;
use quorate_store::KeyRange;
use std::collections::{BTreeMap, BTreeSet};

/// Watcher ids, found by the keys that they watch.
#[derive(Debug, Default)]
pub(crate) struct Interests {
    keys: BTreeMap<Bytes, BTreeSet<u64>>,
    prefixes: BTreeMap<Bytes, BTreeSet<u64>>,
    /// Number of watched prefixes of each length.
    lengths: BTreeMap<usize, usize>,
    others: BTreeMap<u64, KeyRange>,
}

impl Interests {
    pub(crate) fn add(&mut self, watcher: u64, range: &KeyRange) {
        match (range, prefix(range)) {
            (KeyRange::Key(key), _) => {
                self.keys.entry(key.clone()).or_default().insert(watcher);
            }
            (_, Some(prefix)) => {
                let watchers = self.prefixes.entry(prefix.clone()).or_default();
                if watchers.is_empty() {
                    *self.lengths.entry(prefix.len()).or_default() += 1;
                }
                watchers.insert(watcher);
            }
            _ => {
                self.others.insert(watcher, range.clone());
            }
        }
    }

    pub(crate) fn remove(&mut self, watcher: u64, range: &KeyRange) {
        match (range, prefix(range)) {
            (KeyRange::Key(key), _) => {
                forget(&mut self.keys, key, watcher);
            }
            (_, Some(prefix)) => {
                if forget(&mut self.prefixes, prefix, watcher)
                    && let Some(count) = self.lengths.get_mut(&prefix.len())
                {
                    *count -= 1;
                    self.lengths.retain(|_, count| *count > 0);
                }
            }
            _ => {
                self.others.remove(&watcher);
            }
        }
    }

    /// Calls `visit` with every watcher of a key, once each.
    pub(crate) fn of(&self, key: &[u8], mut visit: impl FnMut(u64)) {
        let prefixes = self.lengths.range(..=key.len()).map(|(length, _)| &key[..*length]);
        let groups = self.keys.get(key).into_iter();
        let groups = groups.chain(prefixes.filter_map(|prefix| self.prefixes.get(prefix)));
        groups.flatten().for_each(|watcher| visit(*watcher));
        let others = self.others.iter().filter(|(_, range)| range.contains(key));
        others.for_each(|(watcher, _)| visit(*watcher));
    }
}

/// The common prefix of a range, if the range contains exactly the keys with that prefix.
fn prefix(range: &KeyRange) -> Option<&Bytes> {
    let (KeyRange::Span(start, _) | KeyRange::From(start)) = range else { return None };
    (KeyRange::prefix(start.clone()) == *range).then_some(start)
}

/// Removes a watcher from its group; returns whether the group is empty then.
fn forget(groups: &mut BTreeMap<Bytes, BTreeSet<u64>>, key: &Bytes, watcher: u64) -> bool {
    let Some(group) = groups.get_mut(key) else { return false };
    group.remove(&watcher);
    group.is_empty() && groups.remove(key).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn key() -> impl Strategy<Value = Bytes> {
        vec(prop_oneof![Just(b'a'), Just(b'b'), Just(0xff)], 0..4).prop_map(Bytes::from)
    }

    fn range() -> impl Strategy<Value = KeyRange> {
        prop_oneof![
            key().prop_map(KeyRange::Key),
            key().prop_map(KeyRange::prefix),
            key().prop_map(KeyRange::From),
            (key(), key()).prop_map(|(start, end)| KeyRange::Span(start, end)),
        ]
    }

    proptest! {
        #[test]
        fn each_watcher_of_a_key_is_found_once(
            ranges in vec((range(), any::<bool>()), 0..12),
            key in key(),
        ) {
            let mut interests = Interests::default();
            for (watcher, (range, _)) in (0..).zip(&ranges) {
                interests.add(watcher, range);
            }
            for (watcher, (range, _)) in (0..).zip(&ranges).filter(|(_, (_, stays))| !stays) {
                interests.remove(watcher, range);
            }
            let mut found = Vec::new();
            interests.of(&key, |watcher| found.push(watcher));
            found.sort_unstable();
            let watches = |(range, stays): &(KeyRange, bool)| *stays && range.contains(&key);
            let expected: Vec<u64> = (0..)
                .zip(&ranges)
                .filter(|(_, watched)| watches(watched))
                .map(|(watcher, _)| watcher)
                .collect();
            prop_assert_eq!(found, expected);
            if ranges.iter().all(|(_, stays)| !stays) {
                let Interests { keys, prefixes, lengths, others } = interests;
                let empty = keys.is_empty() && prefixes.is_empty() && lengths.is_empty();
                prop_assert!(empty && others.is_empty());
            }
        }
    }
}
