//! Errors of the state: a failing disk, damaged data, a foreign directory, or invalid input.
//!
//! A refused command is not such an error, but an [`crate::Outcome`].

use crate::version::{FIRST, OLDEST_VERSION, supported_version};
use quorate_types::{ClusterId, LeaseId, LogIndex};
use std::path::PathBuf;
use thiserror::Error;

/// A failure after which the member must not continue with this state.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// A database operation failed.
    #[error("state database failed to {operation}: {reason}")]
    Database {
        /// The operation.
        operation: &'static str,
        /// The message of the database.
        reason: String,
    },
    /// A file operation around the database failed.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// The operation.
        operation: &'static str,
        /// The path.
        path: PathBuf,
        /// Error from the operating system.
        source: std::io::Error,
    },
    /// The directory does not hold a state that this version can read. Nothing in it was changed.
    #[error("{} {found}, this version reads {expected}: use another directory or the version that wrote it", path.display())]
    Format {
        /// The directory.
        path: PathBuf,
        /// What it holds.
        found: String,
        /// What was expected.
        expected: String,
    },
    /// The environment limits the cluster to a version that this release does not support.
    #[error(
        "QUORATE_CLUSTER_VERSION is {value:?}, but this release needs cluster version \
         {OLDEST_VERSION} or later: unset the variable, or set it to {OLDEST_VERSION}"
    )]
    VersionLimit {
        /// The value of the variable.
        value: String,
    },
    /// The state belongs to another cluster.
    #[error("state belongs to cluster {:x}, not to {:x}: use another data directory", found.0, expected.0)]
    Cluster {
        /// The cluster it belongs to.
        found: ClusterId,
        /// The cluster asked for.
        expected: ClusterId,
    },
    /// Stored bytes are invalid.
    #[error(
        "state is damaged: cannot read {what} at key {key:02x?}; stop the member and remove its \
         directory `state`: it rebuilds it from its log or from the other members, if there are any"
    )]
    Damaged {
        /// What was read.
        what: &'static str,
        /// Its key in the database.
        key: Vec<u8>,
    },
    /// A committed command is for a [`crate::Machine`] that this member does not have.
    #[error(
        "log entry {index} is a command for the machine {name:?}, which this member does not have: \
         register it and restart the member"
    )]
    UnknownMachine {
        /// The entry.
        index: LogIndex,
        /// The machine's name.
        name: String,
    },
    /// A committed command cannot be decoded: a newer version wrote it, or it is damaged.
    #[error(
        "command of log entry {index} cannot be read: {source}; upgrade this member to the version of its leader"
    )]
    Command {
        /// The entry.
        index: LogIndex,
        /// The decoding error.
        source: CodecError,
    },
    /// A bug would break an invariant of the state. Nothing was written.
    #[error(
        "a write would violate an invariant of the state: {invariant}; nothing was written, please \
         report this bug"
    )]
    Invariant {
        /// The invariant.
        invariant: &'static str,
    },
    /// A file of the database fails its checksum, is missing, or the disk cannot read it.
    #[error(
        "state is damaged: {reason}; check the disk and start the member again: it rebuilds its \
         state from its log or from the other members"
    )]
    Corrupt {
        /// The message of the database, which names the file.
        reason: String,
    },
    /// The state differs from that of the other members.
    #[error(
        "state differs from that of the other members: {reason}; start the member again, and it \
         takes theirs"
    )]
    Diverged {
        /// How that was found.
        reason: String,
    },
    /// This release of the application would change what an earlier one has acknowledged.
    #[error(
        "cannot replay {command} in log entry {index}: {reason}. The data is unchanged: start the \
         release that ran the command, shut it down in order, and then upgrade"
    )]
    Replay {
        /// The entry.
        index: LogIndex,
        /// Names the command and its machine.
        command: String,
        /// What differs.
        reason: String,
    },
}

impl Error {
    pub(crate) fn io(
        operation: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { operation, path, source }
    }
}

/// A read that fails because of the database is fatal for the store.
impl From<Error> for quorate_store::Error {
    fn from(error: Error) -> Self {
        Self::Fatal { reason: error.to_string() }
    }
}

/// Why bytes cannot be decoded, or a value cannot be encoded.
#[derive(Clone, Debug, PartialEq, Error)]
#[non_exhaustive]
pub enum CodecError {
    /// The version byte is missing, or newer than this process supports.
    #[error("message has {}, this one reads {FIRST} to {}", named(.found), supported_version())]
    Version {
        /// The version byte.
        found: Option<u8>,
    },
    /// The rest is not a valid protobuf message.
    #[error("message is malformed: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// A field is missing, or has a value that this version does not know.
    #[error("field {0} is missing or unknown")]
    Field(&'static str),
    /// A value that the format cannot represent.
    #[error("{0} cannot be encoded by this version")]
    Unsupported(&'static str),
}

fn named(version: &Option<u8>) -> String {
    version.map_or_else(|| "no version".to_owned(), |version| format!("version {version}"))
}

/// Why a state cannot be imported.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LoadError {
    /// There is a state already.
    #[error("cannot import into a state that is not empty")]
    NotEmpty,
    /// A change is invalid.
    #[error("cannot import the change with revision key {key:02x?}: {reason}")]
    Change {
        /// Its revision key.
        key: Vec<u8>,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// A lease is invalid.
    #[error("cannot import lease {id}: {reason}")]
    Lease {
        /// Its id.
        id: LeaseId,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// Users or roles are invalid.
    #[error("cannot import users and roles: {reason}")]
    Auth {
        /// Why.
        reason: String,
    },
    /// The database failed.
    #[error(transparent)]
    State(#[from] Error),
}
