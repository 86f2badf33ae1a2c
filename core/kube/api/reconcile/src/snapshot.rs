//! All objects at one revision, including those of custom resources.
//!
//! The cache derives each snapshot from the last one by changing persistent maps; readers can keep a snapshot for as
//! long as they like.
//!
//! Invariants: a snapshot never changes; it holds exactly what the store held at its revision,
//! except for damaged objects, of which it knows only the error; the owner and field indexes always
//! agree with the objects; cloning copies a few pointers. Objects that are not used for a while are
//! kept as in the store, and take little more memory than there; the next access decodes them.

mod cached_object;
mod change;
mod existing;
mod labels;
mod lists;
mod selecting;
mod stored_entry;
mod stored_json;
mod tables;
mod undecodable;
mod working_set;

pub use change::CacheChange;
pub use stored_entry::StoredEntry;
pub(crate) use tables::{Definition, Values};
pub(crate) use working_set::WorkingSet;

use cached_object::CachedObject;
use quorate_resources::{Excerpt, Kind, Object, Registry, Typed};
use quorate_store::KeyValue;
use quorate_types::{GroupKind, ObjectKey, Revision, Selector, Uid};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use tables::Tables;

/// All objects at one revision. Cloning is cheap.
///
/// ```
/// # use {quorate_kinds::Pod, quorate_reconcile::*, quorate_resources::ObjectKey};
/// # async fn example(snapshot: &Snapshot) -> Result<(), Error> {
/// let web = snapshot.get::<Pod>(&ObjectKey::namespaced("shop", "web"));
/// let terminating = snapshot.list_in::<Pod>("shop").filter(|pod| pod.metadata().is_deleting()).count();
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Snapshot {
    revision: Revision,
    /// Shared as a whole: each subscriber clones each snapshot.
    tables: Arc<Tables>,
    registry: Arc<Registry>,
    /// The kinds that were listed; `None` if all are listed together.
    listed: Option<Arc<BTreeSet<GroupKind>>>,
    /// Objects with a watch of their own that has not synced.
    unsynced: Option<Arc<BTreeSet<(GroupKind, ObjectKey)>>>,
    /// Objects whose stored bytes cannot be read.
    damaged: Option<Arc<BTreeMap<(GroupKind, ObjectKey), quorate_resources::Error>>>,
}

impl Snapshot {
    pub(crate) fn empty(definitions: Arc<[Definition]>, registry: Arc<Registry>) -> Self {
        let tables = Arc::new(Tables::new(definitions));
        Self {
            revision: Revision::NONE,
            tables,
            registry,
            listed: None,
            unsynced: None,
            damaged: None,
        }
    }

    /// The same for a cache whose kinds are listed one by one.
    pub(crate) fn kind_by_kind(self) -> Self {
        Self { listed: Some(Arc::default()), ..self }
    }

    /// Whether the objects of a kind are known, even if there are none. In a cache over a store they
    /// always are; in a cache that a [`Feeder`](crate::Feeder) fills, once the kind was listed.
    #[must_use]
    #[doc(hidden)]
    pub fn is_listed(&self, kind: &GroupKind) -> bool {
        self.listed.as_ref().is_none_or(|listed| listed.contains(kind))
    }

    /// Whether it is known if this object exists. It is, unless it has a watch of its own that has not synced:
    /// see [`Feeder::expect`](crate::Feeder::expect).
    #[must_use]
    pub fn has_synced(&self, kind: &GroupKind, key: &ObjectKey) -> bool {
        self.unsynced.as_ref().is_none_or(|all| !all.contains(&(kind.clone(), key.clone())))
    }

    /// The revision of this snapshot.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The known kinds: the registered ones and those of CustomResourceDefinitions.
    #[must_use]
    #[doc(hidden)]
    pub fn registry(&self) -> &Arc<Registry> {
        &self.registry
    }

