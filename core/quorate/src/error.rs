//! Errors of a cluster.

use quorate_resources::manifest::ManifestError;
use quorate_runtime::assembly::with_causes;
use quorate_types::MemberId;
use std::path::PathBuf;
use std::time::Duration;
use thiserror::Error;

/// A result whose error is usually [`enum@Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of a cluster, or of the program around it: `?` converts the usual errors of the standard library, and
/// [`Error::other`] any other error. Errors that concern a single object are [`crate::resources::Error`].
#[derive(Error)]
#[non_exhaustive]
pub enum Error {
    /// The builder has an invalid setting.
    #[error("cluster builder: {field}: {reason}")]
    Builder {
        /// The name of the setting.
        field: &'static str,
        /// What is wrong, and which values are allowed.
        reason: String,
    },
    /// The data directory belongs to something other than this cluster.
    #[error("data directory {}: {reason}", path.display())]
    Layout {
        /// The file or directory.
        path: PathBuf,
        /// What it contains, and what to do.
        reason: String,
    },
    /// A file or directory cannot be used.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// A member of the store cannot run. Its id is shown in hexadecimal, as in lists of members.
    #[error("member {:x}{}{reason}", member.0, if reason.starts_with('(') { " " } else { ": " })]
    Member {
        /// The member.
        member: MemberId,
        /// Why, and what to do. It begins with the member's name in parentheses if that is known.
        reason: String,
        /// The error that caused this one, if any. `reason` includes its message.
        source: Option<Box<dyn std::error::Error + Send + Sync>>,
    },
    /// A node cannot run.
    #[error("node {node}: {reason}")]
    Node {
        /// The node.
        node: String,
        /// Why, and what to do.
        reason: String,
        /// The error that caused this one, if any. `reason` includes its message.
        source: Option<Box<dyn std::error::Error + Send + Sync>>,
    },
    /// The API cannot be served.
    #[error("API at {address}: {source}")]
    Serve {
        /// The address at which it was to be served.
        address: String,
        /// What prevents it: for example, the address is in use or a certificate cannot be read.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// This server cannot join its cluster: it was refused, or no server answers.
    #[error("cannot join the cluster: {0}")]
    Join(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// A state machine of the application cannot run, or cannot carry out a request.
    #[error(transparent)]
    Machine(#[from] quorate_machine::Error),
    /// A map, lock or election cannot carry out a request.
    #[error(transparent)]
    Coordination(#[from] quorate_coordination::Error),
    /// Something did not happen within the time limit.
    #[error("timed out after {limit:?} waiting for {what}")]
    NotInTime {
        /// What was waited for.
        what: String,
        /// The time limit.
        limit: Duration,
    },
    /// An agent in this process cannot carry out a request for a pod.
    #[error(transparent)]
    Agent(#[from] quorate_agent::Error),
    /// The cluster cannot get a range of loopback addresses.
    #[error(transparent)]
    Network(#[from] quorate_network::Error),
    /// The cache cannot be filled.
    #[error(transparent)]
    Reconcile(#[from] quorate_reconcile::Error),
    /// An object cannot be read or written.
    #[error(transparent)]
    Objects(#[from] quorate_resources::Error),
    /// The store does not answer.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
    /// A manifest cannot be read or applied.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// An executor cannot be created.
    #[error(transparent)]
    Executor(#[from] quorate_executor::Error),
    /// Any other error of the program.
    #[error(transparent)]
    Other(Box<dyn std::error::Error + Send + Sync>),
    /// A placement cannot carry out a request.
    #[error(transparent)]
    Placement(#[from] quorate_runtime::placement::Error),
}

/// The message and its causes, because that is what a `main` prints that returns this error.
impl std::fmt::Debug for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&with_causes(self, "\n  caused by: "))
    }
}

impl Error {
    /// Converts any error, or a message.
    pub fn other(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Other(error.into())
    }

    /// An error of a node, caused by another error.
    pub(crate) fn node(
        node: &str,
        source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        let source = source.into();
        let reason = with_causes(&*source, ": ");
        Self::Node { node: node.to_owned(), reason, source: Some(source) }
    }

    /// An error of a node that no other error caused.
    pub(crate) fn node_message(node: &str, reason: impl Into<String>) -> Self {
        Self::Node { node: node.to_owned(), reason: reason.into(), source: None }
    }
}

impl From<quorate_runtime::Error> for Error {
    fn from(error: quorate_runtime::Error) -> Self {
        use quorate_embedded::Error as Embedded;
        use quorate_runtime::Error as Runtime;
        match error {
            Runtime::Setting { field, reason } => Self::Builder { field, reason },
            Runtime::DataDir { path, reason } => Self::Layout { path, reason },
            Runtime::Io { path, source } => Self::Io { path, source },
            Runtime::Membership(Embedded::Member { member, reason, source }) => {
                Self::Member { member, reason, source }
            }
            Runtime::Membership(Embedded::Join(source)) => Self::Join(source),
            Runtime::Membership(other) => Self::other(other),
            Runtime::Machine(error) => Self::Machine(error),
            Runtime::Placement(error) => Self::Placement(error),
            Runtime::Coordination(error) => Self::Coordination(error),
            Runtime::Store(error) => Self::Store(error),
            Runtime::Other(error) => Self::Other(error),
            other => Self::other(other),
        }
    }
}

impl From<quorate_embedded::Error> for Error {
    fn from(error: quorate_embedded::Error) -> Self {
        quorate_runtime::Error::from(error).into()
    }
}

impl<T> From<quorate_machine::Stale<T>> for Error {
    fn from(stale: quorate_machine::Stale<T>) -> Self {
        Self::Machine(stale.into())
    }
}

/// For `?` in a reconciler that uses its [`Handle`](crate::Handle).
impl From<Error> for quorate_reconcile::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Reconcile(error) => error,
            Error::Objects(error) => error.into(),
            Error::Store(error) => error.into(),
            other => Self::failed(other),
        }
    }
}

/// Conversions from errors that a main function meets besides those of the cluster.
macro_rules! from_others {
    ($($other:ty),* $(,)?) => {$(
        impl From<$other> for Error {
            fn from(error: $other) -> Self {
                Self::other(error)
            }
        }
    )*};
}

from_others!(
    quorate_executor::JobError,
    &str,
    String,
    Box<dyn std::error::Error + Send + Sync>,
    std::env::VarError,
    std::fmt::Error,
    std::io::Error,
    std::net::AddrParseError,
    std::num::ParseFloatError,
    std::num::ParseIntError,
    std::str::Utf8Error,
    std::string::FromUtf8Error,
    serde_json::Error,
    tokio::task::JoinError,
);
#[cfg(feature = "raft")]
from_others!(quorate_runtime::SecretError);
