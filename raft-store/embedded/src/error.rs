//! Errors of members and their data directory.

use quorate_types::MemberId;
use std::path::PathBuf;

/// Why a member cannot run, or cannot be maintained.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are those of the variants of `quorate::Error`")]
pub enum Error {
    /// A setting is invalid.
    #[error("{field}: {reason}")]
    Setting { field: &'static str, reason: String },
    /// The data directory belongs to something else.
    #[error("data directory {}: {reason}", path.display())]
    Layout { path: PathBuf, reason: String },
    /// A file or directory cannot be used.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
    /// A member cannot run, or refuses a change.
    #[error("member {:x}: {reason}", member.0)]
    Member { member: MemberId, reason: String },
    /// This server cannot join its cluster.
    #[error("cannot join the cluster: {0}")]
    Join(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The cluster does not admit another server, or refuses another change.
    #[error("{reason}")]
    Refused { reason: String },
    /// The cluster was restored or forced anew without this instance.
    #[error(
        "the cluster was restored or forced anew, and goes on at {address}: restart this instance to join it"
    )]
    Superseded { address: String },
    /// The port of this instance cannot be used.
    #[cfg(feature = "raft")]
    #[error(transparent)]
    Port(#[from] quorate_remote::PortError),
    /// A state machine of the application cannot run.
    #[error(transparent)]
    Machine(#[from] quorate_machine::Error),
    /// The store does not answer.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
    /// Another error keeps a member from running, or from carrying out a change.
    #[error("member {:x}: {reason}", member.0)]
    MemberFailed {
        member: MemberId,
        reason: String,
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

impl Error {
    /// An error of a member with only the message of another error. [`Self::member_failed`] keeps that error itself.
    pub fn member(member: MemberId, error: &dyn std::error::Error) -> Self {
        Self::Member { member, reason: without_subject(member, &error.to_string()) }
    }

    /// An error of a member that has another error as its source.
    pub fn member_failed(
        member: MemberId,
        source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        let source: Box<dyn std::error::Error + Send + Sync> = source.into();
        let reason = without_subject(member, &source.to_string());
        Self::MemberFailed { member, reason, source }
    }

    /// Adds the name of the member to an error about it.
    pub(crate) fn named(self, name: &str) -> Self {
        match self {
            Self::Member { member, reason } if !name.is_empty() => {
                Self::Member { member, reason: format!("({name}): {reason}") }
            }
            Self::MemberFailed { member, reason, source } if !name.is_empty() => {
                Self::MemberFailed { member, reason: format!("({name}): {reason}"), source }
            }
            other => other,
        }
    }
}

/// A message about a member, without the member's id at its beginning.
fn without_subject(member: MemberId, message: &str) -> String {
    let subject = format!("member {:x} ", member.0);
    message.strip_prefix(&subject).unwrap_or(message).to_owned()
}
