//! Maintenance of the state that may take long: sweeping and defragmentation, at most one of each
//! at a time.
//!
//! Invariant: once [`StateMaintenance::end`] has returned, no such work holds the state open, so its
//! directory can be opened again.

use crate::space::panicked;
use quorate_mvcc::{Error, Mvcc};
use quorate_seams::spawn_blocking;
use std::sync::Arc;
use tokio::sync::Mutex;

/// Shared by everything that frees space in a member's state.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateMaintenance {
    defragmenting: Arc<Mutex<()>>,
    sweeping: Arc<Mutex<()>>,
}

impl StateMaintenance {
    /// Frees the space of deleted and compacted data, on a blocking thread.
    pub(crate) async fn defragment(&self, state: Arc<Mvcc>) -> Result<(), Error> {
        let done = blocking(&self.defragmenting, state, Mvcc::defragment).await;
        done.unwrap_or_else(|| Err(panicked("free space")))
    }

    /// As [`Mvcc::sweep`], on a blocking thread.
    pub(crate) async fn sweep(&self, state: &Arc<Mvcc>, most: usize) -> Result<bool, Error> {
        if state.is_swept() {
            return Ok(false);
        }
        let swept = blocking(&self.sweeping, Arc::clone(state), move |state| state.sweep(most));
        swept.await.unwrap_or_else(|| Err(panicked("remove compacted revisions")))
    }

    /// As [`Mvcc::scrub`], on a blocking thread.
    #[cfg(feature = "node")]
    pub(crate) async fn scrub(
        &self,
        state: Arc<Mvcc>,
        from: quorate_mvcc::ScrubPosition,
        bytes: usize,
    ) -> Result<Option<quorate_mvcc::ScrubPosition>, Error> {
        let read = blocking(&self.sweeping, state, move |state| state.scrub(from, bytes));
        read.await.unwrap_or_else(|| Err(panicked("verify its files")))
    }

    /// As [`Mvcc::release_memory`], on a blocking thread.
    #[cfg(feature = "node")]
    pub(crate) async fn release_memory(&self, state: Arc<Mvcc>) -> Result<(), Error> {
        let released = blocking(&self.defragmenting, state, Mvcc::release_memory).await;
        released.unwrap_or_else(|| Err(panicked("release memory")))
    }

    /// Waits for the work in progress, which ends soon after [`Mvcc::stop_defragmenting`].
    pub(crate) async fn end(&self) {
        drop(self.defragmenting.lock().await);
        drop(self.sweeping.lock().await);
    }
}

/// Runs `work` on a blocking thread once `turn` is free; `None` if it panicked.
async fn blocking<T: Send + 'static>(
    turn: &Arc<Mutex<()>>,
    state: Arc<Mvcc>,
    work: impl FnOnce(&Mvcc) -> T + Send + 'static,
) -> Option<T> {
    let turn = Arc::clone(turn).lock_owned().await;
    // The work continues if the caller is cancelled, and holds the lock until it is done.
    spawn_blocking(move || {
        let done = work(&state);
        drop(state);
        drop(turn);
        done
    })
    .await
}
