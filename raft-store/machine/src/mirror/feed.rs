//! The task that keeps a mirror up to date.

use super::Stale;
use super::migrations::Migrations;
use super::view::View;
use crate::Error;
use quorate_coordination::{Changes, RangeWatcher};
use quorate_seams::spawn_blocking;
use quorate_types::Revision;
use std::sync::Arc;
use tokio::sync::{broadcast, watch};

/// More rows than this are decoded on a thread that may block.
const MAX_INLINE_ROWS: usize = 1000;

/// What a mirror shows at one moment.
#[derive(Clone)]
pub(super) struct Version<S> {
    /// Counts the versions of the mirror.
    pub(super) number: u64,
    pub(super) snapshot: S,
    /// Why it is stale.
    pub(super) error: Option<Arc<Error>>,
    /// The migration that has changed only a part of the rows, if there is one.
    pub(super) migration: Option<Arc<Error>>,
}

/// A version, and its difference to the one before; `None` if only its error is new.
pub(super) type Step<S> = (Version<S>, Option<<S as View>::Changes>);

pub(super) struct Feed<S: View> {
    pub(super) follower: RangeWatcher,
    pub(super) migrations: Option<Migrations>,
    pub(super) latest: watch::Sender<Version<S>>,
    /// The revision up to which `latest` has all changes.
    pub(super) reached: watch::Sender<Revision>,
    pub(super) steps: broadcast::Sender<Step<S>>,
}

impl<S> Version<S> {
    pub(super) fn into_result(self) -> Result<S, Stale<S>> {
        match self.error {
            None => Ok(self.snapshot),
            Some(cause) => Err(Stale { last: self.snapshot, cause }),
        }
    }
}

impl<S: View> Feed<S> {
    /// Returns after an error that is not transient, which leaves the mirror stale.
    pub(super) async fn run(mut self) {
        let mut disconnected = None;
        while let Some(next) = self.follower.next().await {
            let snapshot = self.latest.borrow().snapshot.clone();
            let mut changes = match next {
                Ok(changes) => changes,
                Err(error) => {
                    disconnected = Some(Arc::new(Error::Store(error)));
                    self.publish(snapshot, None, disconnected.clone());
                    continue;
                }
            };
            if changes.synced {
                disconnected = None;
            }
            let revision = changes.revision;
            let is_news = self.migrations.as_mut().is_some_and(|it| it.take_from(&mut changes));
            if is_news || changes.synced || !changes.events.is_empty() {
                // The runtime is stopping if this fails.
                let Ok((snapshot, rows)) = apply(snapshot, changes).await else { return };
                let error = disconnected
                    .clone()
                    .or_else(|| self.migration())
                    .or_else(|| snapshot.undecodable());
                self.publish(snapshot, Some(rows), error);
            }
            self.reached.send_replace(revision);
        }
    }

    fn migration(&self) -> Option<Arc<Error>> {
        self.migrations.as_ref()?.unfinished.clone()
    }

    fn publish(&self, snapshot: S, changes: Option<S::Changes>, error: Option<Arc<Error>>) {
        let number = self.latest.borrow().number + 1;
        let version = Version { number, snapshot, error, migration: self.migration() };
        self.latest.send_replace(version.clone());
        // This fails if nobody has subscribed.
        let _ = self.steps.send((version, changes));
    }
}

pub(super) async fn apply<S: View>(
    mut snapshot: S,
    changes: Changes,
) -> Result<(S, S::Changes), Error> {
    let is_small = changes.events.len() <= MAX_INLINE_ROWS;
    let apply = move || {
        let rows = snapshot.apply(&changes);
        (snapshot, rows)
    };
    if is_small { Ok(apply()) } else { spawn_blocking(apply).await.ok_or_else(stopped) }
}

pub(super) fn stopped() -> Error {
    quorate_store::Error::unavailable("the mirror has stopped").into()
}
