//! Errors of reading and importing snapshots.

use std::io;
use std::path::PathBuf;

/// Why a snapshot cannot be read or imported.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A file cannot be read.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// Error from the operating system.
        source: io::Error,
    },
    /// The file is not a valid bbolt file.
    #[error("{}: {source}", path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// What is wrong, and where.
        source: crate::bolt::Error,
    },
    /// The file has no checksum.
    #[error(
        "{} has no checksum at its end: take it with `etcdctl snapshot save`, or skip the check for a file copied from a data directory",
        path.display()
    )]
    NoChecksum {
        /// The file.
        path: PathBuf,
    },
    /// The contents do not match the checksum.
    #[error("{} is damaged: its SHA-256 is {found}, expected {expected}", path.display())]
    Checksum {
        /// The file.
        path: PathBuf,
        /// The checksum of the contents.
        found: String,
        /// The checksum at the end of the file.
        expected: String,
    },
    /// The file contains something that etcd would not write.
    #[error("{}: bucket `{bucket}`, key {key:02x?}: {reason}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The bucket.
        bucket: &'static str,
        /// The key; empty for the bucket itself.
        key: Vec<u8>,
        /// What is wrong.
        reason: String,
    },
    /// The log of a data directory has changes that its database does not have.
    #[error(
        "{}: the database lags behind the log: it has applied entries up to {applied} of \
         {committed}, and entry {first} changes data; start this etcd once more and stop it, or \
         take a snapshot with `etcdctl snapshot save`",
        path.display()
    )]
    Lagging {
        /// The data directory.
        path: PathBuf,
        /// Index of the last entry applied to the database.
        applied: u64,
        /// Index of the last committed entry.
        committed: u64,
        /// Index of the first missing entry that changes data.
        first: u64,
    },
    /// An etcd is running on the data directory.
    #[error("{} is in use: stop the etcd that runs on it, or take a snapshot with `etcdctl snapshot save`", path.display())]
    InUse {
        /// The data directory.
        path: PathBuf,
    },
    /// The log of a data directory cannot be read.
    #[error("{} at byte {offset}: {reason}", path.display())]
    Wal {
        /// The file.
        path: PathBuf,
        /// Position in the file.
        offset: u64,
        /// What is wrong.
        reason: String,
    },
    /// The state refuses the data.
    #[error("{}: {source}", path.display())]
    Load {
        /// The file.
        path: PathBuf,
        /// What is wrong, and where.
        source: quorate_member::LoadError,
    },
}
