//! Totals over pods or nodes that are updated with each change, so that they need not be recounted.

use std::collections::{BTreeMap, BTreeSet};

/// Items by name, with totals over them. Invariant: the totals always equal those of the current
/// items.
pub(crate) trait Totals {
    /// The data of one item.
    type Item;

    fn items(&mut self) -> &mut BTreeMap<String, Self::Item>;

    /// Adds an item to the totals, or subtracts it.
    fn count(&mut self, name: &str, item: &Self::Item, adds: bool);

    /// Replaces an item; `None` removes it.
    fn put(&mut self, name: String, item: Option<Self::Item>) {
        if let Some(old) = self.items().remove(&name) {
            self.count(&name, &old, false);
        }
        if let Some(new) = item {
            self.count(&name, &new, true);
            self.items().insert(name, new);
        }
    }
}

/// Adds a number to a total, or subtracts it.
pub(crate) fn add(total: &mut usize, number: usize, adds: bool) {
    *total = if adds { *total + number } else { *total - number };
}

/// Counts a key once more, or once less. Keys with a count of zero are left out.
pub(crate) fn tally<K: Clone + Ord>(counts: &mut BTreeMap<K, usize>, key: &K, adds: bool) {
    let count = counts.entry(key.clone()).or_default();
    add(count, 1, adds);
    if *count == 0 {
        counts.remove(key);
    }
}

/// Adds an item to a set or removes it, if `belongs`.
pub(crate) fn file<T: Ord>(set: &mut BTreeSet<T>, one: T, belongs: bool, adds: bool) {
    if belongs && adds {
        set.insert(one);
    } else if belongs {
        set.remove(&one);
    }
}
