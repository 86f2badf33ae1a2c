//! What the bench and a process tell each other, in lines of JSON. The bench sends an `Option<Load>`, and gets [`Counts`].

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// What a process sends. `cost` is the CPU time that `apply` spends on each command.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Load {
    None,
    /// Each caller waits for an answer before it sends again.
    Callers {
        callers: usize,
        cost: Duration,
    },
    /// This many commands a second, whatever becomes of them.
    Steady {
        rate: f64,
        cost: Duration,
    },
}

/// Totals since the start.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) sent: usize,
    pub(super) acknowledged: usize,
    /// As not applied, because of the overload.
    pub(super) refused: usize,
    /// In any other way.
    pub(super) failed: usize,
    /// Grants.
    pub(super) acquired: usize,
    pub(super) released: usize,
    pub(super) term: u64,
    pub(super) cpu_seconds: f64,
}

impl Counts {
    pub(super) fn is_answered(&self) -> bool {
        self.acknowledged + self.refused + self.failed == self.sent
    }

    /// The counts of two processes together.
    pub(super) fn merge(self, other: Self) -> Self {
        Self {
            sent: self.sent + other.sent,
            acknowledged: self.acknowledged + other.acknowledged,
            refused: self.refused + other.refused,
            failed: self.failed + other.failed,
            acquired: self.acquired + other.acquired,
            released: self.released + other.released,
            term: self.term.max(other.term),
            cpu_seconds: self.cpu_seconds + other.cpu_seconds,
        }
    }

    pub(super) fn since(self, earlier: Self) -> Self {
        Self {
            sent: self.sent - earlier.sent,
            acknowledged: self.acknowledged - earlier.acknowledged,
            refused: self.refused - earlier.refused,
            failed: self.failed - earlier.failed,
            acquired: self.acquired - earlier.acquired,
            released: self.released - earlier.released,
            term: self.term.saturating_sub(earlier.term),
            cpu_seconds: self.cpu_seconds - earlier.cpu_seconds,
        }
    }
}
