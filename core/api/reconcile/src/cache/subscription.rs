//! The changes of some kinds. A cluster has dozens of reconcilers, and most writes concern few of them: the others
//! are not woken, and hold no snapshot meanwhile.

use super::{CHANGES_CAPACITY, Update};
use crate::Snapshot;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, Revision};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::{Notify, watch};

/// Like [`Changes`](super::Changes), but without the updates in which none of its kinds has changed.
#[derive(Debug)]
pub(crate) struct Subscription {
    pub(super) inbox: Arc<Inbox>,
    latest: watch::Receiver<Snapshot>,
    seen: Revision,
}

#[derive(Debug, Default)]
pub(super) struct Inbox {
    state: Mutex<State>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// `None` for all.
    kinds: Option<Vec<GroupKind>>,
    updates: VecDeque<Update>,
    /// The snapshot after which updates were dropped, because there were too many.
    lags_since: Option<Snapshot>,
}

impl Inbox {
    pub(super) fn offer(&self, update: &Update) {
        let mut state = self.state.lock();
        let concern = |kinds: &Vec<_>| update.changes.iter().any(|it| kinds.contains(&it.kind));
        if state.lags_since.is_some() || !state.kinds.as_ref().is_none_or(concern) {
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

    /// From now on, only these kinds matter; `None` for all.
    pub(crate) fn select(&self, kinds: Option<Vec<GroupKind>>) {
        self.inbox.state.lock().kinds = kinds;
    }

    /// Goes on after this snapshot, which the subscriber has seen by other means.
    pub(crate) fn skip_to(&mut self, snapshot: &Snapshot) {
        self.seen = self.seen.max(snapshot.revision());
        let mut state = self.inbox.state.lock();
        state.updates.retain(|update| update.snapshot.revision() > self.seen);
        if state.lags_since.as_ref().is_some_and(|since| since.revision() < snapshot.revision()) {
            state.lags_since = Some(snapshot.clone());
        }
    }

    /// Waits for the next update, which may have other kinds too. Dropping the future loses nothing.
    pub(crate) async fn next(&mut self) -> Update {
        loop {
            // A steady stream of updates must not keep the thread.
            tokio::task::coop::consume_budget().await;
            match self.take() {
                Some(update) if update.snapshot.revision() <= self.seen => {}
                Some(update) => {
                    self.seen = update.snapshot.revision();
                    if !update.changes.is_empty() {
                        return update;
                    }
                }
                None => self.inbox.filled.notified().await,
            }
        }
    }

    fn take(&self) -> Option<Update> {
        let mut state = self.inbox.state.lock();
        if let Some(update) = state.updates.pop_front() {
            return Some(update);
        }
        // A snapshot is published before its update, so this one has all that were dropped.
        let (since, snapshot) = (state.lags_since.take()?, self.latest.borrow().clone());
        drop(state);
        Some(Update { changes: since.changes_to(&snapshot).into(), snapshot })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cache;
    use crate::testing::{child, parent, parent_kind};
    use futures::FutureExt;

    /// The names in each update that is ready.
    fn received(subscription: &mut Subscription) -> Vec<Vec<String>> {
        let names = |it: Update| it.changes.iter().map(|it| it.key.name.clone()).collect();
        std::iter::from_fn(|| subscription.next().now_or_never().map(names)).collect()
    }

    #[test]
    fn other_kinds_neither_wake_a_subscriber_nor_make_it_lag() {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let mut parents = cache.subscription();
        parents.select(Some(vec![parent_kind()]));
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
}
