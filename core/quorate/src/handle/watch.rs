//! Watching the objects of one kind.

use super::Handle;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_reconcile::{CacheChange, Changes, Update};
use quorate_resources::{Error, Kind, Object, Selector, Typed};
use quorate_types::GroupKind;
use std::sync::Arc;

/// An item of [`Handle::watch`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum WatchEvent<K> {
    /// The object existed when the watch began, was created, or has got labels that match.
    Added(Typed<K>),
    /// The object has changed.
    Modified(Typed<K>),
    /// The object was deleted, or its labels no longer match. This is the last state that matched.
    Deleted(Typed<K>),
    /// All objects that existed when the watch began have been reported. It comes once.
    Synced,
}

impl Handle {
    /// Reports the objects of a kind whose labels match, in a namespace or in all, and then their changes.
    ///
    /// The events come from the cache, so the watch survives a change of leader and never has to be started again. A
    /// reader that falls far behind misses intermediate states, but not the latest one. An object that does not fit `K`
    /// gives an error, and the stream goes on. It ends with the cluster.
    ///
    /// ```
    /// use futures::TryStreamExt;
    /// use quorate::{WatchEvent, kinds::ConfigMap, types::Selector};
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// let cluster = quorate::Cluster::builder().start().await?;
    /// let mut events = cluster.watch::<ConfigMap>(Some("default"), &Selector::everything());
    /// cluster.load("shop.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: shop}}").await?;
    /// while let Some(event) = events.try_next().await? {
    ///     if matches!(event, WatchEvent::Added(map) if map.metadata().name == "shop") {
    ///         break;
    ///     }
    /// }
    /// # cluster.shutdown().await }
    /// ```
    #[must_use]
    pub fn watch<K: Kind>(
        &self,
        namespace: Option<&str>,
        selector: &Selector,
    ) -> BoxStream<'static, Result<WatchEvent<K>, Error>> {
        let scope = Scope {
            kind: K::group_kind(),
            namespace: if K::NAMESPACED { namespace.map(str::to_owned) } else { None },
            selector: selector.clone(),
        };
        let (snapshot, changes) = self.cache().subscribe();
        let existing: Vec<Arc<Object>> =
            snapshot.objects(&scope.kind).filter(|object| scope.contains(object)).collect();
        let existing = stream::iter(existing).map(added::<K>);
        let synced = stream::iter([Ok(WatchEvent::Synced)]);
        let later =
            self.updates(changes).flat_map(move |update| stream::iter(scope.events::<K>(&update)));
        existing.chain(synced).chain(later).boxed()
    }

    /// The cache outlives the cluster if a handle does, so its updates are cut off when the changes of leader end.
    fn updates(&self, changes: Changes) -> BoxStream<'static, Update> {
        let updates = stream::unfold(changes, |mut changes| async move {
            let update = changes.next().await?;
            Some((update, changes))
        });
        updates.take_until(self.leader_changes().count()).fuse().boxed()
    }
}

fn added<K: Kind>(object: Arc<Object>) -> Result<WatchEvent<K>, Error> {
    Typed::decode(object).map(WatchEvent::Added)
}

/// The objects that a watch reports.
struct Scope {
    kind: GroupKind,
    namespace: Option<String>,
    selector: Selector,
}

impl Scope {
    /// Whether an object of the kind has the namespace and the labels.
    fn contains(&self, object: &Object) -> bool {
        (self.namespace.is_none() || self.namespace == object.metadata.namespace)
            && self.selector.matches_map(&object.metadata.labels)
    }

    fn events<K: Kind>(&self, update: &Update) -> Vec<Result<WatchEvent<K>, Error>> {
        let mut events = Vec::new();
        for CacheChange { kind, old, new, .. } in &*update.changes {
            if *kind != self.kind {
                continue;
            }
            let old = old.clone().filter(|object| self.contains(object));
            let new = new.clone().filter(|object| self.contains(object));
            match (old, new) {
                (Some(old), Some(new)) if old.metadata.uid == new.metadata.uid => {
                    events.push(Typed::decode(new).map(WatchEvent::Modified));
                }
                // A reader that was behind may get a deletion and a creation under the same name as one change.
                (old, new) => {
                    events.extend(old.map(|old| Typed::decode(old).map(WatchEvent::Deleted)));
                    events.extend(new.map(added::<K>));
                }
            }
        }
        events
    }
}
