//! Runs reconcilers on the Raft leader.
//!
//! The cache runs on every member, the reconcilers only on the Raft leader; they need no lock or lease of their own.
//!
//! Invariants: no reconciler starts before the cache contains every write that was acknowledged by the
//! previous leader; once another leader is elected, reconcilers stop and their writes are rejected; if this member leads
//! again, they start anew only when none of their former calls runs any more.

mod driver;
mod opening;

use crate::own_writes::{OwnWrites, current_revision};
use crate::{Backoff, Cache, Reconciler, while_leading};
use driver::{Alive, Driver};
use quorate_resources::Objects;
use quorate_seams::{Task, bug, spawn};
use quorate_types::{Revision, Term};
use quorate_workqueue::{Runner, RuntimeMetrics};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc, watch};

/// Sets up a [`Runtime`].
#[derive(Debug)]
pub struct RuntimeBuilder {
    runtime: Runtime,
}

/// Reconcilers over one store. Cloning is cheap; [`Runtime::start`] starts them.
#[derive(Clone)]
pub struct Runtime {
    objects: Objects,
    cache: Arc<Cache>,
    reconcilers: Vec<Arc<dyn Reconciler>>,
    workers: Option<usize>,
    run_always: bool,
    metrics: RuntimeMetrics,
    active: watch::Sender<bool>,
}

/// A runtime that was started. Dropping it stops every reconciler at its next await point.
#[derive(Debug)]
#[must_use = "dropping it stops the reconcilers"]
pub struct Running {
    task: Task<()>,
    /// Closed once no driver is left.
    ended: mpsc::Receiver<Infallible>,
    metrics: RuntimeMetrics,
    active: watch::Receiver<bool>,
}

impl RuntimeBuilder {
    /// Adds a reconciler.
    #[must_use]
    pub fn reconciler(mut self, reconciler: Arc<dyn Reconciler>) -> Self {
        self.runtime.reconcilers.push(reconciler);
        self
    }

    /// Adds several reconcilers.
    #[must_use]
    pub fn reconcilers(self, all: impl IntoIterator<Item = Arc<dyn Reconciler>>) -> Self {
        all.into_iter().fold(self, Self::reconciler)
    }

    /// How many keys each reconciler processes at the same time: at least one, 8 by default.
    #[must_use]
    pub fn workers(mut self, workers: usize) -> Self {
        self.runtime.workers = Some(workers);
        self
    }

    /// Counts the calls in these metrics, which several runtimes can share: a process with several
    /// members has one page of metrics.
    #[must_use]
    pub fn metrics(mut self, metrics: RuntimeMetrics) -> Self {
        self.runtime.metrics = metrics;
        self
    }

    /// Runs the reconcilers whether or not this member leads, without fencing: for stores without leadership.
    #[must_use]
    pub fn run_always(mut self) -> Self {
        self.runtime.run_always = true;
        self
    }

    /// The runtime, not yet started.
    #[must_use]
    pub fn build(self) -> Runtime {
        self.runtime
    }

    /// Starts the reconcilers.
    pub fn start(self) -> Running {
        self.build().start()
    }
}

impl Runtime {
    /// Sets up a runtime over a store and a cache of the same store.
    #[must_use]
    pub fn builder(objects: Objects, cache: Arc<Cache>) -> RuntimeBuilder {
        let runtime = Self {
            objects,
            cache,
            reconcilers: Vec::new(),
            workers: None,
            run_always: false,
            metrics: RuntimeMetrics::default(),
            active: watch::Sender::new(false),
        };
        RuntimeBuilder { runtime }
    }

    /// Runs the reconcilers whenever this member leads, until the result is dropped.
    pub fn start(self) -> Running {
        for reconciler in &self.reconcilers {
            if self.namesakes(reconciler) > 0 {
                tracing::warn!(
                    reconciler = reconciler.name(),
                    "two reconcilers have one name, and share their metrics"
                );
            }
            // Members that do not lead list the reconciler in their metrics, too.
            drop(self.runner(&**reconciler));
        }
        let metrics = self.metrics.clone();
        let active = self.active.subscribe();
        let (alive, ended) = mpsc::channel(1);
        let turn: Arc<Mutex<()>> = Arc::default();
        let task = if self.run_always {
            spawn(async move { self.session(None, alive, turn).await })
        } else {
            let store = Arc::clone(self.objects.store());
            let runtime = Arc::new(self);
            while_leading(store, move |term| {
                let (runtime, alive) = (Arc::clone(&runtime), alive.clone());
                let turn = Arc::clone(&turn);
                async move { runtime.session(Some(term), alive, turn).await }
            })
        };
        Running { task, ended, metrics, active }
    }

