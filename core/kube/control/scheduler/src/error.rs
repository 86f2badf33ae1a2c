//! Errors of the scheduler.

use thiserror::Error;

/// Failure of the scheduler's loop. A pod that fits no node is not an error: see
/// [`Planned::reason`](crate::Planned::reason).
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// Binds or statuses could not be written.
    #[error("scheduler cannot write bindings: {0}")]
    Write(#[from] quorate_resources::Error),
}
