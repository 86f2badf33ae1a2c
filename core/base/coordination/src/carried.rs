//! The fence that a task carries, so that the writes of an owner are fenced without naming its grant.
//!
//! Invariant: a fence is carried only into writes to the cluster that it belongs to.

use crate::Fence;
use quorate_types::ClusterId;
use std::fmt;
use std::sync::Arc;

tokio::task_local! {
    static CURRENT: TaskFence;
}

/// Whatever a task owns. It is asked at each write, because a task may acquire its grant while it is being polled.
pub trait FenceSource: Send + Sync {
    /// The fence for a write to this cluster.
    fn fence_in(&self, cluster: ClusterId) -> Option<Fence>;
}

impl FenceSource for (ClusterId, Fence) {
    fn fence_in(&self, cluster: ClusterId) -> Option<Fence> {
        (self.0 == cluster).then(|| self.1.clone())
    }
}

/// What a task carries. The default is nothing.
#[derive(Clone, Default)]
pub struct TaskFence(Option<Arc<dyn FenceSource>>);

impl TaskFence {
    /// Carries the fence of this source.
    #[must_use]
    pub fn new(source: Arc<dyn FenceSource>) -> Self {
        Self(Some(source))
    }

    /// The fence that the calling task carries into a write to this cluster.
    #[must_use]
    pub fn current(cluster: ClusterId) -> Option<Fence> {
        CURRENT.try_with(|current| current.0.as_ref()?.fence_in(cluster)).ok()?
    }

    /// Lets a future carry this in place of what its task carries.
    pub fn around<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, future)
    }

    /// The same for one call.
    pub fn during<T>(self, call: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self, call)
    }
}

impl fmt::Debug for TaskFence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TaskFence").field(&self.0.is_some()).finish()
    }
}

/// Gives a future the fence of the calling task, for a task that an owner spawns: `tokio::spawn(keep_fence(work))`.
/// Without this, a spawned task carries no fence.
pub fn keep_fence<F: Future>(future: F) -> impl Future<Output = F::Output> {
    CURRENT.try_with(TaskFence::clone).unwrap_or_default().around(future)
}

/// Runs a future without the fence of its task, so that its writes succeed after the grant or the term has ended.
pub fn unfenced<F: Future>(future: F) -> impl Future<Output = F::Output> {
    TaskFence::default().around(future)
}
