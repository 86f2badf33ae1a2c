//! Lets the commands of raw machines keep all other commands out of the log while they run; see
//! [`super::raw`].
//!
//! Invariant: a command is passed to openraft only with a [`Permit`].

use quorate_types::Term;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// More than can ever be shared at once.
const PERMITS: u32 = 1 << 24;

/// A fair lock that many can share, or one can hold alone. Clones are the same lock.
#[derive(Clone, Debug)]
pub(super) struct WriteLock(Arc<Semaphore>);

/// Allows passing entries to openraft, until its last clone is dropped.
#[derive(Clone, Debug)]
pub(super) struct Permit {
    _held: Option<Arc<OwnedSemaphorePermit>>,
    /// If set, an entry is appended only if this member leads in exactly this term.
    pub(super) term: Option<Term>,
}

impl WriteLock {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(PERMITS as usize)))
    }

    /// Whether a shared permit is available at once.
    pub(super) fn is_free(&self) -> bool {
        self.0.available_permits() > 0
    }

    pub(super) async fn shared(&self) -> Permit {
        self.acquire(1).await
    }

    pub(super) async fn exclusive(&self) -> Permit {
        self.acquire(PERMITS).await
    }

    async fn acquire(&self, permits: u32) -> Permit {
        // The semaphore is never closed.
        let held = Arc::clone(&self.0).acquire_many_owned(permits).await.ok();
        Permit { _held: held.map(Arc::new), term: None }
    }
}

impl Permit {
    pub(super) fn in_term(mut self, term: Term) -> Self {
        self.term = Some(term);
        self
    }
}
