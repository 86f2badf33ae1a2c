//! Finds labelled items by a selector, and selectors by labels, without a look at all of them.
//!
//! Both indexes return candidates, which the caller still has to match. A scope is usually a namespace.

use super::Multimap;
use quorate_types::{Requirement, Selector};
use std::collections::btree_set::Iter;
use std::collections::{BTreeMap, BTreeSet};

type Labels = BTreeMap<String, String>;

/// Items by their labels.
#[derive(Clone, Debug)]
pub struct LabelIndex<T> {
    all: Multimap<String, T>,
    by_label: Multimap<String, T>,
}

impl<T: Clone + Ord> LabelIndex<T> {
    /// Adds an item.
    pub fn insert(&mut self, scope: &str, labels: &Labels, item: &T) {
        self.all.insert(scope.to_owned(), item.clone());
        for (label, value) in labels {
            self.by_label.insert(bucket(scope, label, value), item.clone());
        }
    }

    /// Removes an item that was added with these labels.
    pub fn remove(&mut self, scope: &str, labels: &Labels, item: &T) {
        self.all.remove(&scope.to_owned(), item);
        for (label, value) in labels {
            self.by_label.remove(&bucket(scope, label, value), item);
        }
    }

    /// The scopes that have items.
    pub fn scopes(&self) -> impl Iterator<Item = &String> {
        self.all.keys()
    }

    /// All items of a scope.
    pub fn all(&self, scope: &str) -> Iter<'_, T> {
        self.all.get(scope)
    }

    /// The number of items that a selector may match, and each of them once.
    pub fn candidates(
        &self,
        scope: &str,
        selector: &Selector,
    ) -> (usize, impl Iterator<Item = &T> + use<'_, T>) {
        let groups: Vec<Iter<'_, T>> = match narrowest(&self.by_label, scope, selector) {
            Some(buckets) => buckets.iter().map(|bucket| self.by_label.get(bucket)).collect(),
            None => vec![self.all(scope)],
        };
        (groups.iter().map(ExactSizeIterator::len).sum(), groups.into_iter().flatten())
    }
}

impl<T> Default for LabelIndex<T> {
    fn default() -> Self {
        Self { all: Multimap::default(), by_label: Multimap::default() }
    }
}

/// Items by their selectors. Each is filed under the required label that the fewest others use, so a label that all
/// selectors share does no harm.
#[derive(Clone, Debug)]
pub struct SelectorIndex<T> {
    /// Those that require no particular value, by scope.
    broad: Multimap<String, T>,
    by_label: Multimap<String, T>,
}

impl<T: Clone + Ord> SelectorIndex<T> {
    /// Adds an item that the scope does not have yet.
    pub fn insert(&mut self, scope: &str, selector: &Selector, item: &T) {
        let Some(buckets) = narrowest(&self.by_label, scope, selector) else {
            self.broad.insert(scope.to_owned(), item.clone());
            return;
        };
        for bucket in buckets {
            self.by_label.insert(bucket, item.clone());
        }
    }

    /// Removes an item that was added with this selector.
    pub fn remove(&mut self, scope: &str, selector: &Selector, item: &T) {
        self.broad.remove(&scope.to_owned(), item);
        for bucket in choices(scope, selector).flatten() {
            self.by_label.remove(&bucket, item);
        }
    }

    /// The items whose selectors may match these labels, each once.
    pub fn candidates(
        &self,
        scope: &str,
        labels: &Labels,
    ) -> impl Iterator<Item = &T> + use<'_, T> {
        let mut groups = Vec::new();
        if !self.by_label.is_empty() {
            for (label, value) in labels {
                groups.push(self.by_label.get(&bucket(scope, label, value)));
            }
        }
        self.broad.get(scope).chain(groups.into_iter().flatten())
    }
}

impl<T> Default for SelectorIndex<T> {
    fn default() -> Self {
        Self { broad: Multimap::default(), by_label: Multimap::default() }
    }
}

fn bucket(scope: &str, label: &str, value: &str) -> String {
    [scope, "/", label, "=", value].concat()
}

/// For each requirement that lists values, the buckets of these.
fn choices(scope: &str, selector: &Selector) -> impl Iterator<Item = BTreeSet<String>> {
    selector.requirements().iter().filter_map(move |requirement| {
        let Requirement::In(label, values) = requirement else { return None };
        Some(values.iter().map(|value| bucket(scope, label, value)).collect())
    })
}

/// The choice with the fewest items.
fn narrowest<T: Ord>(
    items: &Multimap<String, T>,
    scope: &str,
    selector: &Selector,
) -> Option<BTreeSet<String>> {
    choices(scope, selector)
        .min_by_key(|buckets| buckets.iter().map(|bucket| items.get(bucket).len()).sum::<usize>())
}
