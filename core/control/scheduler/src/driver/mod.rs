//! The scheduler's loop: follows the cache, plans, and writes the decisions while planning
//! continues.
//!
//! Schedulers with different names are profiles of one loop, so that they never plan for the same
//! resources at the same time.
//!
//! Invariants: a pod that is being bound counts on its node from the moment it is planned; if the
//! write fails it no longer counts, and its newest version is planned again; at most [`MAX_WRITES_IN_FLIGHT`]
//! transactions are in flight; while nothing can be written, the loop sleeps.

mod attempt;
mod binding;
mod follow;
mod gang;
mod permits;
mod settle;
mod span;
mod state;
mod status;

use crate::set_aside::SetAside;
use crate::{Profile, SchedulerProfile};
use futures::stream::{FuturesUnordered, StreamExt};
use futures::{FutureExt, future};
use quorate_reconcile::{Cache, EventRecorder};
use quorate_resources::Objects;
use quorate_seams::{Monotonic, SharedClock, spawn};
use state::SchedulerState;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::yield_now;

/// The most transactions in flight.
const MAX_WRITES_IN_FLIGHT: usize = 4;
/// The pause after a panic that no object can be blamed for.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Settings of a scheduler.
#[derive(Clone, Debug)]
pub struct SchedulerOptions {
    /// The scheduler handles the pods whose `schedulerName` is this; `default-scheduler` by default.
    pub name: String,
    /// Its plugins.
    pub profile: Profile,
    /// How many pods are planned before their bindings are written; 256 by default.
    pub batch: usize,
}

impl Default for SchedulerOptions {
    fn default() -> Self {
        Self { name: "default-scheduler".to_owned(), profile: Profile::default(), batch: 256 }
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
}

impl Scheduler {
    /// A scheduler that writes through `objects`, which carries the leader's term.
    #[must_use]
    pub fn new(objects: Objects, cache: Arc<Cache>, options: SchedulerOptions) -> Self {
        let profile = SchedulerProfile::from(options.profile).named(options.name);
        let objects = cache.write_through(objects);
        Self { objects, cache, profiles: vec![profile], batch: options.batch.max(1) }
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
        let mut aside = SetAside::default();
        loop {
            match AssertUnwindSafe(self.session(&events, aside.clone())).catch_unwind().await {
                Ok(Session::Over) => return,
                Ok(Session::Lost) => {
                    tracing::error!("panic while writing bindings, restarting the scheduler");
                }
                Err(panic) => {
                    if !aside.learn(panic) {
                        tracing::error!("panic while scheduling, restarting the scheduler");
                        self.objects.seams().clock.sleep(RESTART_DELAY).await;
                    }
                }
            }
        }
    }

    /// Works on one model of the cluster for as long as that is known to be correct.
    async fn session(&self, events: &EventRecorder, aside: SetAside) -> Session {
        let clock = self.objects.seams().clock.clone();
        let (snapshot, mut changes) = self.cache.subscribe();
        let mut state =
            SchedulerState::new(snapshot, &self.profiles, self.batch, clock.clone(), aside).await;
        let mut writes = FuturesUnordered::new();
        loop {
            // Applies all pending changes before planning.
            while let Some(update) = changes.next().now_or_never() {
                let Some(update) = update else { return Session::Over };
                state.follow(&update);
            }
            if writes.len() < MAX_WRITES_IN_FLIGHT
                && let Some(batch) = state.plan(events)
            {
                writes.push(spawn(batch.write(self.objects.clone())).join());
                // Lets the write start before the next pods are planned.
                yield_now().await;
            } else {
                // Planning waits while no further transaction may start.
                let due = state.next_due().filter(|_| writes.len() < MAX_WRITES_IN_FLIGHT);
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
}

async fn until(clock: &SharedClock, due: Option<Monotonic>) {
    match due {
        Some(due) => clock.sleep_until(due).await,
        None => future::pending().await,
    }
}
