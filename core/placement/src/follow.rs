//! Keeps a local copy of a prefix up to date, and waits for conditions on such copies.

use crate::writes::log_failure;
use bytes::Bytes;
use quorate_coordination::RangeWatcher;
use quorate_coordination::retry::back_off;
use quorate_store::{Error, EventKind, KeyRange, KeyValue, SharedStore};
use quorate_types::Revision;
use tokio::sync::watch;

/// How current the copy of a prefix is.
#[derive(Default)]
pub(crate) struct Progress {
    /// The copy has all changes up to here. It advances only when the prefix changes.
    pub(crate) revision: Revision,
    /// Why the copy may be out of date.
    pub(crate) error: Option<Error>,
}

impl Progress {
    /// Whether the first read has succeeded or failed.
    pub(crate) fn has_begun(&self) -> bool {
        self.revision != Revision::NONE || self.error.is_some()
    }

    pub(crate) fn check(&self) -> Result<(), crate::Error> {
        match &self.error {
            Some(error) => Err(crate::Error::Stale { source: Some(error.clone()) }),
            None => Ok(()),
        }
    }
}

/// Puts the keys of one prefix into a state of the type `S`.
pub(crate) trait Sink<S> {
    fn progress<'a>(&self, state: &'a mut S) -> &'a mut Progress;

    /// Forgets all keys.
    fn clear(&self, state: &mut S);

    /// Takes the change of a key; `None` is its deletion.
    fn apply(&self, state: &mut S, key: &[u8], kv: Option<&KeyValue>);

    /// Called when the state has all changes of a revision.
    fn settle(&self, _state: &mut S) {}
}

/// Follows a prefix until it is dropped. Readers of the state see only whole revisions.
pub(crate) async fn follow<S>(
    store: &SharedStore,
    prefix: Bytes,
    state: &watch::Sender<S>,
    sink: impl Sink<S>,
) {
    let mut failures = 0_u32;
    loop {
        let mut watcher = RangeWatcher::new(store.clone(), KeyRange::prefix(prefix.clone()));
        let mut is_first = true;
        while let Some(next) = watcher.next().await {
            state.send_modify(|state| match next {
                Ok(changes) => {
                    if std::mem::take(&mut is_first) {
                        sink.clear(state);
                    }
                    let progress = sink.progress(state);
                    progress.revision = changes.revision;
                    if changes.synced {
                        progress.error = None;
                    }
                    for (kind, kv) in &changes.events {
                        sink.apply(state, &kv.key, (*kind == EventKind::Put).then_some(kv));
                    }
                    sink.settle(state);
                }
                Err(error) => {
                    failures = failures.saturating_add(1);
                    log_failure(&error, failures);
                    sink.progress(state).error = Some(error);
                }
            });
        }
        back_off(failures).await;
    }
}

/// Waits until a state meets a condition.
pub(crate) async fn until<S>(state: &watch::Sender<S>, condition: impl FnMut(&S) -> bool) {
    // It cannot fail while the sender is borrowed.
    let _ = state.subscribe().wait_for(condition).await;
}

/// Waits until there is something to find in a state.
pub(crate) async fn find<S, T>(state: &watch::Sender<S>, find: impl Fn(&S) -> Option<T>) -> T {
    let mut receiver = state.subscribe();
    loop {
        if let Some(found) = find(&receiver.borrow_and_update()) {
            return found;
        }
        let _ = receiver.changed().await;
    }
}
