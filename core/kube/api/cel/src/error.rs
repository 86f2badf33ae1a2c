//! Errors of compilation and of evaluation.

use crate::AccessCheck;
use thiserror::Error;

/// The most issues that one error shows; each repeats a line of the expression.
const MAX_ISSUES: usize = 10;
/// Longer lines are not repeated.
const MAX_SNIPPET_BYTES: usize = 16_384;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// Why an expression has no value.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Error {
    /// An operation failed. Only this error can be outweighed, as in `1 / 0 > 1 || true`.
    #[error("{0}")]
    Failed(String),
    /// The expression has exceeded the cost limit of a single expression.
    #[error("operation cancelled: actual cost limit exceeded")]
    CostLimit,
    /// The [`Budget`](crate::Budget) that it shares with other expressions is used up.
    #[error(
        "validation failed due to running out of cost budget, no further validation rules will be run"
    )]
    OutOfBudget,
    /// It asks the authorizer. Answer with [`Activation::decide`](crate::Activation::decide) and evaluate it again.
    #[error("no authorizer is available")]
    Undecided(Box<AccessCheck>),
}

impl Error {
    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self::Failed(message.into())
    }

    pub(crate) fn no_overload() -> Self {
        Self::failed("no such overload")
    }
}

/// A mistake in an expression.
#[derive(Debug)]
pub(crate) struct Issue {
    /// Its offset in bytes.
    pub(crate) at: usize,
    pub(crate) message: String,
}

impl Issue {
    pub(crate) fn new(at: usize, message: impl Into<String>) -> Self {
        Self { at, message: message.into() }
    }

    fn show(&self, source: &str) -> String {
        let before = source.get(..self.at).unwrap_or(source);
        let start = before.rfind('\n').map_or(0, |end| end + 1);
        let (line, column) = (before.matches('\n').count() + 1, before[start..].chars().count());
        let head = format!("ERROR: <input>:{line}:{}: {}", column + 1, self.message);
        match source[start..].lines().next().filter(|text| text.len() <= MAX_SNIPPET_BYTES) {
            Some(text) => format!("{head}\n | {text}\n | {}^", ".".repeat(column)),
            None => head,
        }
    }
}

/// The mistakes in an expression, each with its line and column.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct CompileError(String);

impl CompileError {
    pub(crate) fn new(source: &str, mut issues: Vec<Issue>) -> Self {
        issues.sort_by_key(|issue| issue.at);
        let shown = issues.iter().take(MAX_ISSUES).map(|issue| issue.show(source));
        Self(shown.collect::<Vec<_>>().join("\n"))
    }
}
