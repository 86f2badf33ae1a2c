//! Whether members are fit to lead: a heartbeat shows that a member runs, but not that it is of use.
//!
//! ```text
//! probe     which voters this one can call with large packets
//! clocks    how far this member's clock is from the majority
//! wait      for how long it has waited for its log, its state or a command
//! monitor   turns these into a `Report` for the leader, logs them, and keeps an unfit member from campaigning
//! verdict   whether the leader has to give way, and to whom; pure
//! give_way  ends its term
//! ```
//!
//! Invariants: safety depends on none of this. A leader gives way only to a voter that would do better, so a fault
//! that all members have deposes nobody. An unfit member still votes, and campaigns if no other is elected.

pub(crate) mod clocks;
mod give_way;
pub(crate) mod monitor;
pub(crate) mod probe;
mod verdict;
pub(crate) mod wait;

use crate::consensus::Consensus;
use crate::options::Timing;
use quorate_seams::Moment;
use quorate_seams::sync::Mutex;
use quorate_types::MemberId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use wait::Stopwatch;

/// A busy machine may stand still for this long, however short the election timeouts are.
pub(crate) const STALL: Duration = Duration::from_millis(1200);

/// For how long a sign of progress may be missing.
fn patience(timing: Timing) -> Duration {
    STALL.max(timing.election_max)
}

/// What a member tells its leader with each answer to a heartbeat. Earlier releases tell nothing, which counts as the
/// default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Report {
    /// The longest recent wait for a write of its log.
    pub(crate) log_wait: Duration,
    /// The longest recent wait for its state to apply entries, or to be flushed.
    pub(crate) state_wait: Duration,
    /// The voters that leave its probes unanswered.
    pub(crate) unreachable: BTreeSet<u64>,
    pub(crate) is_clock_off: bool,
    /// Whether it is unfit, or has lately failed as a leader.
    pub(crate) stands_aside: bool,
    /// For how long it has run.
    pub(crate) uptime: Duration,
}

/// The evidence that the network, the state machine and the monitor share.
#[derive(Debug, Default)]
pub(crate) struct Fitness {
    /// Runs while the state is being flushed.
    pub(crate) flush: Stopwatch,
    /// Runs while this member, as the leader, runs commands of the application.
    pub(crate) commands: Stopwatch,
    own: Mutex<Report>,
    others: Mutex<BTreeMap<u64, Evidence>>,
    has_heard_leader: AtomicBool,
    resignations: AtomicU64,
}

/// What is known of another member.
#[derive(Debug, Default)]
struct Evidence {
    report: Option<(Moment, Report)>,
    /// When the first of the probes was sent that it has not answered.
    unanswered_since: Option<Moment>,
    /// By how many milliseconds this member's clock was ahead of its clock, and when.
    clock_offset: Option<(Moment, i64)>,
    /// When replication to it first failed since its log last grew.
    failing_since: Option<Moment>,
    /// Snapshots that are on their way to it.
    snapshots: u32,
}

/// While it lives, a member's log is not expected to grow.
pub(crate) struct SnapshotInFlight<'a> {
    fitness: &'a Fitness,
    receiver: u64,
}

impl Fitness {
    pub(crate) fn own_report(&self) -> Report {
        self.own.lock().clone()
    }

    pub(crate) fn record_report(&self, member: u64, report: Report) {
        self.update(member, |it| it.report = Some((Moment::now(), report)));
    }

    pub(crate) fn record_leader_contact(&self) {
        self.has_heard_leader.store(true, Ordering::Relaxed);
    }

    pub(crate) fn record_replication_failure(&self, member: u64) {
        self.update(member, |it| {
            it.failing_since.get_or_insert_with(Moment::now);
        });
    }

    pub(crate) fn begin_snapshot(&self, receiver: u64) -> SnapshotInFlight<'_> {
        self.update(receiver, |it| it.snapshots += 1);
        SnapshotInFlight { fitness: self, receiver }
    }

    /// For how long a follower has stored none of the entries that it lacks, counted from a failure. One that is
    /// restarted again and again answers heartbeats in between.
    pub(crate) fn failing_for(&self, member: u64) -> Option<Duration> {
        let others = self.others.lock();
        let evidence = others.get(&member).filter(|it| it.snapshots == 0)?;
        Some(Moment::now() - evidence.failing_since?)
    }

    fn update(&self, member: u64, change: impl FnOnce(&mut Evidence)) {
        change(self.others.lock().entry(member).or_default());
    }

    fn report_of(&self, member: u64) -> Option<(Moment, Report)> {
        self.others.lock().get(&member)?.report.clone()
    }
}

impl Drop for SnapshotInFlight<'_> {
    fn drop(&mut self) {
        self.fitness.update(self.receiver, |it| it.snapshots = it.snapshots.saturating_sub(1));
    }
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
