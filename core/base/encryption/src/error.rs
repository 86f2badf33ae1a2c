//! Why encryption cannot be set up.

use quorate_auth::encryption::EncryptionError;
use std::io;
use std::path::PathBuf;

/// Failure to read keys, or to start with them. No message includes a key.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] quorate_store::Error),
    /// The file with the keys cannot be read.
    #[error("cannot read encryption keys from {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// A text is no key.
    #[error(
        "encryption key {position} must be 64 hexadecimal digits, as from `openssl rand -hex 32`"
    )]
    InvalidKey {
        /// Its place in the list, from 1.
        position: usize,
    },
    /// The store has encrypted values, and no keys are given.
    #[error("the cluster holds encrypted values: start this instance with its encryption keys")]
    NoKeys,
    /// A key that stored values still need is not given.
    #[error("the encryption keys do not fit the cluster: {0}")]
    WrongKeys(#[source] EncryptionError),
    /// The instance lacks the key with which its cluster writes, or could only write what a live instance cannot read.
    #[error("the encryption keys do not fit the cluster: {reason}")]
    #[non_exhaustive]
    Disagreement {
        /// What differs, and what to do.
        reason: String,
    },
}
