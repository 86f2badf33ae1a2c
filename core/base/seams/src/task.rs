//! Tasks that live no longer than their owner.

use crate::sync::Mutex;
use crate::world::{self, Current, WorldHandle, WorldSleep};
use futures::future::BoxFuture;
use pin_project_lite::pin_project;
use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::future::Future;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use thiserror::Error;
use tokio::task::JoinHandle;

/// Why a task has no result.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum JoinError {
    /// It panicked with this message.
    #[error("the task panicked: {0}")]
    Panicked(String),
    /// It was stopped, or its runtime was.
    #[error("the task was stopped")]
    Stopped,
}

/// The message of a caught panic. Pass the content of the box, `&*payload`: the box itself is an `Any`, too.
#[must_use]
pub fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let formatted = payload.downcast_ref::<String>().map(String::as_str);
    formatted.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no message")
}

/// A task that keeps running when this handle is dropped; awaiting the handle returns its result.
pub struct Detached<T> {
    handle: Handle,
    downcast: fn(AnyOutput) -> T,
}

/// The result of any task. The runtime's code for tasks is large, and would be compiled again for each type of result. A
/// boxed `()` allocates nothing.
pub(crate) type AnyOutput = Box<dyn Any + Send>;

enum Handle {
    Tokio(JoinHandle<AnyOutput>),
    World(WorldHandle),
}

pin_project! {
    /// Boxes the output of a future. An async block would hold the future twice.
    struct Erased<F> {
        #[pin]
        future: F,
    }
}

impl<F: Future<Output: Send + 'static>> Future for Erased<F> {
    type Output = AnyOutput;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<AnyOutput> {
        Poll::Ready(Box::new(ready!(self.project().future.poll(cx))))
    }
}

/// Starts a task on the current runtime, or in the current world. It keeps running if the handle is
/// dropped.
pub fn spawn_detached<F>(future: F) -> Detached<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    Detached::new(spawn_boxed(Box::pin(Erased { future })))
}

pub(crate) fn spawn_in_world<F>(current: &Current, future: F) -> Detached<F::Output>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    Detached::new(Handle::World(WorldHandle::spawn(current, Box::pin(Erased { future }))))
}

#[allow(clippy::disallowed_methods, reason = "this is the seam")]
fn spawn_boxed(future: BoxFuture<'static, AnyOutput>) -> Handle {
    match world::current() {
        Some(current) => Handle::World(WorldHandle::spawn(&current, future)),
        None => Handle::Tokio(tokio::spawn(future)),
    }
}

impl<T> Detached<T> {
    fn new(handle: Handle) -> Self
    where
        T: 'static,
    {
        Self { handle, downcast: |output| *output.downcast().expect("the task's own type") }
    }

    /// Stops the task at its next await point.
    pub fn abort(&self) {
        match &self.handle {
            Handle::Tokio(handle) => handle.abort(),
            Handle::World(handle) => handle.abort(),
        }
    }

    /// Whether the task has ended.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        match &self.handle {
            Handle::Tokio(handle) => handle.is_finished(),
            Handle::World(handle) => handle.is_finished(),
        }
    }
}

impl<T> Future for Detached<T> {
    type Output = Result<T, JoinError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { handle, downcast } = self.get_mut();
        Poll::Ready(ready!(handle.poll(cx)).map(*downcast))
    }
}

impl Handle {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<AnyOutput, JoinError>> {
        match self {
            Handle::World(handle) => Pin::new(handle).poll(cx),
            Handle::Tokio(handle) => Pin::new(handle).poll(cx).map_err(|error| {
                if error.is_panic() {
                    JoinError::Panicked(error.to_string())
                } else {
                    JoinError::Stopped
                }
            }),
        }
    }
}

impl<T> fmt::Debug for Detached<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Detached").field("finished", &self.is_finished()).finish()
    }
}

/// A running task; dropping it stops the task at its next await point.
#[derive(Debug)]
#[must_use = "dropping a task stops it"]
pub struct Task<T> {
    handle: Detached<T>,
}

/// Starts a task on the current runtime. It stops when the returned value is dropped.
pub fn spawn<F>(future: F) -> Task<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    Task { handle: spawn_detached(future) }
}

thread_local! {
    /// Set by [`start_blocking_from_runtime`].
    static STARTS_FROM_RUNTIME: Cell<bool> = const { Cell::new(false) };
}

