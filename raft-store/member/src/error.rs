//! Why a member cannot start, or cannot stop cleanly.

use quorate_types::{ClusterId, MemberId};
use std::net::SocketAddr;
use std::path::PathBuf;
use thiserror::Error;

/// Failure to start or stop a member; requests fail with [`quorate_store::Error`].
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// Options that contradict each other.
    #[error("member options are invalid: {reason}")]
    Options {
        /// What is wrong, and what to do.
        reason: String,
    },
    /// The address cannot be bound.
    #[error(
        "cannot listen on {addr}: {source}; stop the process that uses the port or choose another address"
    )]
    Listen {
        /// The address.
        addr: SocketAddr,
        /// Error from the operating system.
        source: std::io::Error,
    },
    /// A URL cannot be listened on.
    #[error(transparent)]
    ListenUrl(#[from] quorate_transport::ListenError),
    /// Another process, or another member in this process, uses the directory.
    #[error("data directory {} is in use by another process: stop it or choose another directory", path.display())]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The directory belongs to another member. Nothing in it was changed.
    #[error(
        "data directory {} belongs to member {:x} of cluster {:x}, not to member {:x} of cluster {:x}: choose another directory, or give the member its own cluster and id",
        path.display(), found_member.0, found_cluster.0, member.0, cluster.0
    )]
    Foreign {
        /// The directory.
        path: PathBuf,
        /// The cluster that owns it.
        found_cluster: ClusterId,
        /// The member that owns it.
        found_member: MemberId,
        /// The cluster that was to be started.
        cluster: ClusterId,
        /// The member that was to be started.
        member: MemberId,
    },
    /// The directory was written by another version. Nothing in it was changed.
    #[error("data directory {} has format {found}, this version reads {expected}: use the version that wrote it", path.display())]
    Format {
        /// The directory.
        path: PathBuf,
        /// The format found.
        found: String,
        /// The format that this version reads.
        expected: String,
    },
    /// The directory holds data but no valid owner, or its contents are inconsistent. Nothing in it
    /// was changed.
    #[error("data directory {} is damaged: {reason}; choose another directory, or remove the member (`member remove`; with fixed peers, `member replace`) and let it join with an empty one; if it is the only member, restore a backup, or make one of what is readable with `salvage`", path.display())]
    Damaged {
        /// The directory.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// A file or directory cannot be read or written.
    #[error("data directory {} cannot be used: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// Error from the operating system.
        source: std::io::Error,
    },
    /// The raft log cannot be opened.
    #[error("raft log in {}: {source}", path.display())]
    Log {
        /// The log directory.
        path: PathBuf,
        /// Why.
        source: quorate_log::Error,
    },
    /// The state cannot be opened or written.
    #[error("state in {}: {source}", path.display())]
    State {
        /// The state directory.
        path: PathBuf,
        /// Why.
        source: quorate_mvcc::Error,
    },
    /// A backup cannot be written or restored.
    #[error("backup {}: {source}", path.display())]
    Backup {
        /// The backup file or directory.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// A state cannot be loaded from another source.
    #[error("import failed: {source}; remove {} before trying again", path.display())]
    Load {
        /// The directory that was created and can be removed.
        path: PathBuf,
        /// Why.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// Consensus cannot start.
    #[error(transparent)]
    Consensus(#[from] quorate_raft::Error),
    /// The state is damaged and cannot be rebuilt. Its files were not changed.
    #[error("state in {} is damaged: {damage}; the member cannot rebuild it: {source}", path.display())]
    StateLost {
        /// The state directory.
        path: PathBuf,
        /// What is wrong with it.
        damage: String,
        /// Why it cannot be rebuilt, and what to do.
        source: quorate_raft::Error,
    },
    /// The log is damaged and cannot be repaired.
    #[error("{damage}; the member cannot repair it: {source}")]
    LogLost {
        /// What is wrong, and with which file.
        damage: quorate_log::Error,
        /// Why it cannot be repaired, and what to do.
        source: quorate_raft::Error,
    },
    /// A restore into the directory has failed, was interrupted, or still runs.
    #[error("the restore into {} has not finished: run it again", path.display())]
    UnfinishedRestore {
        /// The directory.
        path: PathBuf,
    },
}

impl Error {
    pub(crate) fn io(path: impl Into<PathBuf>) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { path, source }
    }
}
