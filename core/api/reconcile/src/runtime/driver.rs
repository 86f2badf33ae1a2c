//! The loop of one reconciler: adds changed keys to the queue and processes them.
//!
//! One task drives all calls. Stopping it stops them at their next await point, and the queue needs no lock.

mod calls;
mod mapper;
mod offload;
mod runs;
mod span;
mod triggers;

use super::metrics::Counters;
use super::pace::Pace;
use crate::cache::Subscription;
use crate::own_writes::{OwnWrites, recording};
use crate::queue::{Outcome, WorkQueue};
use crate::{Cache, Context, Error, Next, Reconciler, Update};
use calls::{Calls, Known};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use mapper::Mapper;
use offload::offloaded;
use quorate_guard::Call;
use quorate_resources::Objects;
use quorate_seams::{Monotonic, bug, timeout};
use quorate_types::{GroupKind, ObjectKey, Revision};
use runs::Runs;
use std::convert::Infallible;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{OwnedMutexGuard, mpsc};
use tracing::Instrument;

/// From this number of failures in a row on, a conflict is logged as a warning.
const CONFLICT_WARNING_THRESHOLD: u32 = 5;
/// If all workers are busy and no call ends for this long, that is logged.
const STALL_WARNING: Duration = Duration::from_secs(60);

pub(super) struct Driver {
    pub(super) reconciler: Arc<dyn Reconciler>,
    pub(super) namesakes: usize,
    pub(super) objects: Objects,
    pub(super) writes: Arc<OwnWrites>,
    pub(super) cache: Arc<Cache>,
    pub(super) workers: usize,
    /// Whether the application has set their number, which then holds for calls that hang as well.
    pub(super) is_limit_strict: bool,
    pub(super) counters: Arc<Counters>,
    pub(super) alive: Alive,
}

/// Dropped with a driver and its calls, which signals that they have ended.
#[derive(Clone)]
pub(super) struct Alive {
    pub(super) _running: mpsc::Sender<Infallible>,
    /// Held for one term. The drivers of the next term wait for it, because reconcilers keep state
    /// between calls.
    pub(super) _turn: Arc<OwnedMutexGuard<()>>,
}

/// A call that has ended.
struct Finished {
    key: ObjectKey,
    result: Result<Next, Error>,
    /// The time that the call has computed, without its waits.
    spent: Duration,
    /// The revision of its snapshot, and those of its writes.
    seen: Revision,
    written: Vec<Revision>,
}

impl Driver {
    /// Runs until it is dropped, or a write was fenced. When a reconciler starts, every existing object
    /// counts as created.
    pub(super) async fn run(self, mut changes: Subscription, mut existing: mpsc::Receiver<Update>) {
        let watches = self.call("watches").run(|| self.reconciler.watches()).unwrap_or_default();
        changes.select(crate::watch::any_matters(&watches));
        let kinds: Arc<[GroupKind]> = crate::watch::reconciled_kinds(&watches).into();
        let (mut queue, mut calls) = (WorkQueue::default(), Calls::default());
        let mut mapper = Mapper::new(&self, &watches);
        while let Some(update) = existing.recv().await {
            changes.skip_to(&update.snapshot);
            mapper.enqueue(&mut queue, &mut calls, &update);
        }
        let (mut runs, mut pace) = (Runs::new(), Pace::default());
        let (mut triggers, mut stalled_at) = (self.triggers(), None);
        let clock = &self.objects.seams().clock;
        loop {
            self.hand_out(&mut queue, &mut calls, &mut runs, &kinds);
            let due = match calls.free_at(self.workers, self.is_limit_strict) {
                Some(free_at) => queue.next_due(clock.now()).map(|due| due.max(free_at)),
                None => Some(*stalled_at.get_or_insert_with(|| clock.now() + STALL_WARNING)),
            };
            let (due, retry) = (self.until(due), self.until(mapper.next_retry()));
            tokio::select! {
                biased;
                Some(key) = triggers.next() => queue.add(key),
                finished = runs.next() => {
                    stalled_at = None;
                    if self.finish(&mut queue, &mut calls, &mut pace, finished).is_break() {
                        return;
                    }
                    // Otherwise a long queue of quick calls would hold up the changes.
                    if let Some(Some(update)) = changes.next().now_or_never() {
                        mapper.enqueue(&mut queue, &mut calls, &update);
                    }
                }
                Some(update) = changes.next() => mapper.enqueue(&mut queue, &mut calls, &update),
                () = retry => mapper.retry(&mut queue),
                () = due => if stalled_at.take().is_some() && queue.depth() > 0 {
                    self.warn_of_stall(queue.depth());
                },
            }
        }
    }

    /// Starts calls for ready keys until all workers are busy.
    fn hand_out(
        &self,
        queue: &mut WorkQueue<ObjectKey>,
        calls: &mut Calls,
        runs: &mut Runs<Finished>,
        kinds: &Arc<[GroupKind]>,
    ) {
        let now = self.objects.seams().clock.now();
        while calls.free_at(self.workers, self.is_limit_strict).is_some_and(|at| at <= now)
            && let Some(key) = queue.pop(now)
        {
            calls.begin(&key, now);
            let pass = self.pass(key, Arc::clone(kinds));
            runs.push(if self.reconciler.may_block() { offloaded(pass) } else { pass });
        }
        self.counters.depth.store(queue.depth(), Ordering::Relaxed);
    }

