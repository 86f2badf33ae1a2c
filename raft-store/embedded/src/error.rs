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
    Member {
        member: MemberId,
        reason: String,
        source: Option<Box<dyn std::error::Error + Send + Sync>>,
    },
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
    Port(#[from] crate::remote::PortError),
    /// A state machine of the application cannot run.
    #[error(transparent)]
    Machine(#[from] quorate_machine::Error),
    /// The store does not answer.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
}

impl Error {
    /// An error of a member, without repeating its id. The reason includes the causes, for those who log only the message.
    pub fn member(
        member: MemberId,
        error: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        let error = error.into();
        let text = with_causes(&*error, ": ");
        let subject = format!("member {:x} ", member.0);
        let reason = text.strip_prefix(&subject).unwrap_or(&text).to_owned();
        Self::Member { member, reason, source: Some(error) }
    }

    /// Adds the name of the member to an error about it.
    pub(crate) fn named(self, name: &str) -> Self {
        match self {
            Self::Member { member, reason, source } if !name.is_empty() => {
                Self::Member { member, reason: format!("({name}): {reason}"), source }
            }
            other => other,
        }
    }
}

/// An error followed by its causes. Causes that an earlier message contains are left out.
pub fn with_causes(error: &dyn std::error::Error, separator: &str) -> String {
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |&cause| cause.source()) {
        let cause = cause.to_string();
        if !text.contains(&cause) {
            text.extend([separator, &cause]);
        }
    }
    text
}
