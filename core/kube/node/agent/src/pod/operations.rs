//! Starts and stops of containers that are in progress.

use super::start::{ContainerStart, StartOutcome, cancelled};
use crate::lifecycle::crash_guard::{PodGuard, SET_ASIDE, Work};
use crate::lifecycle::hooks::{GracefulStop, PreStop, StopOutcome};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use quorate_executor::TaskId;
use quorate_supervisor::machine::StartFailure;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Semaphore, watch};
use tracing::{Instrument, Span};

/// How many containers of a pod start at the same time. Each start has copies of the pod's
/// specification.
const CONCURRENT_STARTS: usize = 16;

/// The outcome of a start, with its work if that goes on until the container has settled.
type Start = (TaskId, StartOutcome, Option<Arc<Work>>);

/// An operation that has finished.
#[derive(Debug)]
pub(super) enum Finished {
    Start(TaskId, StartOutcome),
    Stop(TaskId, StopOutcome),
    /// The volumes may be updated now.
    VolumeTurn(Arc<Work>),
    /// A container that runs inside this process has settled.
    Settled,
    /// The `preStop` hook of a sidecar has ended.
    EarlyHook,
}

/// Operations that take too long for the worker to wait for them.
#[derive(Debug)]
pub(super) struct Operations {
    starts: FuturesUnordered<BoxFuture<'static, Start>>,
    /// At most one, for the container that was started last.
    settling: FuturesUnordered<BoxFuture<'static, ()>>,
    stops: FuturesUnordered<BoxFuture<'static, (TaskId, StopOutcome)>>,
    /// The `preStop` hooks of the sidecars that wait for their turn to stop, and those of them that still run.
    early_hooks: (BTreeMap<TaskId, PreStop>, FuturesUnordered<PreStop>),
    /// Whether starts are cancelled.
    cancel: watch::Sender<bool>,
    slots: Arc<Semaphore>,
    /// At most one wait for the guard's consent to an update of the volumes.
    volume_turn: FuturesUnordered<BoxFuture<'static, Arc<Work>>>,
    guard: Arc<PodGuard>,
    namespace: String,
}

impl Operations {
    pub(super) fn new(guard: Arc<PodGuard>, namespace: String) -> Self {
        let (starts, settling, stops, early_hooks, cancel, volume_turn) = Default::default();
        let slots = Arc::new(Semaphore::new(CONCURRENT_STARTS));
        Self { starts, settling, stops, early_hooks, cancel, slots, volume_turn, guard, namespace }
    }

    /// Tells a start when it is cancelled.
    pub(super) fn cancellation(&self) -> watch::Receiver<bool> {
        self.cancel.subscribe()
    }

    /// Cancels all starts that have not created their task yet, and prevents later ones; or allows
    /// starts again.
    pub(super) fn cancel_starts(&self, cancel: bool) {
        self.cancel.send_if_modified(|before| std::mem::replace(before, cancel) != cancel);
    }

    /// Starts a container, unless the pod is set aside.
    pub(super) fn start(&mut self, start: ContainerStart, span: Span) {
        let (guard, slots) = (Arc::clone(&self.guard), Arc::clone(&self.slots));
        let (mut cancel, namespace) = (self.cancellation(), self.namespace.clone());
        self.starts.push(Box::pin(async move {
            if let Some(message) = guard.set_aside() {
                let failure = StartFailure { reason: SET_ASIDE, message };
                return (start.task, StartOutcome::Failed(failure), None);
            }
            let turn = async { (slots.acquire().await, guard.begin(namespace).await) };
            let (_slot, work) = tokio::select! {
                biased;
                turn = turn => turn,
                () = cancelled(&mut cancel) => return (start.task, StartOutcome::Cancelled, None),
            };
            let runs_inside = !start.executor.capabilities().survives_agent;
            let (task, outcome) = start.run(span).await;
            let settles = runs_inside && matches!(outcome, StartOutcome::Started(..));
            (task, outcome, settles.then_some(work))
        }));
    }

    /// Asks for a [`Finished::VolumeTurn`], or withdraws the request.
    pub(super) fn want_volume_turn(&mut self, is_wanted: bool) {
        self.volume_turn.clear();
        if is_wanted {
            self.volume_turn.push(Box::pin(Arc::clone(&self.guard).begin(self.namespace.clone())));
        }
    }

    /// Begins the `preStop` hook of a container that is stopped later, once.
    pub(super) fn begin_hook(&mut self, stop: &GracefulStop) {
        let (begun, running) = &mut self.early_hooks;
        begun.entry(stop.target.task.clone()).or_insert_with(|| {
            let hook = stop.pre_stop();
            running.push(hook.clone());
            hook
        });
    }

    /// Runs a container's `preStop` hook, then stops the container.
    pub(super) fn stop(&mut self, stop: GracefulStop, span: Span) {
        let hook = self.early_hooks.0.remove(&stop.target.task).unwrap_or_else(|| stop.pre_stop());
        let stop = async move { (stop.target.task.clone(), stop.run(hook).await) };
        self.stops.push(Box::pin(stop.instrument(span)));
    }

    /// Waits for the next operation to finish; forever if there is none. Cancel-safe.
    pub(super) async fn finished(&mut self) -> Finished {
        tokio::select! {
            biased;
            Some((task, outcome, work)) = self.starts.next() => {
                if let Some(work) = work {
                    self.settling.clear();
                    self.settling.push(Box::pin(work.settle()));
                }
                Finished::Start(task, outcome)
            }
            Some(()) = self.settling.next() => Finished::Settled,
            Some((task, outcome)) = self.stops.next() => Finished::Stop(task, outcome),
            Some(_) = self.early_hooks.1.next() => Finished::EarlyHook,
            Some(work) = self.volume_turn.next() => Finished::VolumeTurn(work),
            else => std::future::pending().await,
        }
    }

    /// Waits until no start is in progress.
    pub(super) async fn starts_finished(&mut self) {
        while self.starts.next().await.is_some() {}
    }
}
