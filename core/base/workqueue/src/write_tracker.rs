//! The revision that a reconciler's cache must reach before it shows the reconciler's own writes.

use quorate_types::Revision;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// Follows the writes of one reconciler.
#[derive(Debug, Default)]
pub struct WriteTracker {
    revision: AtomicI64,
    /// Number of writes with an unknown outcome.
    uncertain: AtomicU64,
    /// How many of them are covered by a later barrier.
    settled: AtomicU64,
}

/// Counts a write as uncertain if it ends without an outcome: its answer was lost, or the reconciler has
/// stopped waiting, as `try_join!` does when another future fails.
#[derive(Debug)]
#[must_use]
pub struct PendingWrite<'t> {
    tracker: &'t WriteTracker,
    has_outcome: bool,
}

impl WriteTracker {
    /// Call it before a write is sent.
    pub fn begin(&self) -> PendingWrite<'_> {
        PendingWrite { tracker: self, has_outcome: false }
    }

    /// A revision that includes all writes so far. After one with an unknown outcome it awaits `barrier`, a request that
    /// comes after the writes that are still on their way.
    ///
    /// # Errors
    /// Those of `barrier`.
    pub async fn revision<E>(
        &self,
        barrier: impl Future<Output = Result<Revision, E>>,
    ) -> Result<Revision, E> {
        let uncertain = self.uncertain.load(Ordering::SeqCst);
        if self.settled.load(Ordering::SeqCst) < uncertain {
            // Concurrent calls each send one: none may continue before one has succeeded.
            self.revision.fetch_max(barrier.await?.0, Ordering::SeqCst);
            self.settled.fetch_max(uncertain, Ordering::SeqCst);
        }
        Ok(Revision(self.revision.load(Ordering::SeqCst)))
    }
}

impl PendingWrite<'_> {
    /// The write has taken effect at this revision.
    pub fn applied(mut self, revision: Revision) {
        self.tracker.revision.fetch_max(revision.0, Ordering::SeqCst);
        self.has_outcome = true;
    }

    /// The write has not taken effect, and will not.
    pub fn refused(mut self) {
        self.has_outcome = true;
    }
}

impl Drop for PendingWrite<'_> {
    fn drop(&mut self) {
        if !self.has_outcome {
            self.tracker.uncertain.fetch_add(1, Ordering::SeqCst);
        }
    }
}
