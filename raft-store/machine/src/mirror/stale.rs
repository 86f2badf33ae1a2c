//! A snapshot that may be out of date.

use crate::Error;
use std::fmt;
use std::sync::Arc;

/// A mirror cannot follow its tables: it has no contact with a leader, its process was paused, a migration is unfinished,
/// or it cannot decode a row.
#[derive(Clone)]
pub struct Stale<S> {
    pub(super) last: S,
    pub(super) cause: Arc<Error>,
}

impl<S> Stale<S> {
    /// What the mirror has, for readers that prefer old rows to none.
    pub fn into_snapshot(self) -> S {
        self.last
    }

    /// Why the mirror is stale.
    pub fn cause(&self) -> &Error {
        &self.cause
    }
}

impl<S> From<Stale<S>> for Error {
    fn from(stale: Stale<S>) -> Self {
        Self::Stale(stale.cause)
    }
}

impl<S> std::error::Error for Stale<S> {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&*self.cause)
    }
}

impl<S> fmt::Display for Stale<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Error::Stale(Arc::clone(&self.cause)))
    }
}

impl<S> fmt::Debug for Stale<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stale").field("cause", &self.cause).finish_non_exhaustive()
    }
}
