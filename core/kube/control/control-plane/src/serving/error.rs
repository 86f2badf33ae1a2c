//! Why the API cannot be served.

use std::path::PathBuf;

/// What prevents serving the API.
pub type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why the API cannot be served.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are those of the variants of `quorate::Error`")]
pub enum Error {
    /// A setting is invalid.
    #[error("{field}: {reason}")]
    Setting { field: &'static str, reason: String },
    /// A file cannot be used.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
    /// The server at this address cannot start.
    #[error("API at {address}: {source}")]
    Serve { address: String, source: Cause },
}
