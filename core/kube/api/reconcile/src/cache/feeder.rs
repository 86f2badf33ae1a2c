//! Fills a cache with objects from an API instead of a store.

use super::Publisher;
use crate::{CacheChange, Snapshot};
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Puts objects into a [`Cache`](super::Cache) and takes them out.
///
/// Kinds that are watched separately have no common order. A snapshot of such a cache holds the last received
/// version of each object. Its revision is not the store's: it is higher than those of all objects, and grows
/// with every change.
#[derive(Debug)]
pub struct Feeder {
    publisher: Arc<Publisher>,
    snapshot: Mutex<Snapshot>,
}

impl Feeder {
    pub(super) fn new(publisher: Arc<Publisher>, snapshot: Snapshot) -> Self {
        Self { publisher, snapshot: Mutex::new(snapshot) }
    }

    /// The newest snapshot.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.snapshot.lock().clone()
    }

    /// Announces an object that gets a watch of its own. [`Snapshot::has_synced`] is false for it until it is
    /// put, removed, or within the scope of [`Feeder::replace`].
    pub fn expect(&self, kind: GroupKind, key: ObjectKey) {
        let mut snapshot = self.snapshot.lock();
        snapshot.expect(kind, key);
        self.publish(&mut snapshot, Vec::new());
    }

    /// Declares that all objects of a kind have been put, for a source that sends them one by one.
    pub fn mark_synced(&self, kind: &GroupKind) {
        self.replace(kind, |_| false, Vec::new());
    }

    /// Adds or replaces an object.
    pub fn put(&self, object: Object) {
        let mut snapshot = self.snapshot.lock();
        let change = put(&mut snapshot, object);
        snapshot.settle(&change.kind, |key| *key == change.key);
        self.publish(&mut snapshot, vec![change]);
    }

    /// Removes an object.
    pub fn remove(&self, kind: &GroupKind, key: ObjectKey) {
        let mut snapshot = self.snapshot.lock();
        let revision = snapshot.revision().next();
        snapshot.settle(kind, |other| *other == key);
        let change = snapshot.remove(kind, key, revision);
        self.publish(&mut snapshot, change.into_iter().collect());
    }

    /// Replaces the objects of a kind within a scope: those that are not listed are removed.
    pub fn replace(
        &self,
        kind: &GroupKind,
        within: impl Fn(&ObjectKey) -> bool,
        objects: Vec<Object>,
    ) {
        let mut snapshot = self.snapshot.lock();
        let listed: BTreeSet<ObjectKey> = objects.iter().map(Object::key).collect();
        let known: Vec<ObjectKey> = snapshot.objects(kind).map(|object| object.key()).collect();
        let gone = known.into_iter().filter(|key| within(key) && !listed.contains(key));
        let revision = snapshot.revision().next();
        let mut changes: Vec<CacheChange> =
            gone.filter_map(|key| snapshot.remove(kind, key, revision)).collect();
        for object in objects {
            let known = snapshot.object(kind, &object.key());
            let same = known.is_some_and(|known| {
                known.metadata.resource_version == object.metadata.resource_version
            });
            if !same {
                changes.push(put(&mut snapshot, object));
            }
        }
        snapshot.was_listed(kind);
        snapshot.settle(kind, &within);
        self.publish(&mut snapshot, changes);
    }

    /// Publishes the snapshot even without changes, because it also says what has synced.
    fn publish(&self, snapshot: &mut Snapshot, changes: Vec<CacheChange>) {
        if let Some(newest) = changes.iter().map(|change| change.revision).max() {
            snapshot.advance(newest.max(snapshot.revision().next()));
        }
        self.publisher.publish(snapshot, changes);
    }
}

fn put(snapshot: &mut Snapshot, object: Object) -> CacheChange {
    snapshot.put(&object.group_kind(), object.key(), object)
}

#[cfg(test)]
mod tests {
    use crate::Cache;
    use futures::FutureExt;
    use quorate_resources::Object;
    use quorate_types::{GroupKind, ObjectKey};
    use serde_json::json;
    use std::sync::Arc;

    fn map(name: &str, version: &str) -> Object {
        let metadata = json!({ "name": name, "namespace": "shop", "resourceVersion": version });
        let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata });
        Object::from_value(map).unwrap()
    }

    #[test]
    fn a_cache_cannot_be_read_until_each_of_its_kinds_was_listed() {
        let (maps, pods) = (GroupKind::new("", "ConfigMap"), GroupKind::new("", "Pod"));
        let (cache, feeder) =
            Cache::builder().syncing(Arc::default(), [maps.clone(), pods.clone()]);
        let mut synced = Box::pin(cache.wait_for_sync());
        feeder.put(map("a", "1"));
        feeder.mark_synced(&maps);
        assert!(cache.get().is_none() && cache.snapshot().is_none());
        assert!((&mut synced).now_or_never().is_none());
        feeder.replace(&pods, |_| true, Vec::new());
        assert_eq!(synced.now_or_never().unwrap().snapshot().len(), 1);
    }

    #[test]
    fn an_object_with_its_own_watch_is_unknown_until_that_has_synced() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let kind = GroupKind::new("", "ConfigMap");
        let keys = ["a", "b", "c"].map(|name| ObjectKey::namespaced("shop", name));
        keys.iter().for_each(|key| feeder.expect(kind.clone(), key.clone()));
        let synced = || keys.each_ref().map(|key| cache.snapshot().has_synced(&kind, key));
        assert_eq!(synced(), [false, false, false]);
        feeder.put(map("a", "1"));
        assert_eq!(synced(), [true, false, false]);
        feeder.replace(&kind, |key| key.name == "b", Vec::new());
        assert_eq!(synced(), [true, true, false]);
        feeder.remove(&kind, keys[2].clone());
        assert_eq!(synced(), [true, true, true]);
    }

    #[tokio::test]
    async fn every_change_is_published_once_in_any_version_order() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let mut changes = cache.changes();
        let kind = GroupKind::new("", "ConfigMap");
        feeder.put(map("a", "9"));
        feeder.put(map("b", "4"));
        feeder.replace(&kind, |key| key.name != "b", vec![map("a", "9"), map("c", "5")]);
        feeder.replace(&kind, |key| key.name == "a", Vec::new());
        feeder.remove(&kind, ObjectKey::namespaced("shop", "b"));
        feeder.remove(&kind, ObjectKey::namespaced("shop", "b"));
        let mut told = Vec::new();
        for _ in 0..5 {
            let update = changes.next().await.unwrap();
            assert!(update.snapshot.revision() >= update.changes[0].revision);
            told.extend(update.changes.iter().map(|change| {
                format!("{}{}", if change.new.is_some() { '+' } else { '-' }, change.key.name)
            }));
        }
        assert_eq!(told, ["+a", "+b", "+c", "-a", "-b"]);
        let left: Vec<_> =
            cache.snapshot().objects(&kind).map(|object| object.key().name).collect();
        assert_eq!(left, ["c"]);
    }
}