    fn call(&self, method: &'static str) -> Call<'static> {
        Call::new("reconciler", self.reconciler.name(), method)
    }

    fn until(&self, due: Option<Monotonic>) -> BoxFuture<'static, ()> {
        match due {
            Some(due) => self.objects.seams().clock.sleep_until(due),
            None => futures::future::pending().boxed(),
        }
    }

    fn warn_of_stall(&self, waiting: usize) {
        tracing::warn!(
            reconciler = self.reconciler.name(),
            workers = self.workers,
            waiting,
            "no reconcile has ended for a minute: see reconcile_timeout and max_concurrent_reconciles"
        );
    }

    /// Reconciles one key, with a snapshot that contains everything this reconciler has written.
    fn pass(&self, key: ObjectKey, kinds: Arc<[GroupKind]>) -> BoxFuture<'static, Finished> {
        let (reconciler, cache) = (Arc::clone(&self.reconciler), Arc::clone(&self.cache));
        let (objects, writes) = (self.objects.clone(), Arc::clone(&self.writes));
        let (counters, clock) = (Arc::clone(&self.counters), self.objects.seams().clock.clone());
        let span = span::reconcile(reconciler.name(), &key);
        let (own_span, guard, namesakes) = (span.clone(), self.call("reconcile"), self.namesakes);
        let alive = self.alive.clone();
        async move {
            let (_alive, _working) = (alive, counters.begin());
            let begun = clock.now();
            let (mut spent, mut seen, object) = (Duration::ZERO, Revision::NONE, key.to_string());
            let (ended, written) = {
                let attempt = async {
                    let snapshot = match bug("controllers-miss-their-own-writes") {
                        true => cache.snapshot(),
                        false => cache.wait_for(writes.revision().await?).await,
                    };
                    seen = snapshot.revision();
                    let mut cx = Context::new(reconciler.name(), snapshot, objects);
                    cx.namesakes = namesakes;
                    cx.require_decodable(&kinds, &key).await?;
                    let call = reconciler.reconcile(&cx, &key);
                    let Some(limit) = reconciler.reconcile_timeout() else { return call.await };
                    timeout(&*clock, limit, call).await.unwrap_or_else(|| {
                        counters.timed_out();
                        Err(Error::failed(format!("timed out after {limit:?}")))
                    })
                };
                let attempt = pin!(attempt);
                let mut attempt = pin!(guard.on(&object).run_async(attempt));
                let polled = poll_fn(|cx| {
                    let begun = clock.now();
                    let polled = attempt.as_mut().poll(cx);
                    spent += clock.now() - begun;
                    polled
                });
                recording(polled).await
            };
            let result = ended.unwrap_or_else(|panicked| {
                counters.panicked();
                Err(Error::failed(panicked))
            });
            counters.end(&result, clock.now() - begun);
            span::record_outcome(&own_span, &result);
            Finished { key, result, spent, seen, written }
        }
        .instrument(span)
        .boxed()
    }

    fn finish(
        &self,
        queue: &mut WorkQueue<ObjectKey>,
        calls: &mut Calls,
        pace: &mut Pace,
        finished: Finished,
    ) -> ControlFlow<()> {
        let Finished { key, result, spent, seen, written } = finished;
        let failure = result.as_ref().err().map(|error| {
            // After a conflict or a lost answer, the new status is what the call has to see.
            let is_race = error.is_unavailable()
                || error.object().is_some_and(quorate_resources::Error::is_conflict);
            let status_until = if is_race { seen } else { self.objects.store().status().revision };
            Known { seen, written, status_until }
        });
        if calls.end(&key, failure) {
            queue.add(key.clone());
        }
        let outcome = match result {
            Ok(Next::Done) => Outcome::Done,
            Ok(Next::After(delay)) => Outcome::After(delay),
            Err(error) if error.is_fenced() => {
                tracing::debug!(reconciler = self.reconciler.name(), "fenced, stopping");
                return ControlFlow::Break(());
            }
            Err(error) => {
                self.report(&key, queue.failures(&key), &error);
                Outcome::Failed
            }
        };
        let seams = self.objects.seams();
        let now = seams.clock.now();
        let rest = pace.rest(&key, now, spent);
        if rest.loops {
            self.counters.looped();
            let reconciler = self.reconciler.name();
            tracing::warn!(reconciler, %key, "object is reconciled in a tight loop, slowing down");
        }
        if !rest.time.is_zero() {
            queue.rest(&key, now + rest.time);
        }
        queue.finish(&key, now, outcome, seams.random.next_u64());
        ControlFlow::Continue(())
    }

    fn report(&self, key: &ObjectKey, failures: u32, error: &Error) {
        let reconciler = self.reconciler.name();
        let expected =
            error.is_unavailable() || (error.is_stale() && failures < CONFLICT_WARNING_THRESHOLD);
        if expected {
            tracing::debug!(reconciler, %key, failures, %error, "reconciling failed, trying again");
        } else {
            tracing::warn!(reconciler, %key, failures, %error, "reconciling failed");
        }
    }
}

#[cfg(test)]
mod tests;
