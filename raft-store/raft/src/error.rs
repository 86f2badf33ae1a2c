//! Why consensus cannot start or continue.

use quorate_types::MemberId;
use thiserror::Error;

/// The remedy for a member whose log is lost.
pub(crate) const REPLACE: &str = "remove the member and add a new one, with a new id and an empty \
                                  directory (with fixed peers, `member replace` does both)";

/// Failure of consensus itself; requests fail with [`quorate_store::Error`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Error {
    /// Options that contradict each other.
    #[error("consensus options are invalid: {reason}")]
    Options {
        /// What is wrong.
        reason: String,
    },
    /// A directory is not usable.
    #[error("directory {path} cannot be used: {reason}")]
    Directory {
        /// Its path.
        path: String,
        /// The operating system's error.
        reason: String,
    },
    /// Log or state cannot be read, or do not match.
    #[error("consensus cannot start from the stored log and state: {reason}")]
    Start {
        /// What is wrong.
        reason: String,
    },
    /// The log holds less than this member has acknowledged to others: its disk was rolled back to
    /// an older copy.
    #[error(
        "member {:x} cannot start: its data directory was rolled back to an older copy: {reason}; \
         its vote and its log cannot be trusted, so {REPLACE}",
        member.0
    )]
    SetBack {
        /// The member.
        member: MemberId,
        /// Which member remembers what.
        reason: String,
    },
    /// So many voters run a release older than 0.5 that the others are no majority.
    #[error("this member cannot start: {reason}")]
    OutdatedPeer {
        /// Names one of these voters, and the ways to upgrade.
        reason: String,
    },
    /// The member has ended after a failure that it must not continue from, such as a failed disk
    /// or damaged data.
    #[error("member {:x} no longer takes part in consensus: {reason}", member.0)]
    Ended {
        /// The member.
        member: MemberId,
        /// What failed, and what to do.
        reason: String,
    },
    /// A lost state cannot be rebuilt from the log, and the member knows of no other member.
    #[error(
        "its log does not reach back to the first entry, and it knows no other member to copy the \
         state from; if the cluster has others, {REPLACE}; otherwise restore a backup into an \
         empty directory, or make one of what is readable with `quorate-etcdutl salvage`, \
         `mini-kube salvage` or `quorate::Offline::salvage`"
    )]
    NoOtherMember,
    /// A lost state cannot be rebuilt from the log, and no other member has sent its own in time.
    #[error(
        "its log does not reach back to the first entry, and no other member has sent its state: \
         {reason}; start this member again once another one runs, or restore a backup if no state \
         is left"
    )]
    NoStateSent {
        /// What each member answered.
        reason: String,
    },
    /// A damaged log cannot be repaired without forgetting what the member may have acknowledged.
    #[error("{reason}")]
    LogLost {
        /// What is lost, and what to do.
        reason: String,
    },
}

/// Wraps any error that occurs while consensus starts.
#[allow(clippy::needless_pass_by_value, reason = "given to `map_err`")]
pub(crate) fn start_error(error: impl ToString) -> Error {
    Error::Start { reason: error.to_string() }
}
