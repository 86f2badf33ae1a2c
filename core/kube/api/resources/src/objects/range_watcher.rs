//! Tells whether keys are unchanged since they were read. As long as only other keys change, that costs no read,
//! because a watch reports changes.
//!
//! It is for data that every request needs, such as roles.
//!
//! Invariants: keys count as unchanged only up to a revision that the watch has confirmed. A caller that gets no
//! answer at once reads the keys, as without a watch. A remote store is watched continuously, even without requests:
//! its status may be stale, so a change takes effect as soon as its event arrives.

use futures::{FutureExt, StreamExt};
use quorate_seams::sync::Mutex;
use quorate_seams::{Task, spawn};
use quorate_store::{KeyRange, ProgressRequester, SharedStore, WatchRequest, WatchStream};
use quorate_types::Revision;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

/// A range of keys in a store.
#[derive(Debug)]
pub struct RangeWatcher {
    range: KeyRange,
    watch: Mutex<Watch>,
    is_remote: AtomicBool,
}

#[derive(Debug)]
enum Watch {
    None,
    Open(Open),
    /// The store is remote.
    Remote {
        /// Nothing has changed from here on,
        since: Revision,
        /// until this ends.
        quiet: Task<()>,
    },
}

struct Open {
    changes: WatchStream,
    progress: ProgressRequester,
    /// Nothing has changed from here on,
    since: Revision,
    /// up to here.
    confirmed: Revision,
}

impl fmt::Debug for Open {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { since, confirmed, .. } = self;
        f.debug_struct("Open")
            .field("since", since)
            .field("confirmed", confirmed)
            .finish_non_exhaustive()
    }
}

impl RangeWatcher {
    /// Watches nothing until [`RangeWatcher::follow`] is called.
    pub fn new(range: KeyRange) -> Self {
        Self { range, watch: Mutex::new(Watch::None), is_remote: AtomicBool::new(false) }
    }

    /// Whether the store is remote, so that its latest changes may be unknown here.
    pub fn is_remote(&self) -> bool {
        self.is_remote.load(Ordering::Relaxed)
    }

    /// The revision up to which the keys are the same as at `read`, if that is known and not before `wanted`. For a
    /// remote store, it may be no newer than `read`.
    pub fn unchanged_until(&self, read: Revision, wanted: Revision) -> Option<Revision> {
        if read != Revision::NONE && read >= wanted && !self.is_remote() {
            return Some(read);
        }
        let mut watch = self.watch.lock();
        let confirmed = match &mut *watch {
            Watch::Open(open) if read >= open.since => match open.look(wanted) {
                Ok(is_confirmed) => return is_confirmed.then_some(open.confirmed),
                Err(Changed) => None,
            },
            Watch::Remote { since, quiet } if read >= *since => {
                Some(read).filter(|_| !quiet.is_finished())
            }
            _ => return None,
        };
        if confirmed.is_none() {
            *watch = Watch::None;
        }
        confirmed
    }

    /// Starts a watch for changes since the revision at which the keys were read.
    pub fn follow(&self, store: &SharedStore, read: Revision) {
        if !matches!(*self.watch.lock(), Watch::None) {
            return;
        }
        let progress = ProgressRequester::new();
        let request = WatchRequest::new(self.range.clone()).from(read.next());
        let opened = store.watch(request.clone().with_progress_requester(&progress)).now_or_never();
        self.is_remote.store(opened.is_none(), Ordering::Relaxed);
        *self.watch.lock() = match opened {
            Some(Ok(changes)) => {
                Watch::Open(Open { changes, progress, since: read, confirmed: read })
            }
            // The next read tries again.
            Some(Err(_)) => Watch::None,
            None => Watch::Remote {
                since: read,
                quiet: spawn(until_changed(SharedStore::clone(store), request)),
            },
        };
    }
}

/// Waits until the keys change or the watch ends.
async fn until_changed(store: SharedStore, request: WatchRequest) {
    if let Ok(mut changes) = store.watch(request).await {
        while let Some(Ok(batch)) = changes.next().await
            && batch.events.is_empty()
        {}
    }
}

/// The keys have changed, or the watch has ended.
struct Changed;

impl Open {
    /// Processes the events that have arrived; returns whether they cover everything up to a revision.
    fn look(&mut self, wanted: Revision) -> Result<bool, Changed> {
        if self.confirmed < wanted {
            self.progress.request();
        }
        while self.confirmed < wanted {
            match self.changes.next().now_or_never() {
                None => return Ok(false),
                Some(Some(Ok(batch))) if batch.events.is_empty() => {
                    self.confirmed = self.confirmed.max(batch.revision);
                }
                Some(_) => return Err(Changed),
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_macros::async_impl;
    use quorate_seams::ManualClock;
    use quorate_store::{Error, MemoryStore, Status, Store, Txn};
    use std::sync::Arc;
    use tokio::task::yield_now;

    #[tokio::test]
    async fn other_keys_cost_nothing_and_no_change_is_missed() {
        let memory = MemoryStore::new(ManualClock::new());
        let store: SharedStore = memory.clone();
        let keys = RangeWatcher::new(KeyRange::prefix("roles/"));
        let put =
            async |key: &str| memory.txn(Txn::put(key.to_owned(), "x")).await.unwrap().revision;
        let read = put("roles/a").await;
        assert_eq!(keys.unchanged_until(read, read), Some(read), "that was just now");
        let other = put("pods/a").await;
        assert_eq!(keys.unchanged_until(read, other), None, "nobody has told anything yet");
        keys.follow(&store, read);
        assert_eq!(keys.unchanged_until(read, other), Some(other));
        assert_eq!(keys.unchanged_until(read.prev(), other), None, "that was before the watch");
        let future = other.next();
        assert_eq!(keys.unchanged_until(read, future), None, "who is behind does not know");

        let changed = put("roles/b").await;
        assert_eq!(keys.unchanged_until(other, changed), None);
        let last = put("pods/a").await;
        assert_eq!(keys.unchanged_until(other, last), None, "it stays changed");
        keys.follow(&store, last);
        memory.txn(Txn::delete("roles/a")).await.unwrap();
        assert_eq!(keys.unchanged_until(last, memory.status().revision), None);
    }

    /// A remote store: it answers a little later, and its status is never up to date.
    #[derive(Debug)]
    struct RemoteStore(Arc<MemoryStore>);

    #[async_impl]
    impl quorate_store::wrapper::StoreWrapper for RemoteStore {
        fn inner(&self) -> &dyn Store {
            &*self.0
        }

        async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
            yield_now().await;
            self.0.watch(request).await
        }

        fn status(&self) -> Status {
            Status::default()
        }
    }

    #[tokio::test]
    async fn changes_of_a_remote_store_are_seen_despite_a_stale_status() {
        let memory = MemoryStore::new(ManualClock::new());
        let store: SharedStore = Arc::new(RemoteStore(memory.clone()));
        let keys = RangeWatcher::new(KeyRange::prefix("roles/"));
        let old = store.status().revision;
        for _ in 0..2 {
            let read = memory.txn(Txn::put("roles/a", "x")).await.unwrap().revision;
            keys.follow(&store, read);
            memory.txn(Txn::put("pods/a", "x")).await.unwrap();
            for _ in 0..10 {
                yield_now().await;
            }
            assert!(keys.is_remote() && keys.unchanged_until(read, old) == Some(read));
            memory.txn(Txn::delete("roles/a")).await.unwrap();
            while keys.unchanged_until(read, old).is_some() {
                yield_now().await;
            }
        }
    }
}