    /// One object.
    #[must_use]
    pub fn object(&self, kind: &GroupKind, key: &ObjectKey) -> Option<Arc<Object>> {
        self.tables.entry(kind, key).map(CachedObject::object)
    }

    /// [`Snapshot::scan`] for one object.
    #[must_use]
    #[doc(hidden)]
    pub fn peek(&self, kind: &GroupKind, key: &ObjectKey) -> Option<Arc<Object>> {
        self.tables.entry(kind, key).map(|entry| entry.once())
    }

    /// Whether there is such an object. Unlike [`Snapshot::object`], this never decodes it.
    #[must_use]
    pub fn contains(&self, kind: &GroupKind, key: &ObjectKey) -> bool {
        self.tables.entry(kind, key).is_some()
    }

    /// The revision at which an object was changed last; `None` if there is none. This never
    /// decodes the object.
    #[must_use]
    #[doc(hidden)]
    pub fn version(&self, kind: &GroupKind, key: &ObjectKey) -> Option<Revision> {
        self.tables.entry(kind, key)?.version()
    }

    /// The object with this uid, of whatever kind.
    #[must_use]
    pub fn by_uid(&self, uid: &Uid) -> Option<Arc<Object>> {
        self.tables.by_uid(uid).map(CachedObject::object)
    }