/// From now on, an async thread starts the blocking work of this one. Call it on threads with a low
/// priority: a new thread has the priority of the one that starts it, and the runtime keeps it for
/// the work of others.
pub fn start_blocking_from_runtime() {
    STARTS_FROM_RUNTIME.set(true);
}

/// Starts blocking work off the async threads. It keeps running if the handle is dropped. In a
/// world it runs inline, after a delay drawn from the host's latency.
pub fn start_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Detached<T> {
    Detached::new(start_boxed(Box::new(|| Box::new(work()))))
}

fn start_boxed(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> Handle {
    let Some(current) = world::current() else {
        if STARTS_FROM_RUNTIME.get() {
            return spawn_boxed(Box::pin(async {
                result(tokio::task::spawn_blocking(work)).await
            }));
        }
        return Handle::Tokio(tokio::task::spawn_blocking(work));
    };
    let work = async {
        blocking_takes_time().await;
        let output = work();
        computing_takes_time().await;
        output
    };
    Handle::World(WorldHandle::spawn(&current, Box::pin(work)))
}

/// The result of blocking work; panics if the work did.
async fn result<T>(work: JoinHandle<T>) -> T {
    match work.await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => resume_unwind(panic),
        // The runtime is stopping, and the caller with it.
        Err(Err(_)) => std::future::pending().await,
    }
}

/// Runs blocking work as [`start_blocking`] does and waits for its result; `None` if it panicked.
pub async fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    start_blocking(work).await.ok()
}

/// Whether short blocking work may run inline instead of on a blocking thread. Always true on a
/// real machine. In a world the answer is random: inline work takes no virtual time, so if it
/// always ran inline, the simulation would never run other tasks during it.
#[must_use]
pub fn may_block() -> bool {
    world::current().is_none_or(|Current { scheduler, host }| {
        scheduler.draw().is_multiple_of(2) && !scheduler.is_stalled(host)
    })
}

/// In a world, waits for the time that the work just done has spent; in production, not at all.
#[doc(hidden)]
pub async fn computing_takes_time() {
    if let Some(Current { scheduler, host }) = world::current() {
        let spent = scheduler.take_spent();
        let now = Duration::from_nanos(scheduler.local_now(host));
        WorldSleep::new(&scheduler, host, now + spent).await;
    }
}

/// In a world, waits as long as a piece of blocking work takes there; in production, not at all.
pub(crate) async fn blocking_takes_time() {
    if let Some(current) = world::current() {
        let latency = current.scheduler.draw_latency(current.host);
        let now = Duration::from_nanos(current.scheduler.local_now(current.host));
        WorldSleep::new(&current.scheduler, current.host, now + latency).await;
    }
}

impl<T> Task<T> {
    /// Waits for the end: `None` if the task panicked or was stopped.
    pub async fn join(mut self) -> Option<T> {
        (&mut self.handle).await.ok()
    }

    /// Whether the task has ended.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.handle.is_finished()
    }

    /// Stops the task and waits until it no longer runs.
    pub async fn stop(mut self) {
        self.handle.abort();
        // Either it ended before or it was cancelled: both mean that it no longer runs.
        let _ = (&mut self.handle).await;
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.handle.abort();
    }
}
/// The tasks of one component: all stop when the set is dropped or stopped.
#[derive(Debug, Default)]
pub struct TaskSet {
    tasks: Mutex<Tasks>,
}

#[derive(Debug, Default)]
struct Tasks {
    running: Vec<Task<()>>,
    /// Ended tasks are removed when the list has grown to this length, which costs amortized
    /// constant time per task.
    tidy_at: usize,
}

impl TaskSet {
    /// An empty set.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts a task in the set.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = self.tasks.lock();
        if tasks.running.len() >= tasks.tidy_at {
            tasks.running.retain(|task| !task.is_finished());
            tasks.tidy_at = (2 * tasks.running.len()).max(64);
        }
        tasks.running.push(spawn(future));
    }

    /// Stops every task and waits until none runs any more.
    pub async fn stop(&self) {
        let tasks = std::mem::take(&mut *self.tasks.lock());
        for task in tasks.running {
            task.stop().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn dropping_the_owner_stops_the_task() {
        let (held, ended) = oneshot::channel::<()>();
        let task = spawn(async move {
            let _held = held;
            std::future::pending::<()>().await;
        });
        drop(task);
        assert!(ended.await.is_err(), "the task dropped its half when it was stopped");
    }

    #[tokio::test]
    async fn join_gives_the_result() {
        assert_eq!(spawn(async { 7 }).join().await, Some(7));
    }
}
