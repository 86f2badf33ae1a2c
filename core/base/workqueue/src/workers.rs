//! The queue of one reconciler, and its calls in progress.
//!
//! One task drives all calls. Stopping it stops them at their next await point, and the queue needs no lock.

use crate::calls::Calls;
use crate::metrics::Failing;
use crate::pace::Pace;
use crate::queue::{Outcome, WorkQueue};
use crate::runs::Runs;
use crate::{Known, Next, Runner, Wake};
use futures::future::{BoxFuture, OptionFuture};
use quorate_metrics::printable;
use quorate_seams::Monotonic;
use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// If all workers are busy and no call ends for this long, that is logged.
pub const STALL_WARNING: Duration = Duration::from_secs(60);
/// The target by which log filters select these messages.
const LOG_TARGET: &str = "quorate_reconcile::runtime::driver";

/// Reconciles keys. Its owner adds them, and calls [`Workers::start_ready`], [`Workers::next`] and [`Workers::finish`] in a loop.
pub struct Workers<K, E> {
    runner: Runner,
    queue: WorkQueue<K>,
    calls: Calls<K>,
    runs: Runs<Finished<K, E>>,
    pace: Pace<K>,
    /// The keys whose last calls have failed, other than as part of normal operation.
    failing: BTreeSet<K>,
    /// When a stall is logged, unless a call ends before.
    stalled_at: Option<Monotonic>,
}

/// A call that has ended.
#[derive(Debug)]
#[non_exhaustive]
pub struct Finished<K, E> {
    /// Its key.
    pub key: K,
    /// What it has returned.
    pub result: Result<Next, E>,
    /// The time that it has computed, without its waits.
    pub spent: Duration,
    /// The changes that do not end its back-off, if it has failed.
    pub known: Known,
}

/// The error of a call.
pub trait Failure: Display {
    /// Whether it is part of normal operation after so many failures in a row, and so no reason for a warning.
    fn is_expected(&self, failures: u32) -> bool;
}

impl<K, E> Finished<K, E> {
    /// From the results of [`Runner::run`].
    pub fn new(key: K, result: Result<Next, E>, spent: Duration, known: Known) -> Self {
        Self { key, result, spent, known }
    }
}

impl<K: Ord + Clone + Display, E: Failure> Workers<K, E> {
    /// Workers with an empty queue.
    #[must_use]
    pub fn new(runner: Runner) -> Self {
        Self {
            runner,
            queue: WorkQueue::default(),
            calls: Calls::new(),
            runs: Runs::new(),
            pace: Pace::new(),
            failing: BTreeSet::new(),
            stalled_at: None,
        }
    }

    /// Makes a key ready.
    pub fn add(&mut self, key: K) {
        let now = self.now();
        self.queue.add_timed(key, now);
    }

    /// Makes a key ready because of a change, unless its last call has failed and knew of it.
    pub fn wake(&mut self, key: K, change: impl Fn(&K) -> Wake) {
        if self.calls.wakes(&key, || change(&key)) {
            self.add(key);
        }
    }

    /// Starts calls for ready keys until all workers are busy.
    pub fn start_ready(&mut self, mut call: impl FnMut(K) -> BoxFuture<'static, Finished<K, E>>) {
        let now = self.now();
        while self.free_at().is_some_and(|at| at <= now)
            && let Some((key, waited)) = self.queue.pop_timed(now)
        {
            self.runner.counters.waited.observe(waited);
            self.calls.begin(&key, now);
            self.runs.push(call(key));
        }
        self.runner.counters.adds.fetch_add(self.queue.take_adds(), Ordering::Relaxed);
        self.runner.counters.depth.store(self.queue.depth(), Ordering::Relaxed);
    }

    /// Drives the calls until one ends; `None` if it is time to start another. Cancel-safe.
    pub async fn next(&mut self) -> Option<Finished<K, E>> {
        let now = self.now();
        let due = match self.free_at() {
            Some(free_at) => self.queue.next_due(now).map(|due| due.max(free_at)),
            None => Some(*self.stalled_at.get_or_insert(now + STALL_WARNING)),
        };
        let due = OptionFuture::from(due.map(|due| self.runner.seams.clock.sleep_until(due)));
        tokio::select! {
            biased;
            finished = self.runs.next() => {
                self.stalled_at = None;
                Some(finished)
            }
            Some(()) = due => {
                if self.stalled_at.take().is_some() && self.queue.depth() > 0 {
                    log_stall(&self.runner, self.queue.depth());
                }
                None
            }
        }
    }

    /// Decides when the key of a call is reconciled again.
    pub fn finish(&mut self, finished: Finished<K, E>) {
        let Finished { key, result, spent, known } = finished;
        if self.calls.end(&key, result.is_err().then_some(known)) {
            self.queue.add(key.clone());
        }
        self.track_failure(&key, result.as_ref().err());
        let outcome = match result {
            Ok(Next::Done) => Outcome::Done,
            Ok(Next::After(delay)) => Outcome::After(delay),
            Err(error) => {
                log_failure(self.runner.name, &key, self.queue.failures(&key), &error);
                Outcome::Failed
            }
        };
        let now = self.now();
        let pause = self.pace.pause(&key, now, spent);
        if pause.loops {
            self.runner.counters.looped();
            log_loop(self.runner.name, &key);
        }
        if !pause.time.is_zero() {
            self.queue.pause(&key, now + pause.time);
        }
        self.queue.finish(&key, now, outcome, self.runner.seams.random.next_u64());
    }

    fn track_failure(&mut self, key: &K, error: Option<&E>) {
        let failing = &self.runner.counters.failing;
        match error {
            Some(error) if !error.is_expected(self.queue.failures(key)) => {
                self.failing.insert(key.clone());
                let latest = Some((key.to_string(), error.to_string()));
                *failing.lock() = Failing { count: self.failing.len(), latest };
            }
            None if self.failing.remove(key) => {
                let key = key.to_string();
                let mut failing = failing.lock();
                failing.count = self.failing.len();
                failing.latest.take_if(|(latest, _)| *latest == key);
            }
            Some(_) | None => {}
        }
    }

    fn now(&self) -> Monotonic {
        self.runner.seams.clock.now()
    }

    fn free_at(&self) -> Option<Monotonic> {
        self.calls.free_at(self.runner.workers, self.runner.is_limit_strict)
    }
}

impl<K, E> Drop for Workers<K, E> {
    fn drop(&mut self) {
        self.runner.counters.depth.store(0, Ordering::Relaxed);
        *self.runner.counters.failing.lock() = Failing::default();
    }
}

impl<K, E> fmt::Debug for Workers<K, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Workers").field("reconciler", &self.runner.name).finish_non_exhaustive()
    }
}

fn log_failure(reconciler: &str, key: &dyn Display, failures: u32, error: &dyn Failure) {
    if error.is_expected(failures) {
        tracing::debug!(target: LOG_TARGET, reconciler, key = %printable(key), failures, error = %printable(error), "reconciling failed, trying again");
    } else {
        tracing::warn!(target: LOG_TARGET, reconciler, key = %printable(key), failures, error = %printable(error), "reconciling failed");
    }
}

fn log_loop(reconciler: &str, key: &dyn Display) {
    tracing::warn!(target: LOG_TARGET, reconciler, key = %printable(key), "object is reconciled in a tight loop, slowing down");
}

fn log_stall(runner: &Runner, waiting: usize) {
    tracing::warn!(
        target: LOG_TARGET,
        reconciler = runner.name,
        workers = runner.workers,
        waiting,
        "no reconcile has ended for a minute: see reconcile_timeout and max_concurrent_reconciles"
    );
}
