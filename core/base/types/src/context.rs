//! An error for failures that are reported, but that no caller tells apart.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

type Cause = Box<dyn Error + Send + Sync>;

/// A message, and the error that caused it.
///
/// As with a wrapped error in Go, the text includes that of the cause, because events and statuses have only the text.
/// Clones share the cause. Two errors are equal if their texts are.
///
/// ```
/// use quorate_types::ErrorContext;
/// use std::{error::Error, num::ParseIntError};
///
/// let error = "x".parse::<u16>().context("invalid port").unwrap_err();
/// assert_eq!(error.to_string(), "invalid port: invalid digit found in string");
/// assert!(error.source().unwrap().is::<ParseIntError>());
/// ```
#[derive(Clone, Debug)]
pub struct ContextError {
    message: String,
    source: Option<Arc<dyn Error + Send + Sync>>,
}

impl ContextError {
    /// An error without a cause.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), source: None }
    }

    /// An error with the text of its cause.
    pub fn wrap(cause: impl Into<Cause>) -> Self {
        let cause = cause.into();
        Self::new(cause.to_string()).with_source(cause)
    }

    /// Sets the cause, and leaves the text as it is.
    #[must_use]
    pub fn with_source(self, cause: impl Into<Cause>) -> Self {
        Self { source: Some(Arc::from(cause.into())), ..self }
    }

    /// The whole text.
    pub fn message(&self) -> &str {
        &self.message
    }
}

impl fmt::Display for ContextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for ContextError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(self.source.as_deref()?)
    }
}

impl PartialEq for ContextError {
    fn eq(&self, other: &Self) -> bool {
        self.message == other.message
    }
}

impl Eq for ContextError {}

// Like a `String`: it is never changed, so a panic cannot leave it half done.
impl std::panic::UnwindSafe for ContextError {}
impl std::panic::RefUnwindSafe for ContextError {}

impl From<String> for ContextError {
    fn from(message: String) -> Self {
        Self::new(message)
    }
}

impl From<&str> for ContextError {
    fn from(message: &str) -> Self {
        Self::new(message)
    }
}

impl From<std::io::Error> for ContextError {
    fn from(cause: std::io::Error) -> Self {
        Self::wrap(cause)
    }
}

/// An I/O error of the same kind, with the text `context: cause` and with the cause as its source.
///
/// ```
/// use std::{error::Error, io};
///
/// let error = quorate_types::io_context("/etc/hosts", io::Error::from_raw_os_error(2));
/// assert_eq!(error.kind(), io::ErrorKind::NotFound);
/// assert!(error.to_string().starts_with("/etc/hosts: No such file"));
/// let cause = error.source().unwrap().downcast_ref::<io::Error>().unwrap();
/// assert_eq!(cause.raw_os_error(), Some(2));
/// ```
pub fn io_context(context: impl fmt::Display, cause: std::io::Error) -> std::io::Error {
    let kind = cause.kind();
    std::io::Error::new(kind, ContextError::new(format!("{context}: {cause}")).with_source(cause))
}

/// Turns the error of a result into a [`ContextError`] with the text `context: error`.
pub trait ErrorContext<T>: Sized {
    /// Says what failed.
    fn context(self, context: impl fmt::Display) -> Result<T, ContextError> {
        self.with_context(|| context)
    }

    /// Like [`context`](Self::context), but computed only if there is an error.
    fn with_context<C: fmt::Display>(self, context: impl FnOnce() -> C) -> Result<T, ContextError>;
}

impl<T, E: Into<Cause>> ErrorContext<T> for Result<T, E> {
    fn with_context<C: fmt::Display>(self, context: impl FnOnce() -> C) -> Result<T, ContextError> {
        self.map_err(|cause| {
            let cause: Cause = cause.into();
            ContextError::new(format!("{}: {cause}", context())).with_source(cause)
        })
    }
}
