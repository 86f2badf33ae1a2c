//! Why a machine cannot be used, or a command was not applied.

use quorate_store::Certainty;
use std::sync::Arc;

/// Failure of a command, a query or the set-up. A machine's rejection is no such failure.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store failed or refused the request.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
    /// A machine's name, version or schema is not allowed, or its name is taken.
    #[error("cannot register the machine {machine:?}: {reason}")]
    Invalid {
        /// The machine's name.
        machine: &'static str,
        /// What is wrong.
        reason: &'static str,
    },
    /// No machine of this type has been registered.
    #[error(
        "the machine {machine:?} is not registered: add it on every member before the start, with the builder's `machine`"
    )]
    NotRegistered {
        /// The machine's name.
        machine: &'static str,
    },
    /// The cluster uses a machine, or a version of it, that this program does not have.
    #[error(
        "the cluster uses version {active} of the machine {machine:?}, but this program {}: {}",
        has(*supported),
        remedy(*supported)
    )]
    Unsupported {
        /// The machine's name.
        machine: String,
        /// The active version.
        active: u32,
        /// The version of this program; 0 if it does not have the machine.
        supported: u32,
    },
    /// This release declares a table or a timer whose stored keys have another type.
    #[error("this release cannot run the machine {machine:?}: {reason}")]
    #[non_exhaustive]
    Incompatible {
        /// The machine's name.
        machine: &'static str,
        /// The difference, and the migration that it needs.
        reason: String,
    },
    /// Some member may not know the command, so it has not entered the log.
    #[error(
        "the command needs version {needed} of the machine {machine:?}, but the cluster {}: start \
         all members and instances with a release that supports it, and remove those that are lost. If \
         the version is held, activate it",
        has(*active)
    )]
    Inactive {
        /// The machine's name.
        machine: &'static str,
        /// The version that the command needs.
        needed: u32,
        /// The active version; 0 if there is none yet.
        active: u32,
    },
    /// The machine panicked. The command had no effect, and the members go on.
    #[error("the machine {machine:?} panicked, so the command had no effect: {message}")]
    Panicked {
        /// The machine's name.
        machine: &'static str,
        /// The message of the panic.
        message: String,
    },
    /// The members could not decode or encode the command, a value or the response. The command had
    /// no effect.
    #[error("the machine {machine:?} cannot apply the command: {reason}")]
    Refused {
        /// The machine's name.
        machine: &'static str,
        /// What the members report.
        reason: String,
    },
    /// A command cannot be encoded and read back.
    #[error("cannot encode a command for the machine {machine:?}: {source}")]
    Encode {
        /// The machine's name.
        machine: &'static str,
        /// What is wrong with it.
        source: serde_json::Error,
    },
    /// A command was applied, but its response or rejection cannot be decoded.
    #[error("the machine {machine:?} has run the command, but its answer is unreadable: {source}")]
    Answer {
        /// The machine's name.
        machine: &'static str,
        /// What is wrong with it.
        source: serde_json::Error,
    },
    /// A stored value cannot be decoded.
    #[error(transparent)]
    Value(quorate_coordination::Error),
    /// The request is too old, or its answer was too large, to be remembered. It has not been applied
    /// again.
    #[error(
        "the machine {machine:?} may have applied this request, but no longer has its answer: read \
         the current state"
    )]
    Forgotten {
        /// The machine's name.
        machine: &'static str,
    },
    /// The idempotency keys that the machine has to keep have used up their share of the quota. The command had no effect.
    #[error("the machine {machine:?} takes no new idempotency key now: {reason}")]
    #[non_exhaustive]
    TooManyKeys {
        /// The machine's name.
        machine: &'static str,
        /// The sizes, and what to do.
        reason: String,
    },
    /// The command would have given two rows the same key in a unique index. It had no effect.
    #[error(
        "the machine {machine:?} cannot apply the command: another row of the table {table:?} has \
         the same key in the unique index {index:?}"
    )]
    #[non_exhaustive]
    Duplicate {
        /// The machine's name.
        machine: &'static str,
        /// The table's name.
        table: String,
        /// The index's name.
        index: String,
    },
    /// The command or query has to wait for an index, a migration or an upgrade. It had no effect.
    #[error("the machine {machine:?} is not ready for this request yet: {reason}")]
    #[non_exhaustive]
    NotReady {
        /// The machine's name.
        machine: &'static str,
        /// What it waits for.
        reason: String,
    },
    /// The command or query needs an index or a migration that cannot get past a row. It had no
    /// effect. The leader goes on once that row is written, or a release with a fix leads.
    #[error("the machine {machine:?} cannot complete its schema: {reason}")]
    #[non_exhaustive]
    Stuck {
        /// The machine's name.
        machine: &'static str,
        /// The row, and what is wrong with it.
        reason: String,
    },
    /// A query has an invalid key or an undeclared index, or found a row that cannot be decoded.
    #[error("cannot query the machine {machine:?}: {reason}")]
    #[non_exhaustive]
    Query {
        /// The machine's name.
        machine: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// A key is too long, the limit of a query is 0, or a request id has served another command. The request had no effect.
    #[error("invalid request to the machine {machine:?}: {reason}")]
    #[non_exhaustive]
    InvalidInput {
        /// The machine's name.
        machine: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// A cursor does not come from a page of this table or index.
    #[error("the cursor is damaged, or belongs to another table or index: start at the first page")]
    InvalidCursor,
    /// A fence of the client no longer holds. The command had no effect.
    #[error(
        "the machine {machine:?} refuses the command, because a fence no longer holds: its \
         grant, lock or term has ended, so stop the work that it protects. A command that needs no \
         fence goes through `unfenced()`"
    )]
    #[non_exhaustive]
    Fenced {
        /// The machine's name.
        machine: &'static str,
        /// The fence's key, with escapes for bytes that are not ASCII.
        key: String,
    },
    /// A mirror cannot follow its tables, for this reason.
    #[error("the mirror may be out of date: {0}")]
    Stale(#[source] Arc<Error>),
    /// A reconciler reads a table that it does not follow.
    #[error("the reconciler does not follow the table {table:?}: add it with `watch`")]
    #[non_exhaustive]
    NotWatched {
        /// The table's name.
        table: &'static str,
    },
}

