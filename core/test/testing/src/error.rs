//! Errors of control planes for tests.

use thiserror::Error;

/// Failure of a control plane for a test.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// A kind cannot be registered, or an object cannot be written.
    #[error(transparent)]
    Object(#[from] quorate_resources::Error),
    /// The cache cannot be started, or the nodes cannot be registered.
    #[error(transparent)]
    Cache(#[from] quorate_reconcile::Error),
    /// The runtime has several threads; only the clock of a runtime with one thread can be advanced.
    #[error(
        "time can only be advanced on a single-threaded runtime: use #[tokio::test] without a flavor"
    )]
    ManyThreads,
}
