//! The shared cache: one watch over `/registry/` covers every kind, in revision order.
//!
//! All readers of a store in a process share one cache. It also runs on members that do not lead, so that a new leader
//! can start at once.
//!
//! Invariants: a snapshot is published for each batch of whole revisions, before subscribers
//! receive the batch; revisions never go back. If history was lost (compaction), the cache lists
//! all objects again and subscribers receive the difference, so they never have to relist. Without
//! writes the cache is idle, unless somebody reads very many objects.

mod changes;
mod feed;
mod feeder;
mod subscription;
mod syncing;

pub use changes::{Changes, Update};
pub use feeder::Feeder;
pub(crate) use subscription::Predicate;
pub use subscription::Subscription;
pub use syncing::SyncingCache;

use crate::snapshot::{Definition, Values};
use crate::{CacheChange, Error, Snapshot, index};
use feed::Feed;
use futures::future::BoxFuture;
use quorate_resources::{Object, Objects, Registry, WriteThrough};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task, spawn};
use quorate_types::{GroupKind, Revision};
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;
use subscription::Inbox;
use tokio::sync::watch;

/// How many batches a subscriber may lag behind. Beyond that it receives one difference instead.
const CHANGES_CAPACITY: usize = 1024;

/// All objects of a store, followed as they change. The cache stops when its last handle is dropped.
pub struct Cache {
    publisher: Arc<Publisher>,
    /// `None` if a [`Feeder`] fills it.
    feed: Option<(Task<()>, Arc<WriteThrough>)>,
}

/// Publishes snapshots and changes.
#[derive(Debug)]
struct Publisher {
    latest: watch::Sender<Snapshot>,
    inboxes: Mutex<Vec<Weak<Inbox>>>,
}

impl Publisher {
    fn new(snapshot: &Snapshot) -> Arc<Self> {
        Arc::new(Self { latest: watch::Sender::new(snapshot.clone()), inboxes: Mutex::default() })
    }

    /// Publishes the snapshot first, so that a subscriber that receives a change finds it in the
    /// newest snapshot.
    fn publish(&self, snapshot: &Snapshot, changes: Vec<CacheChange>) {
        self.latest.send_replace(snapshot.clone());
        if !changes.is_empty() {
            let update = Update { snapshot: snapshot.clone(), changes: changes.into() };
            self.inboxes.lock().retain(|it| it.upgrade().inspect(|it| it.offer(&update)).is_some());
        }
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        self.inboxes.lock().iter().filter_map(Weak::upgrade).for_each(|inbox| inbox.close());
    }
}

/// Sets up a [`Cache`].
#[derive(Debug)]
pub struct CacheBuilder {
    pub(crate) definitions: Vec<Definition>,
}

impl Default for CacheBuilder {
    fn default() -> Self {
        Self { definitions: index::STANDARD.to_vec() }
    }
}

impl CacheBuilder {
    /// Adds an index for [`Snapshot::by`]. It contains the objects for which the function returns a
    /// value. The function is called for objects of all kinds.
    #[must_use]
    pub fn index(mut self, name: &'static str, value: fn(&Object) -> Option<String>) -> Self {
        self.definitions.push(Definition { name, values: Values::One(value) });
        self
    }

    /// Reads all objects, then follows them.
    ///
    /// # Errors
    /// The first listing failed. After it, the cache recovers from every error by itself.
    #[quorate_macros::boxed]
    pub async fn start(self, objects: Objects) -> Result<Arc<Cache>, Error> {
        let registry = Arc::clone(objects.registry());
        let snapshot = Snapshot::empty(self.definitions.into(), registry);
        let publisher = Publisher::new(&snapshot);
        let mut feed = Feed::new(objects, Arc::clone(&publisher), snapshot);
        feed.list_first().await?;
        let written = Arc::clone(&feed.written);
        Ok(Arc::new(Cache { publisher, feed: Some((spawn(feed.run()), written)) }))
    }

    /// A cache for objects that come from an API instead of a store, and the [`Feeder`] that fills it. It has
    /// synced once each of these kinds was listed.
    #[must_use]
    pub fn syncing(
        self,
        registry: Arc<Registry>,
        kinds: impl IntoIterator<Item = GroupKind>,
    ) -> (SyncingCache, Feeder) {
        let (cache, feeder) =
            with_feeder(Snapshot::empty(self.definitions.into(), registry).kind_by_kind());
        (SyncingCache::new(cache, kinds.into_iter().collect()), feeder)
    }

