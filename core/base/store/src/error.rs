//! The errors of a store, and whether the request may have taken effect nevertheless.

use crate::{AuthError, Unavailability};
use quorate_types::{LeaseId, MemberId, Revision, Term};
use thiserror::Error;

/// Whether a failed request may have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    /// It has not happened and will not.
    DefinitelyNot,
    /// It may have happened or may still happen: read before trying again.
    Unknown,
}

/// Failure of a store request.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Error {
    /// The revision asked for has been compacted away.
    #[error(
        "revision {requested} has been compacted, the oldest kept is {compacted}: read again at a newer one"
    )]
    Compacted {
        /// Revision asked for.
        requested: Revision,
        /// Oldest revision that can still be read.
        compacted: Revision,
    },
    /// The revision asked for does not exist yet.
    #[error("revision {requested} is in the future, the current one is {current}")]
    FutureRevision {
        /// Revision asked for.
        requested: Revision,
        /// The store's revision.
        current: Revision,
    },
    /// A key must not be empty.
    #[error("key is not provided")]
    EmptyKey,
    /// A put keeps value or lease of a key that does not exist.
    #[error("key not found: {key:?} must exist for its value or lease to be kept")]
    KeyNotFound {
        /// The key, lossily as text.
        key: String,
    },
    /// A put gives a value and asks to keep the old one.
    #[error("value is provided for {key:?} though the old one is to be kept: leave it empty")]
    ValueProvided {
        /// The key, lossily as text.
        key: String,
    },
    /// A put names a lease and asks to keep the old one.
    #[error("lease is provided for {key:?} though the old one is to be kept: leave it out")]
    LeaseProvided {
        /// The key, lossily as text.
        key: String,
    },
    /// One transaction writes a key twice.
    #[error("duplicate key {key:?} given in txn request")]
    DuplicateKey {
        /// The key, lossily as text.
        key: String,
    },
    /// More operations than one transaction may have.
    #[error("too many operations in txn request: {given}, the limit is {limit}")]
    TooManyOps {
        /// Operations given.
        given: usize,
        /// Operations allowed.
        limit: usize,
    },
    /// The request is larger than the store accepts.
    #[error("request is too large: {bytes} bytes, the limit is {limit}")]
    TooLarge {
        /// Bytes of the request.
        bytes: usize,
        /// Bytes allowed.
        limit: usize,
    },
    /// The request is invalid, whatever the state of the store.
    #[error("request is invalid: {reason}")]
    Invalid {
        /// What is wrong with it.
        reason: String,
    },
    /// The store is over its quota: it only accepts requests that do not make it grow.
    #[error(
        "database space exceeded: delete what is not needed, or raise the quota; after an \
         alarm, also compact the history and disarm the alarm"
    )]
    NoSpace,
    /// The identified request was applied before, but its answer is no longer kept.
    #[error(
        "the request was already applied at revision {revision}, but its response is no longer kept: \
         read the current state"
    )]
    AlreadyApplied {
        /// The store's revision after it.
        revision: Revision,
    },
    /// The application's own command was refused by the application.
    #[error("{machine} refused the command: {reason}")]
    Refused {
        /// Name of the application's machine.
        machine: String,
        /// The reason that it gives.
        reason: String,
    },
    /// The caller may not do this, or a change of users and roles is not possible.
    #[error(transparent)]
    Auth(#[from] AuthError),
    /// No such lease.
    #[error("requested lease {0} not found")]
    LeaseNotFound(LeaseId),
    /// A lease of this id exists.
    #[error("lease {0} already exists")]
    LeaseExists(LeaseId),
    /// The time to live is not in the allowed range.
    #[error("lease time to live of {seconds} s is out of range, it must be 1 to {limit} s")]
    LeaseTtl {
        /// Seconds asked for.
        seconds: i64,
        /// Largest allowed.
        limit: i64,
    },
    /// The writer's term has ended: another leader has been elected since.
    #[error("fenced: written under term {written}, the term is now {current}")]
    Fenced {
        /// The term under which the writer acted.
        written: Term,
        /// Term of the log entry that carried the write.
        current: Term,
    },
    /// This member is not the leader, and the request was not passed on.
    #[error("not leader, the leader is {leader:?}")]
    NotLeader {
        /// The leader as far as this member knows.
        leader: Option<MemberId>,
    },
    /// No leader, no quorum, or a member that is stopping.
    #[error("store unavailable: {reason}")]
    Unavailable {
        /// The cause, if it is one that callers tell apart; `None` for others, such as a lost leader.
        kind: Option<Unavailability>,
        /// Why.
        reason: String,
        /// Whether the request may have been applied.
        certainty: Certainty,
    },
    /// No answer in time; the request may have been applied.
    #[error("request timed out")]
    Timeout,
    /// An application's write may have been applied, or may still be. Repeating the write could apply it twice.
    #[error(
        "the write may have been applied ({reason}): read the state before you repeat the write, or \
         repeat it under the same request id"
    )]
    Indeterminate {
        /// Why there is no answer.
        reason: String,
    },
    /// The grant or the term of the task that sent the write has ended. The write had no effect.
    #[error(
        "the write is refused, because the grant or the term of its task has ended: stop that work, \
         or wrap a write that needs no fence in `unfenced`"
    )]
    FenceEnded,
    /// An application's write could reach a key of the runtime.
    #[error(
        "keys below /quorate/ are reserved for the runtime: write or delete under another prefix"
    )]
    ReservedKey,
    /// The store has stopped for good: its disk failed or its data is damaged.
    #[error("store failed and must be restarted: {reason}")]
    Fatal {
        /// Why.
        reason: String,
    },
}

impl Error {
    /// Whether the request may have happened.
    #[must_use]
    pub fn certainty(&self) -> Certainty {
        match self {
            Self::Timeout
            | Self::Indeterminate { .. }
            | Self::Fatal { .. }
            | Self::AlreadyApplied { .. } => Certainty::Unknown,
            Self::Unavailable { certainty, .. } => *certainty,
            _ => Certainty::DefinitelyNot,
        }
    }

    /// An unavailable store that certainly did not apply the request.
    pub fn unavailable(reason: impl Into<String>) -> Self {
        Self::unavailable_with(reason, Certainty::DefinitelyNot)
    }

    /// An unavailable store, with what is known about the request's fate.
    pub fn unavailable_with(reason: impl Into<String>, certainty: Certainty) -> Self {
        Self::Unavailable { kind: None, reason: reason.into(), certainty }
    }

    /// The [`Error::Unavailable`] whose `reason` another process has sent or stored. Encoded errors
    /// have no field for the kind, so the kind is taken from the start of the reason.
    pub fn decode_unavailable(reason: impl Into<String>, certainty: Certainty) -> Self {
        let reason = reason.into();
        Self::Unavailable { kind: Unavailability::decode(&reason), reason, certainty }
    }

    /// The error of a write as an application gets it. If the write may have been applied, the error is not transient.
    #[must_use]
    pub fn of_write(self) -> Self {
        if self.is_transient() && self.certainty() == Certainty::Unknown {
            return Self::Indeterminate { reason: self.to_string() };
        }
        self
    }

    /// Whether the same request may succeed later without being changed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::NotLeader { .. } | Self::Unavailable { .. } | Self::Timeout)
    }
}
