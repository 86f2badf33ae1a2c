//! Input and output of the state: entries, commands and replies.
//!
//! The raft glue and the member share these types. Their encodings are in `codec`.

use bytes::Bytes;
use quorate_auth::{AuthChange, Caller};
use quorate_store::{Error, LeaseGranted, Txn, TxnResponse};
use quorate_types::{LeaseId, LogIndex, MemberId, Revision, Term};

/// How far the log has been applied; stored in the same atomic write as the data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// Index of the last applied entry; `None` before the first.
    pub index: Option<LogIndex>,
    /// Its term.
    pub term: Term,
    /// The last applied membership, opaque: the raft glue defines its format. Empty before the
    /// first.
    pub membership: Bytes,
}

/// The kind of problem that limits what the cluster serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum AlarmKind {
    /// A member's state is larger than its quota. While it is raised, transactions that put a key
    /// in any branch and new leases are refused with [`Error::NoSpace`].
    NoSpace,
    /// A member's data differs from that of the others. While it is raised, nothing changes keys or
    /// leases or compacts: that is refused with [`Error::Unavailable`].
    Corrupt,
}

/// A replicated alarm: raised for one member, it applies to the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Alarm {
    /// The member that has the problem.
    pub member: MemberId,
    /// The kind of problem.
    pub kind: AlarmKind,
}

/// One request to the replicated state, as a log entry carries it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Runs a transaction.
    Txn(Txn),
    /// Compacts the history: removes what was overwritten before a revision.
    Compact {
        /// The oldest revision that can still be read afterwards.
        revision: Revision,
    },
    /// Creates a lease.
    LeaseGrant {
        /// Its id. With [`LeaseId::NONE`] the state picks the index of the entry, or the next free
        /// id after it.
        id: LeaseId,
        /// Its TTL in seconds, from 1 to [`quorate_types::limits::MAX_LEASE_TTL_SECONDS`].
        ttl_seconds: i64,
    },
    /// Revokes leases and deletes all their keys in one revision.
    LeaseRevoke {
        /// The leases. Unknown ids are ignored if there are several; a single unknown id is refused
        /// with [`Error::LeaseNotFound`].
        ids: Vec<LeaseId>,
    },
    /// Records the remaining time of leases, so that a new leader does not start them with their
    /// full TTL again. Unknown leases are ignored.
    LeaseCheckpoint {
        /// Each lease and its remaining seconds; zero for the full TTL.
        remaining: Vec<(LeaseId, i64)>,
    },
    /// Raises or disarms an alarm.
    Alarm {
        /// Whether to raise it; otherwise it is disarmed.
        raise: bool,
        /// The alarm.
        alarm: Alarm,
    },
    /// A command for a [`crate::Machine`] that every member runs, as release 0.5 logs it. New
    /// commands are [`crate::LeaderCommand`]s.
    Custom {
        /// The machine's name.
        machine: String,
        /// The input of the machine.
        body: Bytes,
    },
    /// Changes users and roles.
    Auth(AuthChange),
    /// A command with a caller, whose permissions are checked. A command without a caller comes
    /// from the application itself and is not checked.
    OnBehalf {
        /// The caller.
        caller: Caller,
        /// The command; neither a batch nor another command with a caller.
        command: Box<Command>,
    },
    /// Independent commands that share one log entry; each succeeds or is refused on its own.
    Batch(Vec<Command>),
}

/// The reply to a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// To a transaction.
    Txn(TxnResponse),
    /// To a compaction.
    Compacted {
        /// The store's revision, which a compaction does not increment.
        revision: Revision,
    },
    /// To a grant.
    LeaseGranted(LeaseGranted),
    /// To a revocation.
    LeaseRevoked {
        /// The store's revision afterwards: one higher if a key was deleted.
        revision: Revision,
    },
    /// To a checkpoint of leases.
    LeaseCheckpointed {
        /// How many of the leases exist.
        known: u64,
    },
    /// To a change of alarms: all alarms that are raised now.
    Alarms(Vec<Alarm>),
    /// To a command defined by the application.
    Custom {
        /// The store's revision afterwards: one higher if a key changed.
        revision: Revision,
        /// The machine's response.
        answer: Bytes,
    },
    /// To a change of users and roles.
    Auth {
        /// The store's revision, which such a change does not increment.
        revision: Revision,
        /// The new token after a sign-in, otherwise empty.
        token: String,
    },
    /// To a batch: one outcome for each of its commands.
    Batch(Vec<Outcome>),
}

/// The result of applying a command. A refusal is a normal outcome and the same on every member.
pub type Outcome = Result<Reply, Error>;

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// Nothing: the first entry of a new leader.
    Blank,
    /// An encoded [`Command`].
    Command(Bytes),
    /// A new membership, opaque.
    Membership(Bytes),
}

/// One committed log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyEntry {
    /// Its index.
    pub index: LogIndex,
    /// Term of the leader that appended it; fences are checked against it.
    pub term: Term,
    /// Its content.
    pub kind: EntryKind,
}

#[cfg(test)]
impl ApplyEntry {
    /// The entry of a command in the first term.
    pub(crate) fn of(index: u64, command: &Command) -> Self {
        let kind = EntryKind::Command(command.encode().unwrap());
        Self { index: LogIndex(index), term: Term(1), kind }
    }
}
