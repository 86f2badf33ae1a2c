//! Errors of reconcilers and of the cache.

use quorate_store::Certainty;
use thiserror::Error;

/// Failure of a reconciler, of one of its writes, or of the cache.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// An object could not be read or written.
    #[error(transparent)]
    Object(Box<quorate_resources::Error>),
    /// The store rejected the request or did not respond.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
    /// The reconciler itself has failed.
    #[error(transparent)]
    Failed(Box<dyn std::error::Error + Send + Sync>),
}

impl Error {
    /// An error of the reconciler itself. The key is retried with back-off.
    pub fn failed(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Failed(reason.into())
    }

    /// The error of a read or write of an object, to match on its kind.
    #[must_use]
    pub fn object(&self) -> Option<&quorate_resources::Error> {
        if let Self::Object(error) = self { Some(error) } else { None }
    }

    /// Whether a failed write may nevertheless have taken effect.
    #[must_use]
    pub fn certainty(&self) -> Certainty {
        match self {
            Self::Object(error) => error.certainty(),
            Self::Store(error) => error.certainty(),
            Self::Failed(_) => Certainty::DefinitelyNot,
        }
    }

    /// Whether a write was rejected because another leader has been elected.
    #[must_use]
    pub fn is_fenced(&self) -> bool {
        matches!(self.store(), Some(quorate_store::Error::Fenced { .. }))
    }

    /// Whether a write was rejected because objects have changed since the snapshot. The next call sees the
    /// changes.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        use quorate_resources::Error as Object;
        let Self::Object(error) = self else { return false };
        error.is_conflict()
            || matches!(
                **error,
                Object::NotFound { .. }
                    | Object::AlreadyExists { .. }
                    | Object::NamespaceTerminating { .. }
                    | Object::NamespaceMissing { .. }
            )
    }

    /// Whether the store is unavailable for now: no leader, no quorum or no response.
    #[must_use]
    pub fn is_unavailable(&self) -> bool {
        self.store().is_some_and(quorate_store::Error::is_transient)
    }

    fn store(&self) -> Option<&quorate_store::Error> {
        match self {
            Self::Store(error) => Some(error),
            Self::Object(error) => match &**error {
                quorate_resources::Error::Store(error) => Some(error),
                _ => None,
            },
            Self::Failed(_) => None,
        }
    }
}

impl From<quorate_resources::Error> for Error {
    fn from(error: quorate_resources::Error) -> Self {
        Self::Object(Box::new(error))
    }
}
