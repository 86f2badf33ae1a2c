//! An aggregate of the objects in a range of the store, which the requests that need it keep up to date.
//!
//! While the range is unchanged, a request reads nothing. After a change, one request applies it for all. It takes the
//! change from a watch or, if that cannot tell at once, reads the objects that are newer than the aggregate.
//!
//! Invariants: an aggregate that was handed out never changes, and stays the current one until a part is replaced.
//! A request that is cancelled loses no change.

use super::{Aggregate, Derived};
use crate::{Error, Excerpt, RangeWatcher, Revision, decode_excerpt};
use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use quorate_seams::sync::RwLock;
use quorate_store::{
    EventKind, KeyRange, KeyValue, ProgressRequester, RangeRequest, RevisionFilter, SharedStore,
    WatchRequest,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use tokio::sync::Mutex;

/// An aggregate that follows the store. It is cloned after each change, so it should consist of persistent maps or
/// of shared parts. Objects that cannot be decoded have no part.
pub struct Followed<A: Aggregate> {
    range: KeyRange,
    watcher: RangeWatcher,
    /// The aggregate, and the revision up to which it is known to be valid.
    published: RwLock<(Revision, Arc<A>)>,
    derived: Mutex<Derived<A, Bytes>>,
    is_strict: bool,
}

/// The keys that have changed up to a revision, with `None` for those that were deleted.
struct Changes {
    revision: Revision,
    keys: BTreeMap<Bytes, Option<KeyValue>>,
}

impl<A: Aggregate + Clone> Followed<A> {
    /// Begins with an aggregate of no objects. Nothing is read before the first request.
    pub fn new(range: KeyRange, empty: A) -> Self {
        Self {
            watcher: RangeWatcher::new(range.clone()),
            range,
            published: RwLock::new((Revision::NONE, Arc::new(empty.clone()))),
            derived: Mutex::new(Derived::new(empty)),
            is_strict: false,
        }
    }

    /// Fails for as long as an object cannot be decoded: for objects that forbid something, and must not be overlooked.
    #[must_use]
    pub fn strict(self) -> Self {
        Self { is_strict: true, ..self }
    }

    /// The aggregate with every change that this process's member of the store has applied. Of a remote store, it has
    /// the writes of this process, and the changes that a watch has reported.
    ///
    /// # Errors
    /// The store failed.
    pub async fn current(&self, store: &SharedStore) -> Result<Arc<A>, Error> {
        self.at_least(store, store.status().revision).await
    }

    /// The aggregate with every change up to a revision that the store has reached.
    ///
    /// # Errors
    /// The store failed.
    pub async fn at_least(&self, store: &SharedStore, wanted: Revision) -> Result<Arc<A>, Error> {
        match self.confirmed(wanted) {
            Some((until, aggregate)) if until >= wanted => Ok(aggregate),
            _ => Box::pin(self.catch_up(store, wanted)).await,
        }
    }

    /// Like [`Followed::current`], but a remote store is always asked for changes.
    ///
    /// # Errors
    /// The store failed.
    pub async fn checked(&self, store: &SharedStore) -> Result<Arc<A>, Error> {
        if self.watcher.is_remote() {
            return Box::pin(self.catch_up(store, store.status().revision)).await;
        }
        self.current(store).await
    }

    /// The aggregate, if a watch confirms at once that it is current.
    pub fn known(&self, store: &SharedStore) -> Option<Arc<A>> {
        self.confirmed(store.status().revision).map(|(_, aggregate)| aggregate)
    }

    /// The aggregate as the latest request has left it.
    pub fn latest(&self) -> Arc<A> {
        Arc::clone(&self.published.read().1)
    }

    /// See [`Derived::derivations`].
    pub async fn derivations(&self) -> u64 {
        self.derived.lock().await.derivations()
    }

    fn confirmed(&self, wanted: Revision) -> Option<(Revision, Arc<A>)> {
        let (seen, aggregate) = self.published.read().clone();
        let until = self.watcher.unchanged_until(seen, wanted)?;
        if until > seen {
            let mut published = self.published.write();
            if published.0 == seen {
                published.0 = until;
            }
        }
        Some((until, aggregate))
    }

    async fn catch_up(&self, store: &SharedStore, wanted: Revision) -> Result<Arc<A>, Error> {
        let mut derived = self.derived.lock().await;
        let (seen, mut aggregate) = self.published.read().clone();
        let mut changes = None;
        if seen != Revision::NONE && !self.watcher.is_remote() {
            if seen >= wanted {
                return Ok(aggregate);
            }
            changes = watched(store, &self.range, seen, wanted);
        }
        let changes = match changes {
            Some(changes) => changes,
            None => self.read(store, &derived, seen).await?,
        };
        if self.is_strict {
            for kv in changes.keys.values().flatten() {
                decode_excerpt(kv, Excerpt::Nothing)?;
            }
        }
        let mut has_changed = false;
        for (key, kv) in changes.keys {
            // The key may be a slice of a large buffer.
            let key = Bytes::copy_from_slice(&key);
            has_changed |= match kv.map(|kv| decode_excerpt(&kv, A::FIELDS)).transpose() {
                Ok(object) => derived.update(key, object.as_ref()),
                Err(error) => {
                    log_skipped(&error);
                    derived.set(key, None, None)
                }
            };
        }
        if has_changed {
            aggregate = Arc::new(derived.aggregate().clone());
        }
        *self.published.write() = (changes.revision, Arc::clone(&aggregate));
        self.watcher.follow(store, changes.revision);
        Ok(aggregate)
    }

    /// Reads the objects that were written after a revision, and all keys if some are gone.
    async fn read(
        &self,
        store: &SharedStore,
        derived: &Derived<A, Bytes>,
        seen: Revision,
    ) -> Result<Changes, Error> {
        let all = RangeRequest::new(self.range.clone()).serializable();
        let newer = RevisionFilter { min_mod: seen.next(), ..RevisionFilter::default() };
        let found = store.range(all.clone().filtered(newer)).await?;
        let revision = found.revision;
        let mut keys = BTreeMap::new();
        // After a failover, the member that answers may be behind the aggregate.
        if revision < seen {
            return Ok(Changes { revision: seen, keys });
        }
        let created = found.kvs.iter().filter(|kv| !derived.contains(&kv.key)).count();
        if u64::try_from(derived.keys().len() + created) != Ok(found.count) {
            let mut left = store.range(all.clone().keys_only()).await?;
            if left.revision < revision {
                left = store.range(all.keys_only().at(revision)).await?;
            }
            let kept = left.kvs.iter().filter(|kv| kv.create_revision <= revision);
            let kept: BTreeSet<&Bytes> = kept.map(|kv| &kv.key).collect();
            let gone = derived.keys().filter(|key| !kept.contains(key));
            keys.extend(gone.map(|key| (key.clone(), None)));
        }
        keys.extend(found.kvs.into_iter().map(|kv| (kv.key.clone(), Some(kv))));
        Ok(Changes { revision, keys })
    }
}

impl<A: Aggregate> fmt::Debug for Followed<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Followed").field("range", &self.range).finish_non_exhaustive()
    }
}

/// The changes after `seen` and at least up to `wanted`, if a watch delivers them without waiting.
fn watched(
    store: &SharedStore,
    range: &KeyRange,
    seen: Revision,
    wanted: Revision,
) -> Option<Changes> {
    let progress = ProgressRequester::new();
    let request = WatchRequest::new(range.clone()).from(seen.next());
    let mut batches =
        store.watch(request.with_progress_requester(&progress)).now_or_never()?.ok()?;
    progress.request();
    let mut changes = Changes { revision: seen, keys: BTreeMap::new() };
    while changes.revision < wanted {
        let batch = batches.next().now_or_never()??.ok()?;
        changes.revision = changes.revision.max(batch.revision);
        changes.keys.extend(batch.events.iter().map(|event| match event.kind {
            EventKind::Put => (event.kv.key.clone(), Some(event.kv.clone())),
            EventKind::Delete => (event.kv.key.clone(), None),
        }));
    }
    Some(changes)
}

fn log_skipped(error: &Error) {
    tracing::warn!(%error, "ignoring an object that cannot be decoded");
}
