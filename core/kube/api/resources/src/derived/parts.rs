//! What each object contributes to an aggregate.

use crate::{Excerpt, GroupKind, Object, ObjectKey, Revision};
use std::collections::BTreeMap;
use std::fmt;

/// State that consists of one part for each of many objects.
pub trait Aggregate {
    /// What one object contributes. It includes the object's name if [`Aggregate::replace`] needs that.
    type Part;

    /// The fields that [`Aggregate::derive`] reads, besides metadata.
    const FIELDS: Excerpt = Excerpt::Whole;

    /// The part of an object; `None` if it has none. It must not depend on other objects. `old` is the object's
    /// part so far, from which whatever is costly and unchanged can be taken.
    fn derive(&self, object: &Object, old: Option<&Self::Part>) -> Option<Self::Part>;

    /// Takes out an object's old part and puts in its new one. At least one is given.
    fn replace(&mut self, old: Option<&Self::Part>, new: Option<&Self::Part>);

    /// Whether two parts of an object have the same effect, so that the old one can stay.
    fn is_same(_old: &Self::Part, _new: &Self::Part) -> bool {
        false
    }
}

/// An aggregate, with the part and the revision of each object.
pub struct Derived<A: Aggregate, K = (GroupKind, ObjectKey)> {
    aggregate: A,
    entries: BTreeMap<K, Entry<A::Part>>,
    derivations: u64,
}

struct Entry<P> {
    revision: Option<Revision>,
    part: Option<P>,
}

impl<A: Aggregate, K: Ord> Derived<A, K> {
    /// Begins with an aggregate of no objects.
    pub fn new(aggregate: A) -> Self {
        Self { aggregate, entries: BTreeMap::new(), derivations: 0 }
    }

    /// The aggregate of all objects.
    pub fn aggregate(&self) -> &A {
        &self.aggregate
    }

    /// The same, for example to take its notes of what has changed.
    pub fn aggregate_mut(&mut self) -> &mut A {
        &mut self.aggregate
    }

    /// The part of one object.
    pub fn part(&self, key: &K) -> Option<&A::Part> {
        self.entries.get(key)?.part.as_ref()
    }

    /// All parts, sorted by key.
    pub fn parts(&self) -> impl Iterator<Item = (&K, &A::Part)> {
        self.entries.iter().filter_map(|(key, entry)| Some((key, entry.part.as_ref()?)))
    }

    /// How many objects were passed to [`Aggregate::derive`] so far.
    pub fn derivations(&self) -> u64 {
        self.derivations
    }

    /// Records the current state of an object, which is `None` if it was deleted. Returns whether the aggregate
    /// has changed. An object whose revision is known already costs one lookup.
    pub fn update(&mut self, key: K, object: Option<&Object>) -> bool {
        let Some(object) = object else { return self.remove(&key) };
        let revision = object.metadata.resource_version;
        let known = self.entries.get(&key).and_then(|entry| entry.revision);
        if revision.is_some() && revision == known {
            return false;
        }
        self.derivations += 1;
        let part = self.aggregate.derive(object, self.part(&key));
        self.set(key, revision, part)
    }

    pub(super) fn set(
        &mut self,
        key: K,
        revision: Option<Revision>,
        part: Option<A::Part>,
    ) -> bool {
        let entry = self.entries.entry(key).or_insert(Entry { revision, part: None });
        entry.revision = revision;
        match (&entry.part, &part) {
            (None, None) => return false,
            (Some(old), Some(new)) if A::is_same(old, new) => return false,
            (old, new) => self.aggregate.replace(old.as_ref(), new.as_ref()),
        }
        entry.part = part;
        true
    }

    pub(super) fn remove(&mut self, key: &K) -> bool {
        let Some(old) = self.entries.remove(key).and_then(|entry| entry.part) else { return false };
        self.aggregate.replace(Some(&old), None);
        true
    }

    /// The keys of all objects, including those without a part.
    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &K> {
        self.entries.keys()
    }

    pub(super) fn contains(&self, key: &K) -> bool {
        self.entries.contains_key(key)
    }
}

impl<A: Aggregate + Default, K: Ord> Default for Derived<A, K> {
    fn default() -> Self {
        Self::new(A::default())
    }
}

impl<A: Aggregate, K> fmt::Debug for Derived<A, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Derived").field("objects", &self.entries.len()).finish_non_exhaustive()
    }
}