impl Error {
    /// Whether the command may have been applied.
    #[must_use]
    pub fn certainty(&self) -> Certainty {
        match self {
            Self::Store(error) => error.certainty(),
            Self::Answer { .. } | Self::Forgotten { .. } => Certainty::Unknown,
            _ => Certainty::DefinitelyNot,
        }
    }

    /// Whether the request itself is at fault, as with HTTP's status 400: it is too large or cannot
    /// be encoded, a key is too long or violates a unique index, a request id has served another command, or a cursor or limit is invalid.
    #[must_use]
    pub fn is_invalid_input(&self) -> bool {
        use quorate_store::Error::{TooLarge, TooManyOps};
        matches!(
            self,
            Self::Store(TooLarge { .. } | TooManyOps { .. })
                | Self::Encode { .. }
                | Self::Duplicate { .. }
                | Self::InvalidInput { .. }
                | Self::InvalidCursor
        )
    }

    /// Whether the same request may succeed later, and is safe to repeat. A command that may have been applied is not.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Store(error) => error.is_transient(),
            Self::Stale(cause) => cause.is_transient(),
            Self::Inactive { .. } | Self::NotReady { .. } | Self::TooManyKeys { .. } => true,
            _ => false,
        }
    }
}

impl From<quorate_coordination::Error> for Error {
    fn from(error: quorate_coordination::Error) -> Self {
        match error {
            quorate_coordination::Error::Store(error) => Self::Store(error),
            other => Self::Value(other),
        }
    }
}

fn has(version: u32) -> String {
    match version {
        0 => "does not have the machine".to_owned(),
        _ => format!("has version {version}"),
    }
}

fn remedy(supported: u32) -> &'static str {
    match supported {
        0 => "add it with the builder's `machine`, or run a release that supports it",
        _ => "run a release that supports it",
    }
}
