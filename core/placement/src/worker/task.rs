//! One run of the application's task, and the lifetime of its grant.

use super::dispatch::Worker;
use crate::assignment::{Channels, TaskError, TaskFn};
use crate::error::with_sources;
use crate::grant::{Grant, Subject};
use crate::item::StoredGrant;
use crate::unstable::Reservation;
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_coordination::unstable::TaskFence;
use quorate_metrics::guard::Call;
use quorate_seams::sync::RwLock;
use quorate_seams::{Task, spawn, timeout};
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

pub(super) struct RunningTask {
    pub(super) channels: Arc<Channels>,
    task: Task<()>,
    ownership: Arc<Ownership>,
}

/// Ends the grant and frees the resources once the task is gone and its driver has let go.
struct Ownership {
    worker: Arc<Worker>,
    channels: Arc<Channels>,
    /// The item's key, for the log.
    name: String,
    _reservation: Option<Box<Reservation>>,
}

/// A process that wakes from a pause may poll a task before the timer of its lease. This checks first.
struct WhileLeased {
    /// It is declared first, so that it is dropped first.
    stage: Stage,
    ownership: Arc<Ownership>,
}

enum Stage {
    New(Arc<TaskFn>),
    Running(BoxFuture<'static, Result<(), TaskError>>),
}

impl RunningTask {
    pub(super) fn start(
        worker: &Arc<Worker>,
        create: Arc<TaskFn>,
        channels: Channels,
        reservation: Option<Box<Reservation>>,
    ) -> Self {
        let devices = reservation.as_ref().map(|it| it.devices()).filter(|it| !it.is_empty());
        let channels = Arc::new(Channels { devices: devices.cloned().map(Arc::new), ..channels });
        worker.lease.tasks.send_modify(|tasks| *tasks += 1);
        let name = worker.context.item_type.describe(&channels.key);
        let ownership = Arc::new(Ownership {
            worker: worker.clone(),
            channels: channels.clone(),
            name,
            _reservation: reservation,
        });
        let task = spawn(WhileLeased { stage: Stage::New(create), ownership: ownership.clone() });
        Self { channels, task, ownership }
    }

    /// Waits for an error or a panic.
    pub(super) fn failed(&self) -> impl Future<Output = String> {
        self.channels.state.find(|state| state.outcome.clone()?.err())
    }

    pub(super) fn grant(&self) -> Option<Grant> {
        self.channels.state.lock().grant.clone()
    }

    /// Lets `acquire` return, unless the lease is lost. `created` is the create revision of the task's row.
    pub(super) fn give(&self, stored: StoredGrant, created: Revision) {
        let Worker { context, lease, .. } = &*self.ownership.worker;
        let Channels { key, replica, state, .. } = &*self.channels;
        let subject = Subject { key: key.clone(), created, replica: *replica };
        let grant = Grant::new(context, subject, stored, lease.clone());
        if !grant.is_valid() {
            return;
        }
        tracing::debug!(item = self.ownership.name, ?grant, "acquired");
        context.counters.grants.fetch_add(1, Ordering::Relaxed);
        if let Some(observer) = &context.instance.options.observer {
            observer.began(&grant);
        }
        self.ownership.acquired().write().insert(key.clone(), grant.clone());
        state.update(|state| state.grant = Some(grant));
    }

    /// Gives the calls under way a grace period. Then it revokes the grant, and gives the task one, if
    /// that has asked for it.
    pub(super) async fn revoke(&self) {
        let Some(grant) = self.grant() else { return };
        let context = &self.ownership.worker.context;
        let placement = &*context.name;
        let item = &self.ownership.name;
        let clock = context.instance.clock();
        let limit = context.item_type.grace_period();
        let calls = async {
            timeout(clock, limit, grant.calls_ended()).await?;
            timeout(clock, limit, grant.late_calls_ended()).await
        };
        if grant.close() && calls.await.is_none() {
            tracing::warn!(placement, item, "calls have not ended within the grace period");
        }
        grant.revoke();
        if !grant.wants_grace() || self.channels.state.lock().outcome.is_some() {
            return;
        }
        let outcome = timeout(clock, limit, self.channels.state.find(|it| it.outcome.clone()));
        let overdue = || Err(format!("it has not returned within its grace period of {limit:?}"));
        if let Err(error) = outcome.await.unwrap_or_else(overdue) {
            tracing::warn!(placement, item, error, "a revoked task did not finish");
        }
    }

    /// Returns once the task has been dropped. If it blocks its thread, the log names it.
    pub(super) async fn stop(self) {
        let _ = self.ownership.guard().run_async(self.task.stop()).await;
    }
}

impl Future for WhileLeased {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Self { stage, ownership } = self.get_mut();
        if !ownership.worker.lease.is_valid() {
            return Poll::Ready(());
        }
        let guard = ownership.guard().stuck_after(Duration::MAX);
        let fence = TaskFence::new(ownership.channels.clone());
        let outcome = match fence.during(|| guard.run(|| stage.poll(&ownership.channels, cx))) {
            Ok(polled) => std::task::ready!(polled),
            Err(panic) => Err(format!("it panicked: {}", panic.message())),
        };
        ownership.channels.state.update(|state| {
            state.is_prepared |= outcome.is_ok();
            state.outcome = Some(outcome);
        });
        Poll::Ready(())
    }
}

impl Stage {
    fn poll(&mut self, channels: &Arc<Channels>, cx: &mut Context<'_>) -> Poll<Result<(), String>> {
        loop {
            match self {
                Self::New(create) => *self = Self::Running(create(channels.clone())),
                Self::Running(task) => {
                    return task.as_mut().poll(cx).map_err(|error| with_sources(&error));
                }
            }
        }
    }
}

impl Ownership {
    fn guard(&self) -> Call<'_> {
        Call::new("placement", &self.worker.context.name, "serve").on(&self.name)
    }

    /// Where request handlers find the grant.
    fn acquired(&self) -> &RwLock<BTreeMap<Bytes, Grant>> {
        let context = &self.worker.context;
        if self.channels.is_primary { &context.primaries } else { &context.acquired }
    }
}

impl Drop for Ownership {
    fn drop(&mut self) {
        let Worker { context, lease, .. } = &*self.worker;
        let key = &self.channels.key;
        let grant = self.channels.state.lock().grant.clone();
        if let Some(grant) = grant {
            grant.end();
            if let Some(observer) = &context.instance.options.observer {
                observer.ended(&grant);
            }
            let mut acquired = self.acquired().write();
            // The item may already be back, under the next lease.
            if acquired.get(key).is_some_and(|current| current.epoch() == grant.epoch()) {
                acquired.remove(key);
            }
        }
        // The function may own the assignment, and thereby itself. The guard logs a panic.
        let on_primary = self.channels.state.lock().on_primary.take();
        if let Some(on_primary) = on_primary {
            let call = Call::new("placement", &context.name, "drop").stuck_after(Duration::MAX);
            let _ = call.run(|| drop(on_primary));
        }
        lease.tasks.send_modify(|tasks| *tasks -= 1);
    }
}
