//! Adds the failed step to an I/O error, and keeps the error as the source.

use std::fmt::Display;
use std::io;

#[derive(Debug, thiserror::Error)]
#[error("{step}: {source}")]
struct StepError {
    step: String,
    source: io::Error,
}

pub(crate) trait Context<T> {
    /// Makes the error read `STEP: CAUSE`.
    fn context(self, step: impl Display) -> io::Result<T>;
}

impl<T, E: Into<io::Error>> Context<T> for Result<T, E> {
    fn context(self, step: impl Display) -> io::Result<T> {
        self.map_err(|error| {
            let (step, source) = (step.to_string(), error.into());
            io::Error::new(source.kind(), StepError { step, source })
        })
    }
}
