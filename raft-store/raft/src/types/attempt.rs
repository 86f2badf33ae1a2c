//! The outcome of one attempt to serve a request, which decides whether it may be retried.

use crate::types::TypeConfig;
use openraft::errors::Fatal;

/// The outcome of one attempt to serve a request at the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt<T> {
    /// Served; the answer may be a final refusal.
    Done(T),
    /// Nothing has happened; with the reason.
    Refused(String),
    /// It may or may not have happened; with the reason.
    Unknown(String),
}

impl<T> Attempt<T> {
    /// Maps the value of a served request; the other outcomes stay as they are.
    pub fn map<U>(self, f: impl FnOnce(T) -> Attempt<U>) -> Attempt<U> {
        match self {
            Self::Done(value) => f(value),
            Self::Refused(reason) => Attempt::Refused(reason),
            Self::Unknown(reason) => Attempt::Unknown(reason),
        }
    }

    /// openraft ended while it was handling the request.
    pub(crate) fn ended(fatal: &Fatal<TypeConfig>) -> Self {
        Self::Unknown(fatal.to_string())
    }
}
