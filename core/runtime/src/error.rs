//! The one error type of an application.

use quorate_embedded::with_causes;
use quorate_placement::unstable::ErrorClass;
use std::error::Error as StdError;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// A result whose error is usually [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of an instance, or of the program around it. `?` converts the errors of machines,
/// mirrors, placements and the store, the usual ones of the standard library, and strings.
/// [`Error::other`] converts any other. For a type of your own, such as a machine's `Rejection`, implement `From` once:
///
/// ```
/// #[derive(Debug, thiserror::Error)]
/// enum Rejection {
///     #[error("the show is sold out")]
///     SoldOut,
/// }
///
/// impl From<Rejection> for quorate_runtime::Error {
///     fn from(rejection: Rejection) -> Self {
///         Self::other(rejection)
///     }
/// }
///
/// let error = quorate_runtime::Error::from(Rejection::SoldOut);
/// assert!(matches!(error.downcast_ref(), Some(Rejection::SoldOut)));
/// ```
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A setting is invalid, or rules out this call.
    #[error("{field}: {reason}")]
    Setting {
        /// The builder's method, or the environment variable.
        field: &'static str,
        /// What is wrong, and what to do.
        reason: String,
    },
    /// The data directory is in use, gone, or belongs to something else.
    #[error("data directory {}: {reason}", path.display())]
    DataDir {
        /// The directory, or a file in it.
        path: PathBuf,
        /// What is wrong, and what to do.
        reason: String,
    },
    /// A file or directory of the instance cannot be used. An `io::Error` of your own has no path, so `?` makes it [`Error::Other`].
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The instance cannot join its cluster, stay in it or leave it.
    #[error(transparent)]
    Membership(crate::MembershipError),
    /// A state machine cannot run, or cannot carry out a request.
    #[error(transparent)]
    Machine(#[from] quorate_machine::Error),
    /// A placement cannot carry out a request.
    #[error(transparent)]
    Placement(#[from] quorate_placement::Error),
    /// A map, lock or election cannot carry out a request.
    #[error(transparent)]
    Coordination(#[from] quorate_coordination::Error),
    /// The store does not answer, or refuses a request.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
    /// The encryption keys cannot be read, or do not fit the cluster.
    #[cfg(feature = "client")]
    #[error(transparent)]
    Encryption(crate::EncryptionError),
    /// The instance can no longer work, for this reason: see [`Instance::failed`](crate::Instance::failed).
    #[error(transparent)]
    Failed(Arc<Error>),
    /// The instance has been shut down.
    #[error("the instance has stopped")]
    Stopped,
    /// Any other error of the program.
    #[error(transparent)]
    Other(Box<dyn StdError + Send + Sync>),
    /// A call to an owner or an instance has failed.
    #[error(transparent)]
    Call(#[from] quorate_placement::CallError),
}

/// The field of the [`Error::Setting`] by which a workload is refused.
pub(crate) const WORKLOAD: &str = "workload";

impl Error {
    /// Converts any error, or a message.
    pub fn other(error: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self::Other(error.into())
    }

    /// The error of this type that [`Error::other`] or `?` has converted.
    #[must_use]
    pub fn downcast_ref<E: StdError + 'static>(&self) -> Option<&E> {
        match self {
            Self::Other(error) => error.downcast_ref(),
            _ => None,
        }
    }

    /// Whether the same request may succeed later, for example after an election, and is safe to repeat. A command, a write
    /// or a call that may have run is never transient.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Machine(error) => error.is_transient(),
            Self::Placement(error) => error.is_transient(),
            Self::Call(error) => error.is_transient(),
            Self::Coordination(error) => error.is_transient(),
            Self::Store(error) => error.is_transient(),
            _ => false,
        }
    }

    /// Whether the request itself is at fault, as with HTTP's status 400: it is too large or cannot be encoded, is invalid for
    /// [a machine](quorate_machine::Error::is_invalid_input) or [a placement](quorate_placement::Error::is_invalid_input), has an
    /// invalid workload, or writes a reserved key.
    #[must_use]
    pub fn is_invalid_input(&self) -> bool {
        match self {
            Self::Machine(error) => error.is_invalid_input(),
            Self::Setting { field, .. } => *field == WORKLOAD,
            Self::Call(error) => error.is_invalid_input(),
            Self::Placement(error) => error.is_invalid_input(),
            Self::Coordination(error) => is_invalid_coordination(error),
            Self::Store(error) => is_invalid_request(error),
            _ => false,
        }
    }

    pub(crate) fn setting(field: &'static str, reason: impl Into<String>) -> Self {
        Self::Setting { field, reason: reason.into() }
    }
}

