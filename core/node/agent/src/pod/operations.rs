//! Starts and stops of containers that are in progress.

use super::start::{ContainerStart, StartOutcome};
use crate::hooks::{GracefulStop, StopOutcome};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use quorate_executor::TaskId;
use tokio::sync::watch;
use tracing::{Instrument, Span};

/// An operation that has finished.
#[derive(Debug)]
pub(super) enum Finished {
    Start(TaskId, StartOutcome),
    Stop(TaskId, StopOutcome),
}

/// Operations that take too long for the worker to wait for them.
#[derive(Debug, Default)]
pub(super) struct Operations {
    starts: FuturesUnordered<BoxFuture<'static, (TaskId, StartOutcome)>>,
    stops: FuturesUnordered<BoxFuture<'static, (TaskId, StopOutcome)>>,
    /// Whether starts are cancelled.
    cancel: watch::Sender<bool>,
}

impl Operations {
    /// Tells a start when it is cancelled.
    pub(super) fn cancellation(&self) -> watch::Receiver<bool> {
        self.cancel.subscribe()
    }

    /// Cancels all starts that have not created their task yet, and prevents later ones; or allows
    /// starts again.
    pub(super) fn cancel_starts(&self, cancel: bool) {
        self.cancel.send_if_modified(|before| std::mem::replace(before, cancel) != cancel);
    }

    /// Starts a container.
    pub(super) fn start(&mut self, start: ContainerStart, span: Span) {
        self.starts.push(Box::pin(start.run(span)));
    }

    /// Runs a container's `preStop` hook, then stops the container.
    pub(super) fn stop(&mut self, stop: GracefulStop, span: Span) {
        let stop = async move { (stop.target.task.clone(), stop.run().await) };
        self.stops.push(Box::pin(stop.instrument(span)));
    }

    /// Waits for the next operation to finish; forever if there is none. Cancel-safe.
    pub(super) async fn finished(&mut self) -> Finished {
        tokio::select! {
            biased;
            Some((task, outcome)) = self.starts.next() => Finished::Start(task, outcome),
            Some((task, outcome)) = self.stops.next() => Finished::Stop(task, outcome),
            else => std::future::pending().await,
        }
    }

    /// Waits until no start is in progress.
    pub(super) async fn starts_finished(&mut self) {
        while self.starts.next().await.is_some() {}
    }
}
