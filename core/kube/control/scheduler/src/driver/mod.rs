//! The scheduler's loop: follows the cache, plans, and writes the decisions while planning
//! continues.
//!
//! Schedulers with different names are profiles of one loop, so that they never plan for the same
//! resources at the same time.
//!
//! Invariants: a pod that is being bound counts on its node from the moment it is planned; if the
//! write fails it no longer counts, and its newest version is planned again; at most [`MAX_STALLED_WRITES`]
//! transactions are in flight; while nothing can be written, the loop sleeps.

mod attempt;
mod binding;
mod commit;
mod dry_run;
mod follow;
mod gang;
mod own_thread;
mod permits;
mod recorder;
mod settle;
mod span;
mod state;
mod status;

pub(crate) use dry_run::{DryRun, Placed};

use crate::progress::{self, Progress};
use crate::set_aside::SetAside;
use crate::{SchedulerMetrics, SchedulerProfile};
use futures::stream::{FuturesUnordered, StreamExt};
use futures::{FutureExt, future};
use quorate_reconcile::{Cache, EventRecorder};
use quorate_resources::{Object, Objects};
use quorate_seams::{Monotonic, SharedClock, spawn};
use state::SchedulerState;
use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::task::yield_now;

/// The most batches in flight while writes proceed.
const MAX_WRITES_IN_FLIGHT: usize = 4;
/// An admission plugin may hang at one pod of each. So another batch may start whenever none has for this long, up to a limit.
const STALL: Duration = Duration::from_secs(2);
const MAX_STALLED_WRITES: usize = 32;
/// The pause after a panic that no object can be blamed for.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Settings of a scheduler.
#[derive(Clone, Debug)]
pub struct SchedulerOptions {
    /// The scheduler handles the pods whose `schedulerName` is this; `default-scheduler` by default.
    pub name: String,
    /// How many pods are planned before their bindings are written; 256 by default.
    pub batch: usize,
}

impl Default for SchedulerOptions {
    fn default() -> Self {
        Self { name: "default-scheduler".to_owned(), batch: 256 }
    }
}

/// Binds pods to nodes. If several members run a scheduler of the same name, only the one on the
/// Raft leader has an effect, because writes are fenced with the leader's term.
#[derive(Debug)]
pub struct Scheduler {
    objects: Objects,
    cache: Arc<Cache>,
    profiles: Vec<SchedulerProfile>,
    batch: usize,
    metrics: SchedulerMetrics,
}

impl Scheduler {
    /// A scheduler that writes through `objects`, which carries the leader's term.
    #[must_use]
    pub fn new(objects: Objects, cache: Arc<Cache>, options: SchedulerOptions) -> Self {
        let profile = SchedulerProfile::new(options.name);
        let objects = cache.write_through(objects);
        let metrics = SchedulerMetrics::default();
        Self { objects, cache, profiles: vec![profile], batch: options.batch.max(1), metrics }
    }

    /// Counts what it does in these metrics, which may outlast it.
    #[must_use]
    pub fn with_metrics(self, metrics: SchedulerMetrics) -> Self {
        Self { metrics, ..self }
    }

    /// Adds a profile: its plugins place the pods with its `schedulerName`. It replaces a profile
    /// of the same name.
    #[must_use]
    pub fn with_profile(mut self, profile: SchedulerProfile) -> Self {
        self.profiles.retain(|known| known.name() != profile.name());
        self.profiles.push(profile);
        self
    }

    /// Schedules until the future is dropped.
    #[quorate_macros::boxed]
    pub async fn run(self) {
        let name = self.profiles.first().map_or("default-scheduler", SchedulerProfile::name);
        let events = EventRecorder::start(name, Arc::clone(&self.cache), self.objects.clone());
        let (clock, events) = (self.objects.seams().clock.clone(), Arc::new(events));
        let has_plugins = self.profiles.iter().any(SchedulerProfile::has_plugins);
        let (this, mut aside) = (Arc::new(self), SetAside::default());
        loop {
            let (this, events, left_out) = (Arc::clone(&this), Arc::clone(&events), aside.clone());
            let session = Box::pin(async move {
                AssertUnwindSafe(this.session(&events, left_out))
                    .catch_unwind()
                    .await
                    .unwrap_or_else(Session::Panicked)
            });
            let end = match own_thread::runtime().filter(|_| has_plugins) {
                Some(runtime) => {
                    own_thread::run(runtime, session, &*clock, || aside.has_room()).await
                }
                None => session.await,
            };
            let is_explained = match end {
                Session::Over => return,
                Session::Lost => false,
                Session::Panicked(panic) => aside.learn(panic),
                Session::Blocked(pod, thread) => {
                    aside.block(&pod, thread, clock.now());
                    true
                }
            };
            if !is_explained {
                tracing::error!("the scheduler has failed, restarting it");
                clock.sleep(RESTART_DELAY).await;
            }
        }
    }

    /// Works on one model of the cluster for as long as that is known to be correct.
    async fn session(&self, events: &EventRecorder, aside: SetAside) -> Session {
        let clock = self.objects.seams().clock.clone();
        let (snapshot, changes) = self.cache.subscribe();
        let names: Vec<String> = self.profiles.iter().map(|it| it.name().to_owned()).collect();
        let mut changes = changes.only_if(move |change| follow::concerns(change, &names));
        let mut state = SchedulerState::new(self, snapshot, aside).await;
        let (mut writes, mut stalls_at) = (FuturesUnordered::new(), Monotonic::default());
        loop {
            // Applies all pending changes before planning.
            while let Some(update) = changes.next().now_or_never() {
                let Some(update) = update else { return Session::Over };
                state.follow(&update);
            }
            state.publish_metrics();
            let has_room = writes.len() < MAX_STALLED_WRITES;
            let may_write =
                writes.len() < MAX_WRITES_IN_FLIGHT || has_room && stalls_at <= clock.now();
            if may_write && let Some(batch) = state.plan(events) {
                if progress::is_abandoned() {
                    return Session::Over;
                }
                writes.push(spawn(batch.write(self.objects.clone())).join());
                stalls_at = clock.now() + STALL;
                // Lets the write start before the next pods are planned.
                yield_now().await;
            } else {
                state.publish_metrics();
                // Planning waits while no further transaction may start.
                let due = if may_write { state.next_due() } else { has_room.then_some(stalls_at) };
                tokio::select! {
                    biased;
                    Some(written) = writes.next() => match written {
                        Some(written) => state.settle(written, events),
                        None => return Session::Lost,
                    },
                    update = changes.next() => match update {
                        Some(update) => state.follow(&update),
                        None => return Session::Over,
                    },
                    // Yields between batches, so that other tasks run too.
                    () = until(&clock, due) => yield_now().await,
                }
            }
        }
    }
}

/// Why a session has ended.
enum Session {
    /// The cache is gone.
    Over,
    /// The outcome of a write is unknown, and so is which pods were bound.
    Lost,
    Panicked(Box<dyn Any + Send>),
    /// A plugin blocks at this pod, for as long as the thread exists.
    Blocked(Arc<Object>, Weak<Progress>),
}

async fn until(clock: &SharedClock, due: Option<Monotonic>) {
    match due {
        Some(due) => clock.sleep_until(due).await,
        None => future::pending().await,
    }
}
