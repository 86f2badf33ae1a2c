//! Runs what occupies a processor for longer than most requests do, such as encoding a part of a long list.
//!
//! It sits between requests and the [`Workers`], the threads that all users share.
//!
//! Invariant: a user with very many such requests has only few of them running, and requests of others are answered in
//! between.

use super::fair_semaphore::{FairSemaphore, Permit};
use super::large_body::LARGE_BYTES;
use super::workers::{Workers, run_in_place};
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
        semaphore.acquire_limited(user, usize::MAX).await
    }

    /// Processes this many bytes on the current thread. If they are many, another thread takes over its other tasks.
    pub(crate) fn run_in_place<T>(&self, bytes: usize, work: impl FnOnce() -> T) -> T {
        // Clients in the same process may run on a thread whose tasks cannot be moved.
        match &self.with {
            Some(_) if bytes >= LARGE_BYTES => run_in_place(work),
            _ => work(),
        }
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