    /// Runs the reconcilers for one term, once those of the previous term have ended. Returns early
    /// only if all of them were fenced.
    async fn session(
        &self,
        term: Option<Term>,
        alive: mpsc::Sender<Infallible>,
        turn: Arc<Mutex<()>>,
    ) {
        let alive = Alive { _running: alive, _turn: Arc::new(turn.lock_owned().await) };
        let revision = self.barrier().await;
        tracing::debug!(?term, %revision, "starting reconcilers");
        let _session = Session { runtime: self };
        let mut listeners = Vec::with_capacity(self.reconcilers.len());
        let drive = |one| {
            let (listener, existing) = mpsc::channel(opening::QUEUE_CAPACITY);
            listeners.push(listener);
            let driver = Arc::new(self.driver(one, term, alive.clone()));
            spawn(driver.run(self.cache.subscription(), existing))
        };
        let drivers: Vec<Task<()>> = self.reconcilers.iter().map(drive).collect();
        let _opening = spawn(opening::show(Arc::clone(&self.cache), revision, listeners));
        self.active.send_replace(true);
        if drivers.is_empty() {
            // Without reconcilers there is nothing to join: wait until the term ends.
            std::future::pending::<()>().await;
        }
        for driver in drivers {
            driver.join().await;
        }
    }

    /// A revision that includes everything acknowledged so far: the cache must reach it before reconcilers
    /// start.
    async fn barrier(&self) -> Revision {
        let (seams, mut failures) = (self.objects.seams(), 0u32);
        loop {
            match current_revision(self.objects.store()).await {
                Ok(revision) => return revision,
                Err(error) => {
                    tracing::debug!(%error, "leading, but the store does not respond yet");
                }
            }
            failures = failures.saturating_add(1);
            let delay = Backoff::default().delay(failures, seams.random.next_u64());
            seams.clock.sleep(delay).await;
        }
    }

    fn namesakes(&self, reconciler: &Arc<dyn Reconciler>) -> usize {
        let earlier = self.reconcilers.iter().take_while(|it| !Arc::ptr_eq(it, reconciler));
        earlier.filter(|it| it.name() == reconciler.name()).count()
    }

    fn runner(&self, reconciler: &dyn Reconciler) -> Runner {
        let workers = reconciler.max_concurrent_reconciles().or(self.workers);
        Runner::new(reconciler.name(), workers, &self.metrics, self.objects.seams())
    }

    fn driver(&self, reconciler: &Arc<dyn Reconciler>, term: Option<Term>, alive: Alive) -> Driver {
        let term = term.filter(|_| !bug("controllers-are-not-fenced"));
        let writes = Arc::new(OwnWrites::new(Arc::clone(self.objects.store())));
        Driver {
            reconciler: Arc::clone(reconciler),
            namesakes: self.namesakes(reconciler),
            objects: self.cache.write_through(self.objects.over(writes.clone()).fenced(term)),
            writes,
            cache: Arc::clone(&self.cache),
            runner: self.runner(&**reconciler),
            _alive: alive,
        }
    }
}

/// Marks the runtime as inactive when a term ends, in whatever way.
struct Session<'a> {
    runtime: &'a Runtime,
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.runtime.active.send_replace(false);
    }
}

impl Running {
    /// Stops every reconciler and waits until none of them runs any more.
    pub async fn stop(mut self) {
        self.task.stop().await;
        // Nothing is ever sent: the channel closes when the last driver is dropped.
        let _ = self.ended.recv().await;
    }

    /// Whether the reconcilers are running here. On the leader they start once the cache has caught up.
    #[must_use]
    pub fn active(&self) -> watch::Receiver<bool> {
        self.active.clone()
    }

    /// The number of keys that wait for a worker, by reconciler.
    #[must_use]
    pub fn queue_depths(&self) -> BTreeMap<&'static str, usize> {
        self.metrics.queue_depths()
    }

    /// What the reconcilers have done since the start, for Prometheus.
    #[must_use]
    pub fn metrics(&self) -> RuntimeMetrics {
        self.metrics.clone()
    }
}

impl fmt::Debug for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.reconcilers.iter().map(|one| one.name()).collect();
        f.debug_struct("Runtime")
            .field("reconcilers", &names)
            .field("workers", &self.workers)
            .field("run_always", &self.run_always)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