fn is_invalid_request(error: &quorate_store::Error) -> bool {
    use quorate_store::Error::{ReservedKey, TooLarge, TooManyOps};
    matches!(error, TooLarge { .. } | TooManyOps { .. } | ReservedKey)
}

fn is_invalid_coordination(error: &quorate_coordination::Error) -> bool {
    match error {
        quorate_coordination::Error::Store(error) => is_invalid_request(error),
        quorate_coordination::Error::Encode { .. } => true,
        _ => false,
    }
}

/// What [`Error`] says about an error that a handler has returned, for its caller.
pub(crate) fn classify(error: &(dyn StdError + 'static)) -> Option<ErrorClass> {
    use quorate_coordination::Error as Coordination;
    use quorate_placement::{CallError, Error as Placement};
    let class = |is_transient, is_invalid_input| match (is_transient, is_invalid_input) {
        (true, _) => Some(ErrorClass::Transient),
        (false, true) => Some(ErrorClass::InvalidInput),
        (false, false) => None,
    };
    if let Some(error) = wrapped(error) {
        classify(error)
    } else if let Some(Error::Call(error)) = error.downcast_ref() {
        classify(error)
    } else if let Some(error) = error.downcast_ref::<Error>() {
        class(error.is_transient(), error.is_invalid_input())
    } else if let Some(error) = error.downcast_ref::<quorate_machine::Error>() {
        class(error.is_transient(), error.is_invalid_input())
    } else if let Some(error) = error.downcast_ref::<CallError>() {
        class(error.is_transient_if_idempotent(), error.is_invalid_input())
    } else if let Some(error) = error.downcast_ref::<Placement>() {
        class(error.is_transient(), error.is_invalid_input())
    } else if let Some(error) = error.downcast_ref::<Coordination>() {
        class(error.is_transient(), is_invalid_coordination(error))
    } else {
        let error = error.downcast_ref::<quorate_store::Error>()?;
        class(error.is_transient(), is_invalid_request(error))
    }
}

/// The error inside a wrapper whose `source` skips it.
fn wrapped<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a (dyn StdError + 'static)> {
    if let Some(error) = error.downcast_ref::<Box<Error>>() {
        Some(&**error)
    } else if let Some(error) = error.downcast_ref::<Arc<Error>>() {
        Some(&**error)
    } else {
        Some(error.downcast_ref::<std::io::Error>()?.get_ref()?)
    }
}

/// The message and its causes, because that is what a `main` prints that returns this error.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&with_causes(self, "\n  caused by: "))
    }
}

impl From<quorate_embedded::Error> for Error {
    fn from(error: quorate_embedded::Error) -> Self {
        use quorate_embedded::Error as Embedded;
        match error {
            Embedded::Setting { field, reason } => Self::Setting { field, reason },
            Embedded::Layout { path, reason } => Self::DataDir { path, reason },
            Embedded::Io { path, source } => Self::Io { path, source },
            Embedded::Machine(error) => Self::Machine(error),
            Embedded::Store(error) => Self::Store(error),
            other => Self::Membership(other),
        }
    }
}

#[cfg(feature = "client")]
impl From<quorate_encryption::Error> for Error {
    fn from(error: quorate_encryption::Error) -> Self {
        match error {
            quorate_encryption::Error::Store(error) => Self::Store(error),
            other => Self::Encryption(other),
        }
    }
}

impl<T> From<crate::Stale<T>> for Error {
    fn from(stale: crate::Stale<T>) -> Self {
        Self::Machine(stale.into())
    }
}

macro_rules! from_others {
    ($($other:ty),* $(,)?) => {$(
        impl From<$other> for Error {
            fn from(error: $other) -> Self {
                Self::other(error)
            }
        }
    )*};
}

#[cfg(feature = "jobs")]
from_others!(quorate_executor::JobError);

from_others!(
    &str,
    String,
    Box<dyn StdError + Send + Sync>,
    std::convert::Infallible,
    std::env::VarError,
    std::io::Error,
    std::net::AddrParseError,
    std::num::ParseIntError,
    std::str::Utf8Error,
    std::string::FromUtf8Error,
    std::time::SystemTimeError,
    quorate_codec::Error,
    tokio::task::JoinError,
);
#[cfg(feature = "client")]
from_others!(quorate_embedded::remote::SecretError);
