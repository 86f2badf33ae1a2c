//! How a leader keeps the wanted number of voters, for instances and for servers that join with a token.
//!
//! ```text
//! observe     what the leader knows of each member from replication
//! restarts    whether a voter keeps crashing
//! situation   all that a decision depends on
//! decide      the next step, as a pure function
//! exit        whether a voter that stops has to wait, and what its exit costs; pure
//! change      admits, promotes, demotes and removes members
//! ```
//!
//! Invariants: there is one change at a time, and none without a live majority; a silent voter is removed only after
//! another has got a vote, unless its removal lowers the quorum or its address has a new owner; a vote goes only to a
//! learner that has caught up; no voter that stops is counted on for the majority without another.

mod change;
mod decide;
mod exit;
mod observe;
mod restarts;
mod situation;
#[cfg(test)]
mod tests;

pub(super) use change::{admit, apply, remove};
pub(super) use decide::{Cause, Step};
pub(super) use exit::{Cost, Exit};
pub(super) use observe::Observer;
pub(super) use situation::{Candidate, MemberState, Phase, Situation};

use crate::Error;
use std::time::Duration;

/// The most voters that can be asked for.
pub(super) const MAX_VOTERS: usize = 9;
/// How long a server without a vote may be silent before it is removed. Until then it holds up the rotation of the
/// authority, and new versions of formats and state machines.
pub(super) const STANDBY_TIMEOUT: Duration = Duration::from_secs(600);

/// How many members vote, and when one is replaced. The policy of the leader counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VoterPolicy {
    /// The wanted number of voters: 1, 3, 5, 7 or 9. The default is 3.
    pub count: usize,
    /// How long a voter may be silent before it is replaced. The default is one minute.
    pub replace_after: Duration,
}

impl VoterPolicy {
    pub(super) fn check(&self) -> Result<(), Error> {
        if self.count.is_multiple_of(2) || self.count > MAX_VOTERS {
            let reason = format!(
                "is {}, but must be an odd number up to {MAX_VOTERS}: 3 voters survive the loss of one, 5 of two",
                self.count
            );
            return Err(Error::Setting { field: "voters", reason });
        }
        Ok(())
    }
}

impl Default for VoterPolicy {
    fn default() -> Self {
        Self { count: 3, replace_after: Duration::from_secs(60) }
    }
}
