//! A cache that cannot be read until it has synced.

use super::Cache;
use crate::Snapshot;
use quorate_types::GroupKind;
use std::sync::Arc;

/// A [`Cache`] that may still be waiting for its first listings. Until it has them, it gives out neither the
/// cache nor a snapshot, so that nobody can take objects that are not known yet for objects that do not exist.
/// Once synced, it stays so: if its source fails, it keeps the last known state. Clones share the cache.
///
/// ```
/// use quorate_reconcile::Cache;
/// use quorate_types::GroupKind;
///
/// let nodes = GroupKind::new("", "Node");
/// let (cache, feeder) = Cache::builder().syncing(Default::default(), [nodes.clone()]);
/// assert!(cache.snapshot().is_none(), "the nodes are not known yet");
/// feeder.replace(&nodes, |_| true, Vec::new());
/// assert!(cache.snapshot().is_some_and(|all| all.is_empty()), "there are no nodes");
/// ```
#[derive(Clone, Debug)]
pub struct SyncingCache {
    cache: Arc<Cache>,
    /// The kinds that have to be listed.
    kinds: Arc<[GroupKind]>,
}

impl SyncingCache {
    pub(super) fn new(cache: Arc<Cache>, kinds: Arc<[GroupKind]>) -> Self {
        Self { cache, kinds }
    }

    /// The cache, if it has synced.
    #[must_use]
    pub fn get(&self) -> Option<&Arc<Cache>> {
        self.is_complete(&self.cache.publisher.latest.borrow()).then_some(&self.cache)
    }

    /// The newest snapshot, if the cache has synced.
    #[must_use]
    pub fn snapshot(&self) -> Option<Snapshot> {
        self.get().map(|cache| cache.snapshot())
    }

    /// Waits until the cache has synced, however long that takes. Cancel safe.
    pub async fn wait_for_sync(&self) -> Arc<Cache> {
        let mut latest = self.cache.publisher.latest.subscribe();
        let synced = latest.wait_for(|snapshot| self.is_complete(snapshot)).await;
        drop(synced.expect("self holds the sender, so it cannot be gone"));
        Arc::clone(&self.cache)
    }

    fn is_complete(&self, snapshot: &Snapshot) -> bool {
        self.kinds.iter().all(|kind| snapshot.is_listed(kind))
    }
}

impl From<Arc<Cache>> for SyncingCache {
    fn from(cache: Arc<Cache>) -> Self {
        Self::new(cache, Arc::new([]))
    }
}
