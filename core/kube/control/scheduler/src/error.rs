//! Errors of the scheduler.

use thiserror::Error;

/// Failure of the scheduler's loop. A pod that fits no node is not an error but a
/// [`crate::Decision::Unschedulable`].
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// Binds or statuses could not be written.
    #[error("scheduler cannot write bindings: {0}")]
    Write(#[from] quorate_resources::Error),
}
