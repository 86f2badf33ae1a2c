//! The errors of this crate.

use crate::TaskError;
use std::error::Error as StdError;

/// How many of an error's sources go into its message.
const MAX_SOURCES: usize = 8;

/// Why a call has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The placement has no such item.
    #[error("placement {placement} has no item {key}")]
    #[non_exhaustive]
    NotFound {
        /// The name of the placement.
        placement: String,
        /// The item's key, as `Debug` prints it.
        key: String,
    },
    /// The item exists, but nobody owns it at the moment.
    #[error(
        "item {key} of placement {placement} has no owner: `wait_for_owner` waits for one, and \
         `explain` says why there is none"
    )]
    #[non_exhaustive]
    NoOwner {
        /// The name of the placement.
        placement: String,
        /// The item's key, as `Debug` prints it.
        key: String,
    },
    /// This instance has lost contact with the cluster, and recovers by itself. If the error is not
    /// [transient](Error::is_transient), it cannot read what is stored, as when it lacks an encryption key.
    #[error("{}", why_stale(.source.as_ref()))]
    Stale {
        /// The failure of a watch; `None` if the lease is lost.
        source: Option<quorate_store::Error>,
    },
    /// No other instance can take the items that are left. The draining one keeps them.
    #[error(
        "cannot drain: no other instance can take {items} item(s) of placement {placement}, such \
         as {key}: {reason}"
    )]
    #[non_exhaustive]
    DrainBlocked {
        /// The name of the placement.
        placement: String,
        /// How many items are left.
        items: usize,
        /// The key of one of them, as `Debug` prints it.
        key: String,
        /// Why that one cannot move.
        reason: String,
    },
    /// The grant has ended, or its item was removed.
    #[error("this instance no longer owns the item")]
    Fenced,
    /// `undrain` was called before the drain had finished.
    #[error("the drain was cancelled by `undrain`")]
    DrainCancelled,
    /// A running instance has the name with which this one was to start.
    #[error(
        "an instance named {name} is already running at {address:?}: stop it, or choose another name"
    )]
    #[non_exhaustive]
    DuplicateName {
        /// The name of both.
        name: String,
        /// The address of the running one.
        address: String,
    },
    /// The call can never succeed as it is.
    #[error("{reason}")]
    #[non_exhaustive]
    Invalid {
        /// What is wrong with it.
        reason: String,
        #[doc(hidden)]
        is_input: bool,
    },
    /// The instance was shut down or dropped.
    #[error("the instance has stopped")]
    Stopped,
    /// A key or a value cannot be encoded or decoded.
    #[error(transparent)]
    Codec(#[from] quorate_codec::Error),
    /// The instance cannot get a lease.
    #[error(transparent)]
    Lease(#[from] quorate_coordination::Error),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
}

impl Error {
    /// Whether the same call may succeed later, without any intervention.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::NoOwner { .. } | Self::Stale { source: None } => true,
            Self::Stale { source: Some(error) }
            | Self::Store(error)
            | Self::Lease(quorate_coordination::Error::Store(error)) => error.is_transient(),
            _ => false,
        }
    }

    /// Whether the request itself is at fault, as with HTTP's status 400: a key or a value is too large or cannot be
    /// encoded, or a name is invalid.
    #[must_use]
    pub fn is_invalid_input(&self) -> bool {
        use quorate_store::Error::{TooLarge, TooManyOps};
        match self {
            Self::Invalid { is_input, .. } => *is_input,
            Self::Codec(error) => error.kind() != quorate_codec::ErrorKind::Decode,
            Self::Store(TooLarge { .. } | TooManyOps { .. }) => true,
            _ => false,
        }
    }

    /// A call that does not fit the program or the cluster, whatever its arguments are.
    pub(crate) fn invalid(reason: String) -> Self {
        Self::Invalid { reason, is_input: false }
    }

    pub(crate) fn invalid_input(reason: String) -> Self {
        Self::Invalid { reason, is_input: true }
    }
}

/// The message of an application's error, with those of its sources.
pub(crate) fn with_sources(error: &TaskError) -> String {
    let mut message = error.to_string();
    for source in sources(error).map(ToString::to_string) {
        if !message.contains(&source) {
            message = format!("{message}: {source}");
        }
    }
    message
}

/// The causes of an application's error, from the nearest. Their number is limited, since they may form a cycle.
pub(crate) fn sources(error: &TaskError) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    std::iter::successors(error.source(), |source| StdError::source(*source)).take(MAX_SOURCES)
}

fn why_stale(cause: Option<&quorate_store::Error>) -> String {
    match cause {
        Some(quorate_store::Error::Invalid { reason }) => {
            format!("this instance cannot read the placement: {reason}")
        }
        _ => "this instance is cut off from its cluster: try again later, or ask another instance"
            .to_owned(),
    }
}
