//! Sessions, by which a command is applied once, as in section 6.3 of the Raft dissertation.
//!
//! A process has one session with each machine at a time. A session has as many *senders* as commands were under way at once.
//! A sender sends one command at a time, with rising numbers, and the machine keeps one record for it: the number and the
//! outcome of its last command. So commands may arrive in any order, and remembering one takes a single put.
//! Records with short outcomes share a key, a *block*, which the leader writes once for all commands of a log entry.
//!
//! Invariants:
//! - A first attempt is recorded if it changes something. A repetition is always recorded, so that a delayed first attempt
//!   cannot be applied after the caller has got the answer to the repetition.
//! - Records expire in the order of their sessions. A command is run only if its session is later than every
//!   session that has lost a record.
//! - A session cannot reach a restored cluster, which refuses the processes of its predecessor.

mod block;
mod records;
mod senders;
#[cfg(test)]
mod tests;

pub(crate) use records::Records;
pub(crate) use senders::{Sender, Senders};

/// The name of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionId {
    /// Orders the sessions: a revision of the store from before the first command.
    pub(crate) created: u64,
    pub(crate) random: u64,
}

/// The place of an attempt in its session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sequence {
    pub(crate) session: SessionId,
    pub(crate) sender: u32,
    pub(crate) number: u64,
    /// Whether an earlier attempt may have been applied.
    pub(crate) is_repetition: bool,
}
