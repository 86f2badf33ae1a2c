//! Why a cluster did not start.

use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

/// Why a cluster did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The program cannot be run.
    #[error(
        "cannot run {}: install mini-kube, and put it on the path or name it in MINI_KUBE",
        program.display()
    )]
    #[non_exhaustive]
    Spawn {
        /// The program that was tried.
        program: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },
    /// The program has ended before the cluster was ready.
    #[error(
        "mini-kube ended before the cluster was ready ({0}); see its messages on standard error"
    )]
    Exited(ExitStatus),
    /// The cluster was not ready in time.
    #[error("the cluster was not ready after {0:?}; allow more with `TestClusterBuilder::timeout`")]
    Timeout(Duration),
    /// Waiting for the program has failed.
    #[error("cannot wait for mini-kube")]
    Wait(#[source] io::Error),
}
