//! A zone that follows a cache.

use crate::dns::Zone;
use quorate_reconcile::{Cache, CacheChange, Changes, SyncingCache};
use quorate_seams::sync::RwLock;
use quorate_seams::{Task, spawn};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The current DNS names of a cluster. Clones share the same zone.
#[derive(Clone, Debug)]
pub struct LiveZone {
    shared: Arc<Shared>,
    _following: Arc<Task<()>>,
}

impl LiveZone {
    /// Builds the zone from the objects in a cache, and keeps it up to date until the last clone is dropped.
    #[must_use]
    pub fn follow(cache: &Cache) -> Self {
        let (snapshot, changes) = cache.subscribe();
        let shared = Shared::new(Zone::read(&snapshot));
        Self { _following: Arc::new(spawn(Arc::clone(&shared).follow(changes))), shared }
    }

    /// Like [`LiveZone::follow`], for a cache that may not have synced. Until it has, the names are the last known
    /// ones. Without those, queries for names of the cluster fail with SERVFAIL.
    #[must_use]
    pub(crate) fn follow_syncing(cache: SyncingCache, last_known: Option<Zone>) -> Self {
        if let Some(cache) = cache.get() {
            return Self::follow(cache);
        }
        let shared = Shared::new(last_known.unwrap_or_else(Zone::unknown));
        let written = Arc::clone(&shared);
        let following = spawn(async move {
            let (snapshot, changes) = cache.wait_for_sync().await.subscribe();
            let synced = Zone::read(&snapshot);
            drop(snapshot);
            written.change(|zone| *zone = synced);
            written.follow(changes).await;
        });
        Self { shared, _following: Arc::new(following) }
    }

    /// A number that changes with every change of the zone.
    pub(crate) fn generation(&self) -> u64 {
        self.shared.generation.load(Ordering::Acquire)
    }

    /// Calls `look` with the current zone, which is locked for reading meanwhile.
    pub(crate) fn with<T>(&self, look: impl FnOnce(&Zone) -> T) -> T {
        look(&self.shared.zone.read())
    }
}

#[derive(Debug)]
struct Shared {
    zone: RwLock<Zone>,
    /// Incremented with each change of the zone.
    generation: AtomicU64,
}

impl Shared {
    fn new(zone: Zone) -> Arc<Self> {
        Arc::new(Self { zone: RwLock::new(zone), generation: AtomicU64::new(0) })
    }

    async fn follow(self: Arc<Self>, changes: Changes) {
        let matters = |change: &CacheChange| Zone::depends_on_object(&change.kind, &change.key);
        let mut changes = changes.only_if(matters);
        while let Some(update) = changes.next().await {
            if update.changes.iter().any(matters) {
                self.change(|zone| {
                    for change in update.changes.iter() {
                        zone.update(&update.snapshot, &change.kind, &change.key);
                    }
                });
            }
        }
    }

    fn change(&self, change: impl FnOnce(&mut Zone)) {
        let mut zone = self.zone.write();
        change(&mut zone);
        // Incremented before the write lock is released: a reader of the new names sees the new generation, too.
        self.generation.fetch_add(1, Ordering::Release);
    }
}
