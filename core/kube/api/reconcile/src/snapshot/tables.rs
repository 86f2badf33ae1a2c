//! The persistent maps of a snapshot: by kind and key, by owner, by indexed value.

use super::cached_object::CachedObject;
use super::labels::LabelIndex;
use crate::index;
use quorate_metrics::guard::Call;
use quorate_resources::{Excerpt, Object};
use quorate_types::{GroupKind, ObjectKey, Selector, Uid};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// A field index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Definition {
    pub(crate) name: &'static str,
    pub(crate) values: Values,
}

/// The values of an object in an index.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Values {
    /// One at most.
    One(fn(&Object) -> Option<String>),
    /// Any number.
    Many(fn(&Object) -> Vec<String>),
}

impl Values {
    /// An object for which the function panics has no values, and the cache goes on.
    pub(crate) fn of(self, object: &Object) -> Vec<String> {
        let values = || match self {
            Self::One(value) => value(object).into_iter().collect(),
            Self::Many(values) => values(object),
        };
        let call = Call::new("index", &object.kind, "values").on(&object.metadata.name);
        call.stuck_after(Duration::MAX).run(values).unwrap_or_default()
    }
}

/// All tables share one copy of each kind and key, because names take a good part of the memory of
/// an idle cluster.
type Table = RedBlackTreeMapSync<Arc<ObjectKey>, Arc<CachedObject>>;
type Group = RedBlackTreeSetSync<Arc<CachedObject>>;
type Index = RedBlackTreeMapSync<String, Group>;

#[derive(Clone, Debug)]
pub(super) struct Tables {
    kinds: RedBlackTreeMapSync<Arc<GroupKind>, Table>,
    /// Only the kind and key, which stay the same when the object changes: this is the largest of
    /// the maps, and otherwise every heartbeat would copy a part of it.
    uids: RedBlackTreeMapSync<Uid, (Arc<GroupKind>, Arc<ObjectKey>)>,
    owners: RedBlackTreeMapSync<Uid, Group>,
    indexes: RedBlackTreeMapSync<&'static str, Index>,
    labels: LabelIndex,
    definitions: Arc<[Definition]>,
}

impl Tables {
    pub(super) fn new(definitions: Arc<[Definition]>) -> Self {
        Self {
            kinds: RedBlackTreeMapSync::new_sync(),
            uids: RedBlackTreeMapSync::new_sync(),
            owners: RedBlackTreeMapSync::new_sync(),
            indexes: RedBlackTreeMapSync::new_sync(),
            labels: LabelIndex::default(),
            definitions,
        }
    }

    /// The fields of an object that the tables depend on.
    pub(super) fn looked_at(&self) -> Excerpt {
        index::looked_at(&self.definitions)
    }

    pub(super) fn entry(&self, kind: &GroupKind, key: &ObjectKey) -> Option<&Arc<CachedObject>> {
        self.kinds.get(kind)?.get(key)
    }

    pub(super) fn by_uid(&self, uid: &Uid) -> Option<&Arc<CachedObject>> {
        let (kind, key) = self.uids.get(uid)?;
        self.entry(kind, key)
    }

    pub(super) fn has_any(&self, kind: &GroupKind) -> bool {
        self.kinds.contains_key(kind)
    }

    pub(super) fn kinds(&self) -> impl Iterator<Item = &GroupKind> {
        self.kinds.keys().map(|kind| &**kind)
    }

    /// A kind and a key, as the copies that existing entries have, if there are any.
    pub(super) fn shared(
        &self,
        kind: &GroupKind,
        key: ObjectKey,
    ) -> (Arc<GroupKind>, Arc<ObjectKey>) {
        match self.kinds.get_key_value(kind) {
            Some((kind, table)) => {
                let known = table.get_key_value(&key).map(|(key, _)| Arc::clone(key));
                (Arc::clone(kind), known.unwrap_or_else(|| Arc::new(key)))
            }
            None => (Arc::new(kind.clone()), Arc::new(key)),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.kinds.values().map(RedBlackTreeMapSync::size).sum()
    }

    pub(super) fn count(&self, kind: &GroupKind) -> usize {
        self.kinds.get(kind).map_or(0, RedBlackTreeMapSync::size)
    }

    pub(super) fn of_kind(
        &self,
        kind: &GroupKind,
    ) -> impl Iterator<Item = &Arc<CachedObject>> + use<'_> {
        self.kinds.get(kind).into_iter().flat_map(RedBlackTreeMapSync::values)
    }

