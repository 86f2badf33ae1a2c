//! Runs what occupies a processor for longer than most requests do, such as encoding a part of a long list.
//!
//! It sits between requests and the [`Workers`], the threads that all users share.
//!
//! Invariant: a user with very many such requests has only few of them running, and requests of others are answered in
//! between.

use super::fair_semaphore::{FairSemaphore, Permit};
use super::large_body::LARGE_BYTES;
use super::workers::Workers;
use crate::protocol::response::Failure;
use quorate_seams::spawn_blocking;
use std::sync::Arc;

/// One user's access to the worker threads.
#[derive(Clone, Debug, Default)]
pub(crate) struct CpuPool {
    /// `None` for clients in the same process.
    with: Option<(FairSemaphore, Arc<str>, Arc<Workers>)>,
    has_permit: bool,
}

impl CpuPool {
    pub(crate) fn new(semaphore: &FairSemaphore, user: &Arc<str>, workers: &Arc<Workers>) -> Self {
        let with = Some((semaphore.clone(), Arc::clone(user), Arc::clone(workers)));
        Self { with, has_permit: false }
    }

    /// The same for work that already runs with a permit and needs no further ones.
    pub(crate) fn with_permit(&self) -> Self {
        Self { has_permit: true, ..self.clone() }
    }

    /// Waits for a permit; hold it only as long as the work takes. Clients in the same process need none.
    pub(crate) async fn acquire(&self) -> Option<Permit> {
        let (semaphore, user, _) = self.with.as_ref().filter(|_| !self.has_permit)?;
        // Not limited here: every waiter belongs to a request that has been admitted.
        semaphore.acquire_limited(Arc::clone(user), usize::MAX).await
    }

    /// Processes this many bytes, on a blocking thread if they are many. The caller holds the permit.
    ///
    /// `block_in_place` would move the runtime's worker to another thread each time. Allocators have a heap for each
    /// thread, so what stays in memory would be scattered over dozens of them, and keep them all.
    pub(crate) async fn process<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        if self.with.is_none() || bytes < LARGE_BYTES {
            return work();
        }
        let panicked = || Failure::Internal("panic while writing the response".to_owned());
        spawn_blocking(work).await.ok_or_else(panicked)?
    }

    /// Runs a function on a worker thread as soon as the user gets a permit; `None` if it panicked.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let _permit = self.acquire().await;
        match &self.with {
            Some((_, _, workers)) => workers.run(work).await,
            None => spawn_blocking(work).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::spawn;
    use std::sync::mpsc::channel;
    use std::thread;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn long_work_neither_blocks_other_tasks_nor_moves_them_to_another_thread() {
        let pool = CpuPool::new(&FairSemaphore::new(1), &"a".into(), &Arc::new(Workers::new(1)));
        let (tell, heard) = channel();
        let long = spawn(async move {
            let before = thread::current().id();
            let _other = spawn(async move { tell.send(thread::current().id()) });
            (before, pool.process(LARGE_BYTES, move || Ok(heard.recv())).await.unwrap())
        });
        let (before, meanwhile) = long.join().await.unwrap();
        assert_eq!(meanwhile, Ok(before));
    }
}