    /// A cache that has synced because these are all objects that exist, and the [`Feeder`] that changes them.
    #[must_use]
    pub fn synced(
        self,
        registry: Arc<Registry>,
        objects: impl IntoIterator<Item = Object>,
    ) -> (Arc<Cache>, Feeder) {
        let (cache, feeder) = with_feeder(Snapshot::empty(self.definitions.into(), registry));
        objects.into_iter().for_each(|object| feeder.put(object));
        (cache, feeder)
    }
}

fn with_feeder(snapshot: Snapshot) -> (Arc<Cache>, Feeder) {
    let publisher = Publisher::new(&snapshot);
    let feeder = Feeder::new(Arc::clone(&publisher), snapshot);
    (Arc::new(Cache { publisher, feed: None }), feeder)
}

impl Cache {
    /// A cache with field indexes.
    #[must_use]
    pub fn builder() -> CacheBuilder {
        CacheBuilder::default()
    }

    /// Starts a cache without further indexes; returns after the first listing. Its snapshots contain every write
    /// that was acknowledged before the call.
    ///
    /// # Errors
    /// The first listing failed.
    #[quorate_macros::boxed]
    pub async fn start(objects: Objects) -> Result<Arc<Self>, Error> {
        Self::builder().start(objects).await
    }

    /// The newest snapshot.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.publisher.latest.borrow().clone()
    }

    /// The same objects, whose writes this cache need not decode: see [`Objects::write_each`].
    #[doc(hidden)]
    #[must_use]
    pub fn write_through(&self, objects: Objects) -> Objects {
        objects.with_write_through(self.feed.as_ref().map(|(_, written)| Arc::clone(written)))
    }

    /// Waits for a snapshot at this revision or a later one; for ever if the store never reaches it.
    pub async fn wait_for(&self, revision: Revision) -> Snapshot {
        let mut latest = self.publisher.latest.subscribe();
        let found = latest.wait_for(|snapshot| snapshot.revision() >= revision).await;
        found.expect("self holds the sender, so it cannot be gone").clone()
    }

    /// Every change after the newest snapshot, in revision order.
    #[must_use]
    pub fn changes(&self) -> Changes {
        self.subscribe().1
    }

    /// The newest snapshot, and all changes after it.
    #[must_use]
    pub fn subscribe(&self) -> (Snapshot, Changes) {
        let mut subscription = self.subscription();
        let seen = subscription.catch_up();
        (seen.clone(), Changes { subscription, seen })
    }

    /// Every change from now on, until the subscriber selects some.
    pub(crate) fn subscription(&self) -> Subscription {
        let subscription = Subscription::new(self.publisher.latest.subscribe());
        self.publisher.inboxes.lock().push(Arc::downgrade(&subscription.inbox));
        subscription
    }

    /// Waits until the function returns a value for a snapshot; `None` after the time limit. The function is
    /// called with the newest snapshot and with later ones, of which some may be skipped.
    pub async fn until<T>(
        &self,
        clock: &SharedClock,
        limit: Duration,
        mut f: impl FnMut(&Snapshot) -> Option<T>,
    ) -> Option<T> {
        let mut latest = self.publisher.latest.subscribe();
        let mut limit = clock.sleep(limit);
        let mut snapshot = latest.borrow_and_update().clone();
        loop {
            if let Some(value) = f(&snapshot) {
                return Some(value);
            }
            snapshot = Self::next_before(&mut latest, &mut limit).await?;
        }
    }

    /// The part of [`Self::until`] that need not be compiled for each condition.
    async fn next_before(
        latest: &mut watch::Receiver<Snapshot>,
        limit: &mut BoxFuture<'static, ()>,
    ) -> Option<Snapshot> {
        tokio::select! {
            biased;
            changed = latest.changed() => changed.ok()?,
            () = limit => return None,
        }
        Some(latest.borrow_and_update().clone())
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let snapshot = self.snapshot();
        f.debug_struct("Cache")
            .field("revision", &snapshot.revision())
            .field("objects", &snapshot.len())
            .finish()
    }
}

#[cfg(test)]
mod tests;
