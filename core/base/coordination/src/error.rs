//! Why coordination failed.

use quorate_store::Certainty;
use quorate_types::{LeaseId, Revision};

/// Failure of a map, a session, a lock or an election.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store failed or refused the request.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
    /// A stored value is not of the map's type.
    #[error("cannot decode the value of {key:?}: {source}; overwrite or delete the key")]
    Decode {
        /// The key in the store, lossily as text.
        key: String,
        /// What is wrong with the value.
        source: serde_json::Error,
    },
    /// A value cannot be written as JSON and read back.
    #[error("cannot encode the value for {key:?} as JSON: {source}")]
    Encode {
        /// The key in the store.
        key: String,
        /// What is wrong with the value.
        source: serde_json::Error,
    },
    /// A compare-and-swap found another revision than expected.
    #[error("{key:?} is no longer at revision {expected}: read it again")]
    Conflict {
        /// The key in the store.
        key: String,
        /// The expected revision; [`Revision::NONE`] if the key was expected not to exist.
        expected: Revision,
    },
    /// The session's lease has ended, or could not be renewed in time.
    #[error("the session with lease {lease} is lost, and its locks with it: start a new one")]
    SessionLost {
        /// The session's lease.
        lease: LeaseId,
    },
    /// A lock or a leadership has been lost; nothing was written.
    #[error("{name:?} is no longer held with token {token}: stop the work that it protects")]
    NotHeld {
        /// The name of the lock or election.
        name: String,
        /// The fencing token of the former holder.
        token: Revision,
    },
}

impl Error {
    /// Whether the request may have taken effect.
    #[must_use]
    pub fn certainty(&self) -> Certainty {
        match self {
            Self::Store(error) => error.certainty(),
            _ => Certainty::DefinitelyNot,
        }
    }

    /// Whether the same request may succeed later without being changed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Store(error) if error.is_transient())
    }
}
