//! The handle of a mirror.

use super::feed::{self, Feed, Step, Version};
use super::migrations::Migrations;
use super::pauses::{PROGRESS_INTERVAL, PauseDetector};
use super::view::View;
use super::{Stale, Tables, Updates};
use crate::apply::Registered;
use crate::{Client, Error, StateMachine};
use quorate_coordination::RangeWatcher;
use quorate_coordination::retry::retry;
use quorate_seams::{SharedClock, Task, spawn, timeout};
use quorate_store::{ProgressRequester, RangeRequest, SharedStore};
use quorate_types::Revision;
use std::fmt;
use std::sync::Arc;
use tokio::sync::{broadcast, watch};

/// How many commands a subscriber may lag before it gets them as one difference.
const MAX_LAG: usize = 1024;

/// A copy of tables in this process, such as a `Mirror<Table<u64, Job>>`. It follows them until the last clone is dropped.
pub struct Mirror<T: Tables> {
    shared: Arc<Shared<T::Snapshot>>,
    latest: watch::Receiver<Version<T::Snapshot>>,
}

struct Shared<S: View> {
    store: SharedStore,
    clock: SharedClock,
    empty: S,
    progress: ProgressRequester,
    pauses: Arc<PauseDetector>,
    reached: watch::Receiver<Revision>,
    /// Weak, so that the channel closes when the feed ends.
    steps: broadcast::WeakSender<Step<S>>,
    _feed: Task<()>,
}

impl<M: StateMachine> Client<M> {
    /// Loads a table, an index, or a tuple of them into memory and keeps it up to date. Each call makes a copy of its own, so clone
    /// the mirror to share it. For the machine's map, pass [`crate::Table::map`].
    ///
    /// # Errors
    /// The store failed.
    pub async fn mirror<T: Tables>(&self, tables: T) -> Result<Mirror<T>, Error> {
        Mirror::start(self.store(), self.clock(), self.machine(), tables.empty(M::NAME)).await
    }
}

impl<T: Tables> Mirror<T> {
    /// The rows that this process has, without a request. They may lack the latest commands; see [`Mirror::sync`].
    ///
    /// # Errors
    /// The mirror is stale. The error has the snapshot, too.
    pub fn snapshot(&self) -> Result<T::Snapshot, Stale<T::Snapshot>> {
        // First, so that the rows are no older than the answer.
        let is_behind = self.shared.pauses.is_behind();
        let mut version = self.version();
        if is_behind && version.error.is_none() {
            let reason = "this process was paused, and the mirror has not caught up yet";
            version.error = Some(Arc::new(quorate_store::Error::unavailable(reason).into()));
        }
        version.into_result()
    }

    /// Waits until a row has changed since this handle last returned from here, or the mirror has become stale or has
    /// recovered. Cancel-safe.
    pub async fn changed(&mut self) {
        if self.latest.changed().await.is_err() {
            // The mirror is stale for good, which has been reported.
            std::future::pending::<()>().await;
        }
    }

    /// Waits until the mirror has every command that was answered before this call, on any instance, and returns its
    /// snapshot. That takes one linearizable read.
    ///
    /// # Errors
    /// The store failed, or [`Error::Stale`].
    pub async fn sync(&self) -> Result<T::Snapshot, Error> {
        let store = &self.shared.store;
        let now = retry(|| store.range(RangeRequest::key("/").count_only())).await?;
        self.reach(now.revision).await
    }

    /// The rows that exist now, and then the changes of each command.
    #[must_use]
    pub fn updates(&self) -> Updates<T> {
        let steps = self.shared.steps.upgrade().map(|steps| steps.subscribe());
        Updates::new(self.clone(), self.shared.empty.clone(), steps)
    }

    /// Waits for a snapshot with all changes up to a revision, which the store has just reported.
    pub(crate) async fn reach(&self, revision: Revision) -> Result<T::Snapshot, Error> {
        let Shared { clock, progress, .. } = &*self.shared;
        let mut reached = self.shared.reached.clone();
        let earlier_error = self.version().error;
        let mut requests = 0_u32;
        loop {
            let is_reached = *reached.borrow_and_update() >= revision;
            let Version { snapshot, error, migration, .. } = self.version();
            if is_reached {
                return migration
                    .or_else(|| snapshot.undecodable())
                    .map_or(Ok(snapshot), |it| Err(Error::Stale(it)));
            }
            if reached.has_changed().is_err() {
                return Err(error.map_or_else(feed::stopped, Error::Stale));
            }
            // The mirror is about to recover from an earlier loss of contact, but not from a new one.
            if let Some(error) = error
                && earlier_error.as_ref().is_none_or(|earlier| !Arc::ptr_eq(earlier, &error))
            {
                return Err(Error::Stale(error));
            }
            progress.request();
            requests = requests.saturating_add(1);
            let arrives = async { drop(reached.wait_for(|it| *it >= revision).await) };
            timeout(&**clock, PROGRESS_INTERVAL.delay(requests, 0), arrives).await;
        }
    }

    pub(super) fn version(&self) -> Version<T::Snapshot> {
        self.latest.borrow().clone()
    }

    async fn start(
        store: &SharedStore,
        clock: &SharedClock,
        machine: &Arc<Registered>,
        empty: T::Snapshot,
    ) -> Result<Self, Error> {
        let progress = ProgressRequester::new();
        let mut migrations = Migrations::pending(store, machine).await?;
        let mut ranges =
            empty.ranges().into_iter().chain(migrations.as_ref().map(Migrations::range));
        let first =
            RangeWatcher::new(Arc::clone(store), ranges.next().expect("a mirror has a table"));
        let mut follower = ranges.fold(first, RangeWatcher::and).with_progress_requester(&progress);

        let mut listed = follower.next().await.ok_or_else(feed::stopped)??;
        let migration = migrations.as_mut().and_then(|migrations| {
            migrations.take_from(&mut listed);
            migrations.unfinished.clone()
        });
        let reached = watch::Sender::new(listed.revision);
        let (snapshot, _) = feed::apply(empty.clone(), listed).await?;
        let error = migration.clone().or_else(|| snapshot.undecodable());
        let (publisher, latest) = watch::channel(Version { number: 1, snapshot, error, migration });
        let steps = broadcast::Sender::new(MAX_LAG);
        let pauses = Arc::new(PauseDetector::new(Arc::clone(clock)));
        let detect_pauses = {
            let pauses = Arc::clone(&pauses);
            let store = Arc::clone(store);
            let progress = progress.clone();
            let reached = reached.subscribe();
            let publisher = publisher.clone();
            async move { pauses.run(&store, &progress, reached, || publisher.send_modify(|_| {})).await }
        };
        let shared = Shared {
            pauses,
            store: Arc::clone(store),
            clock: Arc::clone(clock),
            empty,
            progress,
            reached: reached.subscribe(),
            steps: steps.downgrade(),
            _feed: spawn(async move {
                tokio::select! {
                    biased;
                    () = Feed { follower, migrations, latest: publisher, reached, steps }.run() => {}
                    () = detect_pauses => {}
                }
            }),
        };
        Ok(Self { shared: Arc::new(shared), latest })
    }
}

impl<T: Tables> Clone for Mirror<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), latest: self.latest.clone() }
    }
}

impl<T: Tables> fmt::Debug for Mirror<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mirror")
            .field("revision", &*self.shared.reached.borrow())
            .finish_non_exhaustive()
    }
}
