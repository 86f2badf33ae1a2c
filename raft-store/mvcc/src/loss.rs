//! What a salvage could not recover.

use quorate_types::{LogIndex, Revision};
use std::fmt;

/// One thing that a salvaged state lacks, or may lack. It displays as a sentence for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Loss {
    /// Changes of these revisions cannot be read. Unless there is also [`Loss::Keys`] or
    /// [`Loss::Unverified`], later changes had outdated all of them.
    History {
        /// The first revision.
        first: Revision,
        /// The last one.
        last: Revision,
    },
    /// Keys are missing, have an older value, or exist although they were deleted.
    Keys {
        /// The number of keys that the state had.
        expected: u64,
        /// The number that were read.
        found: u64,
    },
    /// The state has no checksum of its keys, so [`Loss::Keys`] cannot be ruled out.
    Unverified,
    /// Leases are missing or outdated.
    Leases,
    /// Users, roles, or whether authentication is enabled, are missing or outdated.
    Auth,
    /// The responses to requests with an id are missing.
    Requests,
    /// It is unknown which entries of the log the state contains.
    Position,
    /// RocksDB's list of files is damaged, so a missing file may go unnoticed.
    Manifest,
    /// A file, or a part of one, whose content is unknown.
    File {
        /// Which one, and what is wrong with it.
        reason: String,
    },
    /// Entries that are neither in the state nor readable in the log.
    Entries {
        /// The first entry.
        first: LogIndex,
        /// The last one.
        last: LogIndex,
    },
    /// A readable entry, or commands in it, could not be applied.
    Command {
        /// The entry.
        index: LogIndex,
        /// Why.
        reason: String,
    },
    /// The state had been found to differ from that of the other members.
    Diverged,
}

impl Loss {
    /// Whether this by itself leaves all current data as it was.
    #[must_use]
    pub fn is_history(&self) -> bool {
        matches!(self, Self::History { .. })
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::History { first, last } => {
                write!(f, "changes in revisions {first} to {last} are lost")
            }
            Self::Keys { expected, found } => write!(
                f,
                "current values are lost: {found} keys were read where there were {expected}, and \
                 some may have an older value or have been deleted"
            ),
            Self::Unverified => f.write_str(
                "current values may be lost: the state has no readable checksum of its keys",
            ),
            Self::Leases => f.write_str("leases may be lost, and their keys would never expire"),
            Self::Auth => f.write_str(
                "users and roles may be lost or outdated, and authentication may be off: check \
                 them before clients can connect",
            ),
            Self::Requests => {
                f.write_str("ids of requests may be lost, so that a retry is applied again")
            }
            Self::Position => f.write_str(
                "the state's position in the log is lost, and with it all writes since its last \
                 flush",
            ),
            Self::Manifest => f.write_str(
                "the state's MANIFEST is lost or outdated, so all its intact files were read",
            ),
            Self::File { reason } => write!(f, "data may be lost: {reason}"),
            Self::Entries { first, last } => write!(
                f,
                "log entries {first} to {last} are lost, so later ones may have other results and \
                 revisions than clients were told"
            ),
            Self::Command { index, reason } => {
                write!(f, "commands of log entry {index} are lost: {reason}")
            }
            Self::Diverged => f.write_str("the state differs from that of the other members"),
        }
    }
}