    pub(super) fn in_namespace(
        &self,
        kind: &GroupKind,
        namespace: &str,
    ) -> impl Iterator<Item = &Arc<CachedObject>> + use<'_> {
        let start = ObjectKey::namespaced(namespace, "");
        let namespace = start.namespace.clone();
        self.kinds
            .get(kind)
            .into_iter()
            .flat_map(move |table| table.range::<ObjectKey, _>(start.clone()..))
            .take_while(move |(key, _)| key.namespace == namespace)
            .map(|(_, entry)| entry)
    }

    pub(super) fn between(
        &self,
        kind: &GroupKind,
        range: RangeInclusive<ObjectKey>,
    ) -> impl DoubleEndedIterator<Item = &Arc<CachedObject>> + use<'_> {
        let entries = self.kinds.get(kind).map(|table| table.range::<ObjectKey, _>(range));
        entries.into_iter().flatten().map(|(_, entry)| entry)
    }

    /// The objects of a kind in one namespace whose labels match, sorted by name.
    pub(super) fn selected(
        &self,
        kind: &GroupKind,
        namespace: &str,
        selector: &Selector,
    ) -> Vec<&Arc<CachedObject>> {
        let matches =
            |entry: &&Arc<CachedObject>| selector.matches_map(&entry.object().metadata.labels);
        let Some(keys) = self.labelled(kind, Some(namespace), selector) else {
            return self.in_namespace(kind, namespace).filter(matches).collect();
        };
        let mut found: Vec<_> =
            keys.filter_map(|key| self.entry(kind, key)).filter(matches).collect();
        found.sort();
        found
    }

    /// See [`LabelIndex::candidates`].
    pub(super) fn labelled(
        &self,
        kind: &GroupKind,
        namespace: Option<&str>,
        selector: &Selector,
    ) -> Option<impl Iterator<Item = &Arc<ObjectKey>> + use<'_>> {
        let groups = self.labels.candidates(kind, namespace, selector)?;
        Some(groups.into_iter().flat_map(RedBlackTreeSetSync::iter))
    }

    pub(super) fn owned(&self, owner: &Uid) -> impl Iterator<Item = &Arc<CachedObject>> + use<'_> {
        self.owners.get(owner).into_iter().flat_map(RedBlackTreeSetSync::iter)
    }

    /// The dependents of one kind, without those of other kinds.
    pub(super) fn owned_of_kind(
        &self,
        kind: &GroupKind,
        owner: &Uid,
    ) -> impl Iterator<Item = &Arc<CachedObject>> + use<'_> {
        let (first, kind) = (kind.clone(), kind.clone());
        self.owners
            .get(owner)
            .into_iter()
            .flat_map(move |group| {
                group.range::<CachedObject, _>(CachedObject::before_all(first.clone(), None)..)
            })
            .take_while(move |entry| *entry.kind() == kind)
    }

    pub(super) fn by(
        &self,
        index: &'static str,
        value: &str,
    ) -> impl Iterator<Item = &Arc<CachedObject>> + use<'_> {
        if !self.definitions.iter().any(|definition| definition.name == index) {
            tracing::error!(index, "the cache has no such index: register it with CacheBuilder");
        }
        let group = self.indexes.get(index).and_then(|values| values.get(value));
        group.into_iter().flat_map(RedBlackTreeSetSync::iter)
    }

    /// The objects with a value in an index that has only this kind, in one namespace or all.
    pub(super) fn by_in(
        &self,
        index: &'static str,
        value: &str,
        kind: &GroupKind,
        namespace: Option<&str>,
    ) -> impl Iterator<Item = &Arc<CachedObject>> + use<'_> {
        let namespace = namespace.map(str::to_owned);
        let first = CachedObject::before_all(kind.clone(), namespace.clone());
        let group = self.indexes.get(index).and_then(|values| values.get(value));
        let entries = group.map(|group| group.range::<CachedObject, _>(first..));
        entries
            .into_iter()
            .flatten()
            .take_while(move |entry| namespace.is_none() || entry.key().namespace == namespace)
    }

    pub(super) fn has_prefix(&self, index: &'static str, prefix: &str) -> bool {
        let Some(values) = self.indexes.get(index) else { return false };
        let next = values.range::<String, _>(prefix.to_owned()..).next();
        next.is_some_and(|(value, _)| value.starts_with(prefix))
    }

    /// Adds an object; returns the one that it replaces. Most changes leave an object in the same
    /// places, and replacing it there takes half the work of removing and adding it.
    pub(super) fn put(&mut self, entry: Arc<CachedObject>) -> Option<Arc<Object>> {
        let old = self.entry(entry.kind(), entry.key()).map(Arc::clone);
        let (before, object) = (old.as_ref().map(|old| old.once()), entry.once());
        let labels = before.as_ref().map(|before| &before.metadata.labels);
        let key = entry.shared_key();
        self.labels.refile(entry.kind(), key, labels, Some(&object.metadata.labels));
        let mut places = self.places(&object);
        if let (Some(old), Some(before)) = (&old, &before) {
            self.leave(old, before, &places);
            places.uid = places.uid.filter(|uid| before.metadata.uid.as_ref() != Some(uid));
        }
        self.enter(&entry, places);
        if let Some(table) = self.kinds.get_mut(entry.kind()) {
            table.insert_mut(Arc::clone(entry.shared_key()), entry);
        } else {
            let mut table = Table::new_sync();
            let kind = Arc::clone(entry.shared_kind());
            table.insert_mut(Arc::clone(entry.shared_key()), entry);
            self.kinds.insert_mut(kind, table);
        }
        before
    }

    /// Removes an object and returns it.
    pub(super) fn remove(&mut self, kind: &GroupKind, key: &ObjectKey) -> Option<Arc<Object>> {
        let table = self.kinds.get_mut(kind)?;
        let old = Arc::clone(table.get(key)?);
        table.remove_mut(key);
        if table.is_empty() {
            self.kinds.remove_mut(kind);
        }
        let object = old.once();
        self.leave(&old, &object, &IndexEntries::default());
        self.labels.refile(kind, old.shared_key(), Some(&object.metadata.labels), None);
        Some(object)
    }

    fn places(&self, object: &Object) -> IndexEntries {
        let values = |definition: &Definition| {
            let name = definition.name;
            definition.values.of(object).into_iter().map(move |value| (name, value))
        };
        let owners = object.metadata.owner_references.iter();
        IndexEntries {
            uid: object.metadata.uid.clone(),
            owners: owners.map(|reference| reference.uid.clone()).collect(),
            values: self.definitions.iter().flat_map(values).collect(),
        }
    }

    /// Removes an object from all places but these.
    fn leave(&mut self, old: &Arc<CachedObject>, object: &Object, kept: &IndexEntries) {
        let IndexEntries { uid, owners, values } = self.places(object);
        if let Some(uid) = uid.filter(|uid| kept.uid.as_ref() != Some(uid)) {
            self.uids.remove_mut(&uid);
        }
        for owner in owners.difference(&kept.owners) {
            unfile(&mut self.owners, owner, old);
        }
        for place in values.difference(&kept.values) {
            if let Some(index) = self.indexes.get_mut(place.0) {
                unfile(index, &place.1, old);
            }
        }
    }

    fn enter(&mut self, entry: &Arc<CachedObject>, places: IndexEntries) {
        if let Some(uid) = places.uid {
            let id = (Arc::clone(entry.shared_kind()), Arc::clone(entry.shared_key()));
            self.uids.insert_mut(uid, id);
        }
        for owner in places.owners {
            file(&mut self.owners, owner, Arc::clone(entry));
        }
        for (name, value) in places.values {
            if let Some(index) = self.indexes.get_mut(name) {
                file(index, value, Arc::clone(entry));
            } else {
                let mut index = Index::new_sync();
                file(&mut index, value, Arc::clone(entry));
                self.indexes.insert_mut(name, index);
            }
        }
    }
}

/// The places of an object in the tables, besides its kind and key.
#[derive(Debug, Default)]
struct IndexEntries {
    /// `None` also if the uid is in the table already.
    uid: Option<Uid>,
    owners: BTreeSet<Uid>,
    /// Names of indexes, and values in them.
    values: BTreeSet<(&'static str, String)>,
}

/// Adds a value to a group; replaces an equal one.
pub(super) fn file<K: Ord + Clone, V: Ord>(
    groups: &mut RedBlackTreeMapSync<K, RedBlackTreeSetSync<V>>,
    name: K,
    value: V,
) {
    if let Some(group) = groups.get_mut(&name) {
        group.insert_mut(value);
    } else {
        let mut group = RedBlackTreeSetSync::new_sync();
        group.insert_mut(value);
        groups.insert_mut(name, group);
    }
}

/// Removes a value from a group, and the group if it was the last one.
pub(super) fn unfile<K: Ord + Clone, V: Ord>(
    groups: &mut RedBlackTreeMapSync<K, RedBlackTreeSetSync<V>>,
    name: &K,
    value: &V,
) {
    let Some(group) = groups.get_mut(name) else { return };
    group.remove_mut(value);
    if group.is_empty() {
        groups.remove_mut(name);
    }
}