    /// All objects of a kind, sorted by key.
    pub fn objects(&self, kind: &GroupKind) -> impl Iterator<Item = Arc<Object>> + use<'_> {
        self.tables.of_kind(kind).map(CachedObject::object)
    }

    /// Like [`Snapshot::objects`], for a single pass over very many objects: those that are not in
    /// use are decoded, but not kept in memory for the next access.
    pub fn scan(&self, kind: &GroupKind) -> impl Iterator<Item = Arc<Object>> + use<'_> {
        self.tables.of_kind(kind).map(|entry| entry.once())
    }

    /// All objects of a kind in one namespace, sorted by name.
    pub fn objects_in(
        &self,
        kind: &GroupKind,
        namespace: &str,
    ) -> impl Iterator<Item = Arc<Object>> + use<'_> {
        self.tables.in_namespace(kind, namespace).map(CachedObject::object)
    }

    /// The keys of the objects of a kind in one namespace, sorted by name. This never decodes an object.
    #[doc(hidden)]
    pub fn keys_in(
        &self,
        kind: &GroupKind,
        namespace: &str,
    ) -> impl Iterator<Item = &ObjectKey> + use<'_> {
        self.tables.in_namespace(kind, namespace).map(|entry| entry.key())
    }

    /// The keys of the objects of a kind within a range, sorted.
    pub(crate) fn keys_between(
        &self,
        kind: &GroupKind,
        range: RangeInclusive<ObjectKey>,
    ) -> impl DoubleEndedIterator<Item = &ObjectKey> + use<'_> {
        self.tables.between(kind, range).map(|entry| entry.key())
    }

    /// Like [`Snapshot::owned_objects`], as an iterator, for callers that may not need all of them.
    #[doc(hidden)]
    pub fn dependents(&self, owner: &Uid) -> impl Iterator<Item = Arc<Object>> + use<'_> {
        self.tables.owned(owner).map(CachedObject::object)
    }

    /// Every object with this owner in its owner references, whether or not it is the controller; sorted by
    /// kind and key. This includes objects of other namespaces, whose references are not valid.
    #[must_use]
    #[doc(hidden)]
    pub fn owned_objects(&self, owner: &Uid) -> Vec<Arc<Object>> {
        self.tables.owned(owner).map(CachedObject::object).collect()
    }

    /// The objects with this value in an index; sorted by kind and key.
    #[must_use]
    #[doc(hidden)]
    pub fn objects_by(&self, index: &'static str, value: &str) -> Vec<Arc<Object>> {
        self.tables.by(index, value).map(CachedObject::object).collect()
    }

    /// The keys of the objects with this value in an index, sorted by kind and key. This never
    /// decodes an object.
    #[must_use]
    #[doc(hidden)]
    pub fn keys_by(&self, index: &'static str, value: &str) -> Vec<ObjectKey> {
        self.tables.by(index, value).map(|entry| entry.key().clone()).collect()
    }

    /// One object, decoded. `None` also if it does not fit the type, which is logged once:
    /// [`Snapshot::try_get`] tells the two apart.
    #[must_use]
    pub fn get<K: Kind>(&self, key: &ObjectKey) -> Option<Typed<K>> {
        self.tables.entry(&K::group_kind(), key)?.typed()
    }

    /// All objects of a kind, decoded, sorted by key.
    pub fn list<K: Kind>(&self) -> impl Iterator<Item = Typed<K>> + use<'_, K> {
        self.tables.of_kind(&K::group_kind()).filter_map(CachedObject::typed)
    }

    /// All objects of a kind in one namespace, decoded, sorted by name.
    pub fn list_in<K: Kind>(&self, namespace: &str) -> impl Iterator<Item = Typed<K>> + use<'_, K> {
        self.tables.in_namespace(&K::group_kind(), namespace).filter_map(CachedObject::typed)
    }

    /// The objects of a kind in one namespace whose labels match, decoded, sorted by name.
    #[must_use]
    pub fn select<K: Kind>(&self, namespace: &str, selector: &Selector) -> Vec<Typed<K>> {
        let selected = self.tables.selected(&K::group_kind(), namespace, selector);
        selected.into_iter().filter_map(CachedObject::typed).collect()
    }

    /// The objects of a kind in one namespace whose labels match, sorted by name.
    #[must_use]
    #[doc(hidden)]
    pub fn select_objects(
        &self,
        kind: &GroupKind,
        namespace: &str,
        selector: &Selector,
    ) -> Vec<Arc<Object>> {
        let selected = self.tables.selected(kind, namespace, selector);
        selected.into_iter().map(CachedObject::object).collect()
    }

    /// The objects of a kind whose controller is the owner, decoded, sorted by key. If the snapshot has the owner
    /// and that is in a namespace, objects of other namespaces are left out: anybody can write a reference.
    #[must_use]
    pub fn owned_by<K: Kind>(&self, owner: &Uid) -> Vec<Typed<K>> {
        let kind = K::group_kind();
        let namespace = self.by_uid(owner).and_then(|owner| owner.metadata.namespace.clone());
        self.tables
            .owned_of_kind(&kind, owner)
            .filter(|entry| namespace.is_none() || entry.key().namespace == namespace)
            .filter(|entry| {
                entry
                    .object()
                    .metadata
                    .controller()
                    .is_some_and(|reference| reference.uid == *owner)
            })
            .filter_map(CachedObject::typed)
            .collect()
    }

    /// The objects of a kind with this value in an index, decoded, sorted by key.
    #[must_use]
    pub fn by<K: Kind>(&self, index: &'static str, value: &str) -> Vec<Typed<K>> {
        let kind = K::group_kind();
        self.tables
            .by(index, value)
            .filter(|entry| *entry.kind() == kind)
            .filter_map(CachedObject::typed)
            .collect()
    }

    /// Whether a kind has objects.
    #[must_use]
    #[doc(hidden)]
    pub fn has_any(&self, kind: &GroupKind) -> bool {
        self.tables.has_any(kind)
    }

    /// The kinds that have objects.
    pub fn kinds(&self) -> impl Iterator<Item = &GroupKind> {
        self.tables.kinds()
    }

    /// The number of objects.
    #[must_use]
    pub fn len(&self) -> usize {
        self.tables.len()
    }

    /// Whether there are no objects.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The changes from this snapshot to a newer one, in revision order. States between the two are skipped;
    /// deletions have the revision of the newer snapshot.
    #[must_use]
    #[doc(hidden)]
    pub fn changes_to(&self, newer: &Self) -> Vec<CacheChange> {
        change::between(self, newer)
    }

    /// The keys of all objects of a kind, in their order.
    #[doc(hidden)]
    pub fn keys(&self, kind: &GroupKind) -> impl Iterator<Item = &ObjectKey> + use<'_> {
        self.tables.of_kind(kind).map(|entry| entry.key())
    }

    /// Adds or replaces an object; returns the change.
    pub(crate) fn put(&mut self, kind: &GroupKind, key: ObjectKey, object: Object) -> CacheChange {
        let (kind, key) = self.tables.shared(kind, key);
        self.enter(Arc::new(CachedObject::new(kind, key, object)))
    }

    /// The same for an object that was decoded from its stored form, and can be packed into that again.
    pub(crate) fn put_stored(
        &mut self,
        kind: &GroupKind,
        key: ObjectKey,
        object: Object,
        kv: &KeyValue,
        working_set: &WorkingSet,
    ) -> CacheChange {
        let entry = working_set.stored(self.tables.shared(kind, key), object, kv);
        if !working_set::is_event(kind) {
            working_set.track(&entry);
            return self.enter(entry);
        }
        let change = self.enter(Arc::clone(&entry));
        entry.pack_now();
        change
    }

    /// The fields that [`Snapshot::put_packed`] needs besides metadata.
    pub(crate) fn looked_at(&self) -> Excerpt {
        self.tables.looked_at()
    }

    /// The same for one of very many objects, of which only the stored form is kept for now.
    pub(crate) fn put_packed(
        &mut self,
        kind: &GroupKind,
        key: ObjectKey,
        object: Object,
        kv: &KeyValue,
        working_set: &WorkingSet,
    ) {
        let entry = working_set.stored(self.tables.shared(kind, key), object, kv);
        Arc::make_mut(&mut self.tables).put(Arc::clone(&entry));
        entry.pack_now();
    }

    fn enter(&mut self, entry: Arc<CachedObject>) -> CacheChange {
        let (kind, key) = (entry.kind().clone(), entry.key().clone());
        let revision = entry.version().unwrap_or(self.revision);
        let new = Some(entry.once());
        let old = Arc::make_mut(&mut self.tables).put(entry);
        CacheChange { kind, key, old, new, revision }
    }

    /// Removes an object; returns the change, if there was such an object.
    pub(crate) fn remove(
        &mut self,
        kind: &GroupKind,
        key: ObjectKey,
        revision: Revision,
    ) -> Option<CacheChange> {
        let old = Some(Arc::make_mut(&mut self.tables).remove(kind, &key)?);
        Some(CacheChange { kind: kind.clone(), key, old, new: None, revision })
    }

    /// Replaces the kinds, after a CustomResourceDefinition has changed.
    pub(crate) fn define(&mut self, registry: Arc<Registry>) {
        self.registry = registry;
    }

    /// Records that a kind was listed.
    pub(crate) fn was_listed(&mut self, kind: &GroupKind) {
        if let Some(listed) = self.listed.as_mut().filter(|listed| !listed.contains(kind)) {
            Arc::make_mut(listed).insert(kind.clone());
        }
    }

    /// Records that it is not known whether an object exists.
    pub(crate) fn expect(&mut self, kind: GroupKind, key: ObjectKey) {
        Arc::make_mut(self.unsynced.get_or_insert_default()).insert((kind, key));
    }

    /// Records that the objects of a kind within a scope are known.
    pub(crate) fn settle(&mut self, kind: &GroupKind, within: impl Fn(&ObjectKey) -> bool) {
        let is_known = |(of, key): &(GroupKind, ObjectKey)| of == kind && within(key);
        if let Some(all) = self.unsynced.as_mut().filter(|all| all.iter().any(is_known)) {
            Arc::make_mut(all).retain(|object| !is_known(object));
        }
    }

    /// Raises the revision.
    pub(crate) fn advance(&mut self, revision: Revision) {
        self.revision = self.revision.max(revision);
    }
}

#[cfg(test)]
mod tests;
