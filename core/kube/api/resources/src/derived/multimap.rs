//! Maps that find what depends on a changed object.

use std::borrow::Borrow;
use std::collections::btree_set::Iter;
use std::collections::{BTreeMap, BTreeSet};

/// A sorted set of values for each key. Keys without values are left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Multimap<K, V>(BTreeMap<K, BTreeSet<V>>);

impl<K: Ord, V: Ord> Multimap<K, V> {
    /// Adds a value. Returns whether the key is new.
    pub fn insert(&mut self, key: K, value: V) -> bool {
        let values = self.0.entry(key).or_default();
        values.insert(value) && values.len() == 1
    }

    /// Removes a value. Returns whether it was the last of its key.
    pub fn remove(&mut self, key: &K, value: &V) -> bool {
        let Some(values) = self.0.get_mut(key) else { return false };
        values.remove(value);
        let was_last = values.is_empty();
        if was_last {
            self.0.remove(key);
        }
        was_last
    }

    /// Removes a key, and returns its values.
    pub fn take(&mut self, key: &K) -> BTreeSet<V> {
        self.0.remove(key).unwrap_or_default()
    }

    /// The values of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Iter<'_, V>
    where
        K: Borrow<Q>,
    {
        self.0.get(key).map(BTreeSet::iter).unwrap_or_default()
    }

    /// Whether a key has values.
    pub fn contains_key(&self, key: &K) -> bool {
        self.0.contains_key(key)
    }

    /// All keys.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.keys()
    }

    /// Whether there are no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<K, V> Default for Multimap<K, V> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

/// References from sources to targets, which can be looked up from both ends.
#[derive(Clone, Debug)]
pub struct Relation<S, T> {
    targets: Multimap<S, T>,
    sources: Multimap<T, S>,
}

impl<S: Clone + Ord, T: Clone + Ord> Relation<S, T> {
    /// Replaces the targets of a source, and returns the former ones.
    pub fn set_targets(&mut self, source: &S, targets: impl IntoIterator<Item = T>) -> BTreeSet<T> {
        relink(&mut self.targets, &mut self.sources, source, targets)
    }

    /// Replaces the sources of a target, and returns the former ones.
    pub fn set_sources(&mut self, target: &T, sources: impl IntoIterator<Item = S>) -> BTreeSet<S> {
        relink(&mut self.sources, &mut self.targets, target, sources)
    }

    /// What a source refers to.
    pub fn targets(&self, source: &S) -> Iter<'_, T> {
        self.targets.get(source)
    }

    /// What refers to a target.
    pub fn sources(&self, target: &T) -> Iter<'_, S> {
        self.sources.get(target)
    }

    /// Whether anything refers to a target.
    pub fn is_target(&self, target: &T) -> bool {
        self.sources.contains_key(target)
    }
}

impl<S, T> Default for Relation<S, T> {
    fn default() -> Self {
        Self { targets: Multimap::default(), sources: Multimap::default() }
    }
}

fn relink<A: Clone + Ord, B: Clone + Ord>(
    forward: &mut Multimap<A, B>,
    backward: &mut Multimap<B, A>,
    key: &A,
    values: impl IntoIterator<Item = B>,
) -> BTreeSet<B> {
    let former = forward.take(key);
    for value in &former {
        backward.remove(value, key);
    }
    for value in values {
        forward.insert(key.clone(), value.clone());
        backward.insert(value, key.clone());
    }
    former
}
