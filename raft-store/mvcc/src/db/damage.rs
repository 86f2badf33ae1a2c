//! The first damage that RocksDB has reported, whichever reader met it.
//!
//! Invariant: it is never forgotten while the database is open, and a mark in the directory makes
//! the next start read the whole state, see [`super::inspect`].

use super::state_dir::StateDir;
use crate::Error;
use std::sync::OnceLock;

/// Shared by a database and its views.
#[derive(Debug)]
pub(super) struct Damage {
    state_dir: StateDir,
    first: OnceLock<String>,
}

impl Damage {
    pub(super) fn new(state_dir: StateDir) -> Self {
        Self { state_dir, first: OnceLock::new() }
    }

    /// Records an error if it reports damage, and passes it on.
    pub(super) fn record(&self, error: Error) -> Error {
        if let Error::Corrupt { reason } = &error
            && self.first.set(reason.clone()).is_ok()
            && let Err(error) = self.state_dir.mark_damaged(reason)
        {
            tracing::warn!(%error, "cannot record that the state is damaged");
        }
        error
    }

    /// Fails if damage was recorded.
    pub(super) fn check(&self) -> Result<(), Error> {
        self.first.get().map_or(Ok(()), |reason| Err(Error::Corrupt { reason: reason.clone() }))
    }
}
