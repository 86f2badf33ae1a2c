//! Errors of the log; each names the file concerned and what to do.

use crate::types::Identity;
use quorate_seams::disk::is_bad_block;
use quorate_types::{LogIndex, Term};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Why the log refused or failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A read failed, or any operation while opening.
    #[error("{action} {} failed: {cause}{}", path.display(), hint(cause))]
    Io {
        /// What was tried.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        cause: Arc<io::Error>,
    },
    /// A write or sync has failed; the log acknowledges nothing more until it is opened again.
    #[error(
        "log accepts no more writes because {action} {} failed: {cause}{}; fix this and restart \
         the member",
        path.display(),
        hint(cause)
    )]
    Poisoned {
        /// What was tried.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        cause: Arc<io::Error>,
    },
    /// The log was closed.
    #[error("log is closed: open it again to use it")]
    Closed,
    /// Bytes that were once durable are wrong or gone. Nothing was overwritten.
    #[error("log is damaged: {} at byte {offset}: {reason}", path.display())]
    Damaged {
        /// The file that is damaged or missing.
        path: PathBuf,
        /// The byte from which on the log is not valid.
        offset: u64,
        /// What is wrong there.
        reason: &'static str,
    },
    /// The log belongs to another cluster or member. Nothing was overwritten.
    #[error(
        "{} belongs to cluster {:016x} member {:x}, not to cluster {:016x} member {:x}: \
         start with the right data directory",
        path.display(), found.cluster.0, found.member.0, expected.cluster.0, expected.member.0
    )]
    Foreign {
        /// The segment whose header names another owner or format.
        path: PathBuf,
        /// The owner of the log.
        found: Identity,
        /// The owner that was to open it.
        expected: Identity,
    },
    /// The log was written in a format that this program does not read. Nothing was overwritten.
    #[error(
        "{} has log format {found}, this program reads format {supported}: \
         start the release that wrote it",
        path.display()
    )]
    Version {
        /// The segment whose header names another owner or format.
        path: PathBuf,
        /// The version in its header.
        found: u32,
        /// The version that this program supports.
        supported: u32,
    },
    /// An append does not continue the log. Nothing was changed.
    #[error("append at index {found} refused: the log continues at index {expected}")]
    Gap {
        /// The only valid index.
        expected: LogIndex,
        /// The index that was passed.
        found: LogIndex,
    },
    /// A read asked for an entry that the log does not hold.
    #[error("entry {index} is not in the log: it was purged, truncated or never appended")]
    Missing {
        /// The first index that is missing.
        index: LogIndex,
    },
    /// One call has more bytes than fit into one group. Nothing was changed.
    #[error("{bytes} bytes in one call exceed the log's limit of {limit}: split the call")]
    TooLarge {
        /// Bytes of the call once encoded.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// Too many bytes are waiting for the disk. Nothing was changed.
    #[error(
        "{queued} bytes wait for the log's disk, the limit is {limit}: slow down and try again"
    )]
    Full {
        /// Bytes that are waiting.
        queued: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The segment size is out of range.
    #[error("log option segment_bytes is {segment_bytes}: choose 4096 to 1073741824")]
    Options {
        /// The value that was given.
        segment_bytes: u64,
    },
    /// An append has an entry of a lower term than the one before it. Nothing was changed.
    #[error(
        "append at index {index} refused: its term {found} is lower than {last}, the log's last"
    )]
    TermDecreased {
        /// The index of the entry.
        index: LogIndex,
        /// The term of the previous entry.
        last: Term,
        /// The term that was passed.
        found: Term,
    },
}

impl Error {
    /// Whether data is wrong, gone or unreadable, so that a [`crate::Survey`] is the next step.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Damaged { .. } => true,
            Self::Io { action, cause, .. } => *action == "reading" && is_bad_block(cause),
            _ => false,
        }
    }
}

/// A failed disk operation, before its consequence for the log is decided.
#[derive(Debug)]
pub(crate) struct DiskError {
    action: &'static str,
    path: PathBuf,
    cause: io::Error,
}

impl DiskError {
    pub(crate) fn of(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        move |cause| Self { action, path, cause }
    }

    /// A broken invariant, which stops the log like a failed write.
    pub(crate) fn invariant(path: &Path, invariant: &'static str) -> Self {
        let cause = io::Error::other(BrokenInvariant(invariant));
        Self { action: "checking", path: path.to_path_buf(), cause }
    }

    pub(crate) fn poisoned(self) -> Error {
        Error::Poisoned { action: self.action, path: self.path, cause: Arc::new(self.cause) }
    }
}

impl From<DiskError> for Error {
    fn from(error: DiskError) -> Self {
        Self::Io { action: error.action, path: error.path, cause: Arc::new(error.cause) }
    }
}

/// Only a bug can break an invariant.
#[derive(Debug, thiserror::Error)]
#[error("invariant violated: {0}")]
struct BrokenInvariant(&'static str);

fn hint(cause: &io::Error) -> &'static str {
    if cause.get_ref().and_then(|cause| cause.downcast_ref::<BrokenInvariant>()).is_some() {
        return " (please report this bug)";
    }
    match cause.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            " (the disk is full: nothing was overwritten; free some space)"
        }
        io::ErrorKind::PermissionDenied => " (check owner and mode of the data directory)",
        _ => " (check the disk)",
    }
}
