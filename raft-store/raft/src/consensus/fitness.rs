//! Whether members are fit to lead: a heartbeat shows that a member runs, but not that it is of use.
//!
//! ```text
//! probe     which voters this one can call with large packets
//! clocks    how far this member's clock is from the majority
//! monitor   turns these and the waits for the disk into a `Report`, and keeps an unfit member from campaigning
//! verdict   whether the leader has to give way, and to whom; pure
//! give_way  ends its term
//! ```
//!
//! Invariants: safety depends on none of this. A leader gives way only to a voter that would do better, so a fault
//! that all members have deposes nobody. An unfit member still votes, and campaigns if no other is elected.

mod clocks;
mod give_way;
pub(crate) mod monitor;
pub(crate) mod probe;
mod verdict;

use crate::consensus::Consensus;
use crate::options::Timing;
use quorate_seams::Moment;
use quorate_types::MemberId;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A busy machine may stand still for this long, however short the election timeouts are.
pub(crate) const STALL: Duration = Duration::from_millis(1200);

/// For how long a sign of progress may be missing.
fn patience(timing: Timing) -> Duration {
    STALL.max(timing.election_max)
}

/// A member's fitness, for metrics.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Vitals {
    /// For how long a write of the log has been under way.
    pub log_wait: Duration,
    /// By how many milliseconds the clock is ahead of the majority of the voters; negative if it is behind.
    pub clock_offset_millis: i64,
    /// Whether it leaves leading to others.
    pub stands_aside: bool,
    /// How often it has given way as an unfit leader.
    pub resignations: u64,
}

impl Consensus {
    #[doc(hidden)]
    #[must_use]
    pub fn vitals(&self) -> Vitals {
        let node = &self.inner.node;
        let fitness = &node.peers.fitness;
        Vitals {
            log_wait: self.inner.network.log.waiting_for(),
            clock_offset_millis: clocks::offset_from_majority(node),
            stands_aside: fitness.own_report().stands_aside,
            resignations: fitness.resignations.load(Ordering::Relaxed),
        }
    }

    /// From now on, this member campaigns only if no other is elected, and no leader hands over to it.
    #[doc(hidden)]
    pub fn stand_aside(&self) {
        self.inner.node.peers.fitness.declines_lead.store(true, Ordering::Relaxed);
    }

    /// As [`Self::stand_aside`], for a limited time.
    #[doc(hidden)]
    pub fn stand_aside_for(&self, time: Duration) {
        *self.inner.node.peers.fitness.declines_until.lock() = Some(Moment::now() + time);
    }

    /// Whether a follower would rather not lead, or this member cannot call it.
    #[doc(hidden)]
    #[must_use]
    pub fn is_poor_heir(&self, follower: MemberId) -> bool {
        let node = &self.inner.node;
        let report = node.peers.fitness.report_of(follower.0);
        report.is_some_and(|(_, it)| it.stands_aside)
            || node.peers.fitness.own_report().unreachable.contains(&follower.0)
    }

    /// For how long a follower had run when it last answered this member.
    #[doc(hidden)]
    #[must_use]
    pub fn uptime_of(&self, follower: MemberId) -> Option<Duration> {
        Some(self.inner.node.peers.fitness.report_of(follower.0)?.1.uptime)
    }
}
