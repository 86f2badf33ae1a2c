//! The changes that matter to one reader. A cluster has dozens of reconcilers, and most writes concern few of them: the others
//! are not woken, and hold no old snapshot meanwhile.

use super::{CHANGES_CAPACITY, Update};
use crate::{CacheChange, Snapshot};
use quorate_seams::sync::Mutex;
use quorate_types::Revision;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use tokio::sync::{Notify, watch};

/// Like [`Changes`](super::Changes), but without the updates in which no change matters.
#[derive(Debug)]
pub struct Subscription {
    pub(super) inbox: Arc<Inbox>,
    latest: watch::Receiver<Snapshot>,
    seen: Revision,
}

#[derive(Default)]
pub(super) struct Inbox {
    state: Mutex<State>,
    filled: Notify,
}

impl fmt::Debug for Inbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Inbox").field(&self.state.lock().updates.len()).finish()
    }
}

pub(crate) type Predicate = Arc<dyn Fn(&Snapshot, &CacheChange) -> bool + Send + Sync>;

#[derive(Default)]
struct State {
    /// `None` for all.
    matters: Option<Predicate>,
    /// Whether the cache is gone.
    is_closed: bool,
    updates: VecDeque<Update>,
    /// The snapshot after which updates were dropped, because there were too many.
    lags_since: Option<Snapshot>,
    /// See [`Subscription::seen`]. It moves on with the updates that are left out, so it keeps no deleted object alive.
    seen: Option<Snapshot>,
}

impl State {
    fn pass(&mut self, snapshot: &Snapshot) {
        if let Some(seen) = self.seen.as_mut().filter(|it| it.revision() < snapshot.revision()) {
            seen.clone_from(snapshot);
        }
    }
}

impl Inbox {
    pub(super) fn close(&self) {
        self.state.lock().is_closed = true;
        self.filled.notify_one();
    }

    pub(super) fn offer(&self, update: &Update) {
        let mut state = self.state.lock();
        let concern =
            |matters: &Predicate| update.changes.iter().any(|it| matters(&update.snapshot, it));
        if state.lags_since.is_some() {
            return;
        }
        if !state.matters.as_ref().is_none_or(concern) {
            if state.updates.is_empty() {
                state.pass(&update.snapshot);
            }
            return;
        }
        if state.updates.len() < CHANGES_CAPACITY {
            state.updates.push_back(update.clone());
        } else {
            state.updates.truncate(1);
            state.updates.shrink_to_fit();
            state.lags_since = state.updates.front().map(|first| first.snapshot.clone());
        }
        drop(state);
        self.filled.notify_one();
    }
}

impl Subscription {
    pub(super) fn new(latest: watch::Receiver<Snapshot>) -> Self {
        Self { inbox: Arc::default(), latest, seen: Revision::NONE }
    }

    /// Keeps track of [`Self::seen`], beginning with this snapshot.
    pub(super) fn after(self, seen: Snapshot) -> Self {
        self.inbox.state.lock().seen = Some(seen);
        self
    }

    /// A snapshot that has the last update, and none of the later changes that matter.
    #[must_use]
    pub fn seen(&self) -> Snapshot {
        let seen = self.inbox.state.lock().seen.clone();
        seen.unwrap_or_else(|| self.latest.borrow().clone())
    }

    /// From now on, only these changes matter.
    pub fn select(
        &self,
        matters: impl Fn(&Snapshot, &CacheChange) -> bool + Send + Sync + 'static,
    ) {
        self.inbox.state.lock().matters = Some(Arc::new(matters));
    }

    /// The newest snapshot. The next update is a later one.
    pub fn catch_up(&mut self) -> Snapshot {
        let snapshot = self.latest.borrow().clone();
        self.skip_to(&snapshot);
        snapshot
    }

    /// If updates were dropped, the next one is the whole difference from this snapshot.
    pub(super) fn restart_if_lagging(&self, seen: &Snapshot) {
        let mut state = self.inbox.state.lock();
        if state.lags_since.is_some() {
            state.updates.clear();
            state.lags_since = Some(seen.clone());
        }
    }

    /// Goes on after this snapshot, which the subscriber has seen by other means.
    pub(crate) fn skip_to(&mut self, snapshot: &Snapshot) {
        self.seen = self.seen.max(snapshot.revision());
        let mut state = self.inbox.state.lock();
        state.pass(snapshot);
        state.updates.retain(|update| update.snapshot.revision() > self.seen);
        if state.lags_since.as_ref().is_some_and(|since| since.revision() < snapshot.revision()) {
            state.lags_since = Some(snapshot.clone());
        }
    }

    /// Waits for the next update, which may have other changes too; `None` once the cache is gone. Cancel safe.
    pub async fn next(&mut self) -> Option<Update> {
        loop {
            // A steady stream of updates must not keep the thread.
            tokio::task::coop::consume_budget().await;
            let is_closed = self.inbox.state.lock().is_closed;
            match self.take() {
                Some(update) if update.snapshot.revision() <= self.seen => {}
                Some(update) => {
                    self.seen = update.snapshot.revision();
                    if !update.changes.is_empty() {
                        return Some(update);
                    }
                }
                None if is_closed => return None,
                None => self.inbox.filled.notified().await,
            }
        }
    }

