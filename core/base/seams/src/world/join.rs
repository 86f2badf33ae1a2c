//! Starting tasks of a world and waiting for them.

use super::context::Current;
use super::scheduler::Scheduler;
use crate::task::{AnyOutput, JoinError, panic_message};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::oneshot;

/// A task of a world; dropping the handle lets it run on.
pub(crate) struct WorldHandle {
    scheduler: Arc<Scheduler>,
    id: u64,
    result: oneshot::Receiver<Result<AnyOutput, JoinError>>,
    finished: bool,
}

impl WorldHandle {
    /// Starts a task of the current host; a host that is crashing starts none.
    pub(crate) fn spawn(current: &Current, future: BoxFuture<'static, AnyOutput>) -> Self {
        let (send, result) = oneshot::channel();
        let Current { scheduler, host } = current.clone();
        let task = {
            // Not a strong reference: the world owns the task.
            let scheduler = Arc::downgrade(&scheduler);
            async move {
                let result = AssertUnwindSafe(future).catch_unwind().await;
                let result = result.map_err(|payload| {
                    let message = panic_message(&*payload).to_owned();
                    if let Some(scheduler) = scheduler.upgrade() {
                        scheduler.panicked(host, message.clone());
                    }
                    JoinError::Panicked(message)
                });
                // The waiting future may have been dropped.
                let _ = send.send(result);
            }
        };
        let id = scheduler.start(host, Box::pin(task));
        Self { scheduler, id, result, finished: false }
    }

    pub(crate) fn abort(&self) {
        self.scheduler.abort(self.id);
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.finished
            || !self.result.is_empty()
            || self.result.is_terminated()
            || !self.scheduler.has(self.id)
    }
}

impl Future for WorldHandle {
    type Output = Result<AnyOutput, JoinError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let result = match Pin::new(&mut this.result).poll(cx) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(result) => result.unwrap_or(Err(JoinError::Stopped)),
        };
        this.finished = true;
        Poll::Ready(result)
    }
}
