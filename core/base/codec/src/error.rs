//! Why a key or a value cannot be encoded or decoded.

use std::fmt;

pub use crate::json::ErrorKind;

/// A key or a value that cannot be written, cannot be read, or would be read as another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    kind: ErrorKind,
    message: String,
}

impl Error {
    /// The step that failed.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The same as an error of `serde_json`, for errors whose source has that type.
    #[must_use]
    pub fn into_serde(self) -> serde_json::Error {
        serde::ser::Error::custom(self)
    }

    pub(crate) fn new(kind: ErrorKind, message: impl fmt::Display) -> Self {
        Self { kind, message: message.to_string() }
    }

    pub(crate) fn encode(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Encode, message)
    }

    pub(crate) fn decode(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Decode, message)
    }

    /// A failure to decode what has just been encoded.
    pub(crate) fn on_read_back(self) -> Self {
        Self::decode(format_args!("cannot be read back: {self}"))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl serde::ser::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::encode(message)
    }
}

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::decode(message)
    }
}
