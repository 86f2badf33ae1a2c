//! How calls fail.

use crate::error::{sources, with_sources};
use crate::{Error, TaskError};
use std::error::Error as StdError;

/// A call has no answer, or a stream has ended early.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}{}", self.caution())]
pub struct CallError {
    kind: CallErrorKind,
    may_have_run: bool,
    /// That of the handler's error.
    class: ErrorClass,
    message: String,
}

/// What the error of a handler tells its caller, besides its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// The same request may succeed later.
    Transient,
    /// The request itself is at fault.
    InvalidInput,
    /// Neither is known.
    Other,
}

/// Tells the class of one error, if it knows one. Most types of errors belong to the crates above this one.
pub type Classifier = fn(&(dyn StdError + 'static)) -> Option<ErrorClass>;

impl ErrorClass {
    /// That of the error, or else of the nearest of its sources that has one.
    pub(super) fn of(error: &TaskError, classify: Classifier) -> Self {
        classify(&**error).or_else(|| sources(error).find_map(classify)).unwrap_or(Self::Other)
    }
}

/// How a call has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallErrorKind {
    /// The placement has no such item.
    NotFound,
    /// No instance has taken the call before its deadline, or this one has stopped.
    Unavailable,
    /// The caller or the callee has too many calls under way.
    Overloaded,
    /// The callee has no handler for the method, as when it runs an earlier release.
    UnknownMethod,
    /// The request is too large, or cannot be encoded or decoded.
    Invalid,
    /// The handler has returned an error or panicked, or its answer cannot be sent or decoded. The handler of
    /// an `Instance` passes on whether its error is [transient](CallError::is_transient_if_idempotent), or one of invalid input.
    Failed,
    /// The deadline has passed while the call was under way.
    Timeout,
    /// The connection or the callee's grant has ended while the call was under way.
    Lost,
    /// The owner of a stream has given up the item. A new stream reaches the next owner.
    Moved,
}

impl CallError {
    /// How the call has failed.
    #[must_use]
    pub fn kind(&self) -> CallErrorKind {
        self.kind
    }

    /// Whether a handler may have begun, or may still begin. If not, the call is safe to repeat.
    #[must_use]
    pub fn may_have_run(&self) -> bool {
        self.may_have_run
    }

    /// Whether the same call may succeed later without any intervention, and has not run.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        !self.may_have_run && self.is_transient_if_idempotent()
    }

    /// Whether the same call may succeed later, although it may have run. Repeat such a call only if running twice does no
    /// harm, as with a read or a subscription.
    #[must_use]
    pub fn is_transient_if_idempotent(&self) -> bool {
        use CallErrorKind::{Lost, Moved, Overloaded, Timeout, Unavailable};
        matches!(self.kind, Unavailable | Overloaded | Timeout | Lost | Moved)
            || self.class == ErrorClass::Transient
    }

    /// Whether the request itself is at fault: it has not reached the handler for that, or the handler's error says so.
    #[must_use]
    pub fn is_invalid_input(&self) -> bool {
        self.kind == CallErrorKind::Invalid || self.class == ErrorClass::InvalidInput
    }

    /// The text without [`Self::caution`].
    pub(super) fn message(&self) -> &str {
        &self.message
    }

    fn caution(&self) -> &'static str {
        if self.may_have_run && self.is_transient_if_idempotent() {
            " (the call may have run: see `is_transient_if_idempotent`)"
        } else {
            ""
        }
    }

    pub(super) fn class(&self) -> ErrorClass {
        self.class
    }

    pub(super) fn with_class(self, class: ErrorClass) -> Self {
        Self { class, ..self }
    }

    pub(super) fn of_handler(error: &TaskError) -> Self {
        Self::begun(CallErrorKind::Failed, with_sources(error))
    }

    /// The failure of a call that has not run.
    pub(super) fn refused(kind: CallErrorKind, reason: impl Into<String>) -> Self {
        Self { kind, may_have_run: false, class: ErrorClass::Other, message: reason.into() }
    }

    /// The failure of a call that may have run.
    pub(super) fn begun(kind: CallErrorKind, reason: impl Into<String>) -> Self {
        Self { kind, may_have_run: true, class: ErrorClass::Other, message: reason.into() }
    }

    pub(super) fn unavailable(reason: impl Into<String>) -> Self {
        Self::refused(CallErrorKind::Unavailable, reason)
    }

    pub(super) fn of_lookup(error: &Error) -> Self {
        match error {
            Error::NotFound { .. } => {
                Self::refused(CallErrorKind::NotFound, "there is no such item")
            }
            Error::Codec(_) | Error::Invalid { .. } => {
                Self::refused(CallErrorKind::Invalid, error.to_string())
            }
            _ => Self::unavailable(error.to_string()),
        }
    }

    /// Whether the route should look for the callee again.
    pub(super) fn is_misdirected(&self) -> bool {
        self.kind == CallErrorKind::Unavailable && !self.may_have_run
    }

    /// Puts a text before the message.
    pub(super) fn within(self, context: impl std::fmt::Display) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }
}
