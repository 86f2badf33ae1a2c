//! Keeps a burst of calls out of the runtime's queue, where other tasks would wait behind it. Without a system runtime, those include
//! the renewal of the lease.

use quorate_seams::unstable::{Spawner, is_system_thread};
use quorate_seams::{Task, spawn};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// How many calls may be in the queue for their first step.
const MAX_QUEUED: usize = 8;

pub(super) struct Pacer(Arc<Semaphore>);

impl Default for Pacer {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_QUEUED)))
    }
}

impl Pacer {
    /// Spawns a task on the application's runtime, once there is room for it.
    pub(super) async fn spawn<F>(&self, mut future: Pin<Box<F>>) -> Task<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        // The lease is not in the application's queue, and each permit would wake another thread.
        if is_system_thread() {
            return Spawner::application().spawn(future);
        }
        let mut permit = self.0.clone().acquire_owned().await.ok();
        spawn(poll_fn(move |cx| {
            drop(permit.take());
            future.as_mut().poll(cx)
        }))
    }

    /// Waits for room, and then lets all that is in the queue go first.
    pub(super) async fn wait_for_turn(&self) {
        let _permit = self.0.acquire().await;
        tokio::task::yield_now().await;
    }
}
