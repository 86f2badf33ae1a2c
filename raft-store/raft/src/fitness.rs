//! The evidence on whether members are fit to lead. The network and the state machine collect it, and
//! [`crate::consensus::fitness`] acts on it.

pub(crate) mod wait;

use quorate_seams::sync::Mutex;
use quorate_seams::{Moment, WallTime};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use wait::Stopwatch;

/// What a member tells its leader with each answer to a heartbeat.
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
    /// Whether none of its watchers has had an event lately: see [`crate::network::commit_delay`].
    pub(crate) has_idle_watchers: bool,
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
    pub(crate) own: Mutex<Report>,
    pub(crate) others: Mutex<BTreeMap<u64, Evidence>>,
    /// Whether this member always stands aside.
    pub(crate) declines_lead: AtomicBool,
    /// Otherwise, until when it has been asked to.
    pub(crate) declines_until: Mutex<Option<Moment>>,
    pub(crate) has_heard_leader: AtomicBool,
    pub(crate) resignations: AtomicU64,
}

/// What is known of another member.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    report: Option<(Moment, Report)>,
    /// When the first of the probes was sent that it has not answered.
    pub(crate) unanswered_since: Option<Moment>,
    /// By how many milliseconds this member's clock was ahead of its clock, and when.
    pub(crate) clock_offset: Option<(Moment, i64)>,
    /// When replication to it first failed since its log last grew.
    pub(crate) failing_since: Option<Moment>,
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

    /// Records the answer to a call that began at `sent`. Answers to overlapping calls arrive in any order, and an
    /// older one is dropped: its shorter uptime would look like a restart.
    pub(crate) fn record_report(&self, member: u64, sent: Moment, report: Report) {
        self.update(member, |it| {
            let is_overtaken = it.report.as_ref().is_some_and(|(received, latest)| {
                sent <= *received && report.uptime < latest.uptime
            });
            if !is_overtaken {
                it.report = Some((Moment::now(), report));
            }
        });
    }

    /// Records a member's time, which it has read between two readings of this member's clock.
    pub(crate) fn record_clock(&self, member: u64, theirs: i64, own: [WallTime; 2]) {
        let offset = least_offset(theirs, own.map(WallTime::as_millis));
        self.update(member, |it| it.clock_offset = Some((Moment::now(), offset)));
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

    pub(crate) fn update(&self, member: u64, change: impl FnOnce(&mut Evidence)) {
        change(self.others.lock().entry(member).or_default());
    }

    pub(crate) fn report_of(&self, member: u64) -> Option<(Moment, Report)> {
        self.others.lock().get(&member)?.report.clone()
    }
}

impl Drop for SnapshotInFlight<'_> {
    fn drop(&mut self) {
        self.fitness.update(self.receiver, |it| it.snapshots = it.snapshots.saturating_sub(1));
    }
}

/// So a slow answer, or a step of both clocks at once, is no difference.
fn least_offset(theirs: i64, [sent, answered]: [i64; 2]) -> i64 {
    theirs.clamp(sent.min(answered), sent.max(answered)).saturating_sub(theirs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_restart_lowers_the_uptime() {
        let fitness = Fitness::default();
        let record = |sent, seconds| {
            let report = Report { uptime: Duration::from_secs(seconds), ..Report::default() };
            fitness.record_report(1, sent, report);
            fitness.report_of(1).unwrap().1.uptime.as_secs()
        };
        let overlapping = Moment::now();
        assert_eq!(record(overlapping, 60), 60);
        assert_eq!(record(overlapping, 59), 60);
        assert_eq!(record(overlapping, 61), 61);
        assert_eq!(record(Moment::now() + Duration::from_secs(1), 0), 0);
    }

    #[test]
    fn the_time_of_an_answer_is_no_offset() {
        assert_eq!(least_offset(1_500, [1_000, 60_000]), 0);
        assert_eq!(least_offset(1_500, [60_000, 1_000]), 0);
        assert_eq!(least_offset(100, [1_000, 1_010]), 900);
        assert_eq!(least_offset(2_000, [1_000, 1_010]), -990);
    }
}
