//! Errors of an agent.

use quorate_supervisor::journal::FileError;
use quorate_types::ObjectKey;
use std::io;
use std::path::PathBuf;
use thiserror::Error;

pub(crate) use quorate_supervisor::support::{BoxError, if_exists, ignore_not_found};

/// An error of the agent itself. Failures of a single pod are reported in its status instead.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// An option has an invalid value.
    #[error("agent option {option}: {reason}")]
    Option {
        /// The option.
        option: &'static str,
        /// What is wrong with it, and how to fix it.
        reason: String,
    },
    /// A file or directory of the agent cannot be used.
    #[error("{what} {path}: {source}")]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The path.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The pod does not run on this node.
    #[error("pod {0} does not run on this node")]
    NoPod(ObjectKey),
    /// The pod has no such container, or the container has no such run.
    #[error("pod {pod}: container {container:?}: {reason}")]
    NoRun {
        /// The pod.
        pod: ObjectKey,
        /// The container.
        container: String,
        /// Why there is no such run.
        reason: String,
    },
    /// A port of a pod does not accept connections.
    #[error("pod {pod}: port {port}: {source}")]
    Port {
        /// The pod.
        pod: ObjectKey,
        /// The port.
        port: u16,
        /// The operating system's error.
        source: io::Error,
    },
    /// An executor failed.
    #[error(transparent)]
    Executor(#[from] quorate_executor::Error),
    /// The control plane rejected the request or could not be reached.
    #[error(transparent)]
    Objects(#[from] quorate_resources::Error),
}

#[doc(hidden)]
impl From<FileError> for Error {
    fn from(FileError { what, path, source }: FileError) -> Self {
        Self::Io { what, path, source }
    }
}
