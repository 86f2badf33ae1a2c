//! Why a node cannot join.

use crate::kubelet_api::NodeError;
use std::path::PathBuf;

pub(crate) type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why a node cannot join its cluster.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A file of the node cannot be used.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The cluster rejects the node, or its agent cannot run.
    #[error(transparent)]
    Node(NodeError),
}

pub(crate) fn failed(node: &str, cause: impl Into<Cause>) -> Error {
    Error::Node(NodeError::new(node, cause))
}