    /// Like [`Subscription::next`], with all updates that are waiting as one. Each object has at most one change in
    /// it, from its first state to its last. Cancel safe.
    pub async fn next_merged(&mut self) -> Option<Update> {
        let first = self.next().await?;
        let mut snapshot = first.snapshot;
        let mut batches = vec![first.changes];
        for _ in 0..CHANGES_CAPACITY {
            let Some(update) = self.take() else { break };
            if update.snapshot.revision() > self.seen {
                self.seen = update.snapshot.revision();
                snapshot = update.snapshot;
                batches.push(update.changes);
            }
        }
        let mut merged = BTreeMap::new();
        for change in batches.iter().flat_map(|batch| batch.iter()) {
            let own = merged.entry((&change.kind, &change.key)).or_insert_with(|| change.clone());
            own.new.clone_from(&change.new);
            own.revision = change.revision;
        }
        let mut changes: Vec<CacheChange> = merged.into_values().collect();
        changes.retain(|change| change.latest().is_some());
        changes.sort_by_key(|change| change.revision);
        Some(Update { snapshot, changes: changes.into() })
    }

    fn take(&self) -> Option<Update> {
        let mut state = self.inbox.state.lock();
        if let Some(update) = state.updates.pop_front() {
            state.pass(&update.snapshot);
            return Some(update);
        }
        // A snapshot is published before its update, so this one has all that were dropped.
        let (since, snapshot) = (state.lags_since.take()?, self.latest.borrow().clone());
        state.pass(&snapshot);
        drop(state);
        Some(Update { changes: since.changes_to(&snapshot).into(), snapshot })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{child, parent, parent_kind};
    use crate::{Cache, Watch};
    use futures::FutureExt;

    /// The names in each update that is ready.
    fn received(subscription: &mut Subscription) -> Vec<Vec<String>> {
        let names = |it: Update| it.changes.iter().map(|it| it.key.name.clone()).collect();
        std::iter::from_fn(|| subscription.next().now_or_never()?.map(names)).collect()
    }

    #[test]
    fn other_kinds_neither_wake_a_subscriber_nor_make_it_lag() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let mut parents = cache.subscription();
        parents.select(|_, change| change.kind == parent_kind());
        (0..=CHANGES_CAPACITY).for_each(|_| feeder.put(child("c", None)));
        assert!(parents.inbox.filled.notified().now_or_never().is_none());
        feeder.put(parent("a", 1));
        feeder.put(parent("b", 1));
        assert_eq!(received(&mut parents), [["a"], ["b"]]);
    }

    #[test]
    fn a_subscriber_that_lags_gets_each_object_that_it_has_not_seen_once() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let (mut slow, mut starting) = (cache.subscription(), cache.subscription());
        let names: Vec<_> = (0..CHANGES_CAPACITY + 9).map(|at| format!("p{at:04}")).collect();
        names[..5].iter().for_each(|name| feeder.put(parent(name, 1)));
        let listed = cache.snapshot();
        names[5..].iter().for_each(|name| feeder.put(parent(name, 1)));
        starting.skip_to(&listed);
        assert_eq!(received(&mut slow), [&names[..1], &names[1..]]);
        assert_eq!(received(&mut starting), [&names[5..]]);
        feeder.put(parent("later", 1));
        assert_eq!(received(&mut slow), [["later"]]);
    }

    #[test]
    fn only_changes_that_a_watch_can_map_wake_its_reconciler() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let kind = child("", None).group_kind();
        let watches =
            [Watch::owned(kind.clone(), parent_kind()), Watch::own(kind).only_with(parent_kind())];
        let [mut owned, mut with] = watches.map(|watch| {
            let subscription = cache.subscription();
            subscription.select(crate::watch::any_matters(&[watch]));
            subscription
        });
        let (owner, mut adopted) = (parent("p", 1), child("b", None));
        adopted.metadata.owner_references.push(owner.owner_reference());
        for object in [child("a", None), adopted, child("b", None), owner, child("c", None)] {
            feeder.put(object);
        }
        assert_eq!(received(&mut owned), [["b"], ["b"]], "adopted, then released");
        assert_eq!(received(&mut with), [["c"]]);
    }

    #[test]
    fn the_seen_snapshot_moves_on_until_a_change_matters() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let mut named = cache.changes().only_if(|change| change.key.name == "b");
        ["a", "b", "c"].iter().for_each(|name| feeder.put(parent(name, 1)));
        let count = |named: &Subscription| named.seen().objects(&parent_kind()).count();
        assert_eq!(count(&named), 1);
        assert_eq!(received(&mut named), [["b"]]);
        assert_eq!(count(&named), 2);
        feeder.put(parent("d", 1));
        assert_eq!(count(&named), 4);
    }

    #[test]
    fn waiting_updates_are_merged_into_one_change_for_each_object() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let mut all = cache.subscription();
        for object in [parent("a", 1), parent("b", 1), parent("a", 2)] {
            feeder.put(object);
        }
        feeder.remove(&parent_kind(), parent("b", 1).key());
        let update = all.next_merged().now_or_never().flatten().unwrap();
        let [change] = &*update.changes else { panic!("{update:?}") };
        assert!(change.old.is_none());
        assert_eq!(change.new, cache.snapshot().object(&parent_kind(), &parent("a", 2).key()));
        assert!(received(&mut all).is_empty());
    }

    #[test]
    fn the_last_updates_arrive_before_the_end() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let mut named = cache.changes().only_if(|change| change.key.name == "b");
        feeder.put(parent("a", 1));
        feeder.put(parent("b", 1));
        drop((cache, feeder));
        assert_eq!(received(&mut named), [["b"]]);
        assert!(matches!(named.next().now_or_never(), Some(None)));
    }
}
