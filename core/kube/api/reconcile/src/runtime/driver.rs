//! The loop of one reconciler: adds changed keys to the queue and processes them.

mod mapper;
mod triggers;

use crate::cache::Subscription;
use crate::own_writes::{OwnWrites, recording};
use crate::{Cache, Context, Error, Next, Reconciler, Update};
use futures::future::{BoxFuture, OptionFuture};
use futures::{FutureExt, StreamExt};
use mapper::Mapper;
use quorate_resources::Objects;
use quorate_seams::bug;
use quorate_types::{GroupKind, ObjectKey, Revision};
use quorate_workqueue::{Failure, Finished, Known, Runner, Workers, offloaded};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{OwnedMutexGuard, mpsc};

/// From this number of failures in a row on, a conflict is logged as a warning.
const CONFLICT_WARNING_THRESHOLD: u32 = 5;

pub(super) struct Driver {
    pub(super) reconciler: Arc<dyn Reconciler>,
    pub(super) namesakes: usize,
    pub(super) objects: Objects,
    pub(super) writes: Arc<OwnWrites>,
    pub(super) cache: Arc<Cache>,
    pub(super) runner: Runner,
    pub(super) _alive: Alive,
}

/// Dropped with a driver and its calls, which signals that they have ended.
#[derive(Clone)]
pub(super) struct Alive {
    pub(super) _running: mpsc::Sender<Infallible>,
    /// Held for one term. The drivers of the next term wait for it, because reconcilers keep state
    /// between calls.
    pub(super) _turn: Arc<OwnedMutexGuard<()>>,
}

impl Driver {
    /// Runs until it is dropped, or a write was fenced. When a reconciler starts, every existing object
    /// counts as created.
    pub(super) async fn run(
        self: Arc<Self>,
        mut changes: Subscription,
        mut existing: mpsc::Receiver<Update>,
    ) {
        let watches =
            self.runner.guard("watches").run(|| self.reconciler.watches()).unwrap_or_default();
        changes.select(crate::watch::any_matters(&watches));
        let kinds: Arc<[GroupKind]> = crate::watch::reconciled_kinds(&watches).into();
        let mut workers = Workers::new(self.runner.clone());
        let mut mapper = Mapper::new(&self, &watches);
        while let Some(update) = existing.recv().await {
            changes.skip_to(&update.snapshot);
            mapper.enqueue(&mut workers, &update);
        }
        let mut triggers = self.triggers();
        let clock = &self.objects.seams().clock;
        loop {
            workers.start_ready(|key| self.start(key, Arc::clone(&kinds)));
            let retry = OptionFuture::from(mapper.next_retry().map(|due| clock.sleep_until(due)));
            tokio::select! {
                biased;
                Some(key) = triggers.next() => workers.add(key),
                finished = workers.next() => {
                    if let Some(finished) = finished {
                        if finished.result.as_ref().is_err_and(Error::is_fenced) {
                            tracing::debug!(reconciler = self.reconciler.name(), "fenced, stopping");
                            return;
                        }
                        workers.finish(finished);
                    }
                    // Otherwise a long queue of quick calls would hold up the changes.
                    if let Some(Some(update)) = changes.next().now_or_never() {
                        mapper.enqueue(&mut workers, &update);
                    }
                }
                Some(update) = changes.next() => mapper.enqueue(&mut workers, &update),
                Some(()) = retry => mapper.retry(&mut workers),
            }
        }
    }

    fn start(
        self: &Arc<Self>,
        key: ObjectKey,
        kinds: Arc<[GroupKind]>,
    ) -> BoxFuture<'static, Finished<ObjectKey, Error>> {
        let call = Arc::clone(self).call(key, kinds).boxed();
        if self.reconciler.may_block() { offloaded(call) } else { call }
    }

    async fn call(
        self: Arc<Self>,
        key: ObjectKey,
        kinds: Arc<[GroupKind]>,
    ) -> Finished<ObjectKey, Error> {
        let mut seen = Revision::NONE;
        let ((result, spent), written) = {
            let attempt = pin!(self.reconcile(&key, &kinds, &mut seen));
            recording(self.runner.run(&key.to_string(), attempt, Error::failed)).await
        };
        let mut known = Known::new(seen, written);
        if result.as_ref().is_err_and(|error| !is_race(error)) {
            known.add_status_until(self.objects.store().status().revision);
        }
        Finished::new(key, result, spent, known)
    }

    /// Reconciles one key, with a snapshot that contains everything this reconciler has written.
    async fn reconcile(
        &self,
        key: &ObjectKey,
        kinds: &[GroupKind],
        seen: &mut Revision,
    ) -> Result<Next, Error> {
        let snapshot = if bug("controllers-miss-their-own-writes") {
            self.cache.snapshot()
        } else {
            self.cache.wait_for(self.writes.revision().await?).await
        };
        *seen = snapshot.revision();
        let mut cx = Context::new(self.reconciler.name(), snapshot, self.objects.clone());
        cx.namesakes = self.namesakes;
        cx.require_decodable(kinds, key).await?;
        let call = self.reconciler.reconcile(&cx, key);
        self.runner
            .within(self.reconciler.reconcile_timeout(), call)
            .await
            .map_err(Error::Failed)?
    }
}

impl Failure for Error {
    fn is_expected(&self, failures: u32) -> bool {
        self.is_unavailable() || (self.is_stale() && failures < CONFLICT_WARNING_THRESHOLD)
    }
}

/// After a conflict or a lost answer, the new status is what the call has to see.
fn is_race(error: &Error) -> bool {
    error.is_unavailable() || error.object().is_some_and(quorate_resources::Error::is_conflict)
}

#[cfg(test)]
mod tests;
