//! Metrics of one member, as numbers and in the Prometheus text format.
//!
//! Invariants: counters start at zero with every start of the member and never decrease while it
//! runs; nothing here is replicated, and reading it calls no other member.

use crate::flows::write_load;
use crate::member_store::{Inner, MemberStore};
use quorate_metrics::{Buckets, Page, Type};
use quorate_raft::{Follower, Load, SnapshotTraffic, Vitals};
use quorate_seams::spawn_blocking;
use quorate_store::{Certainty, Error, Status, Store};
use quorate_types::{LogIndex, MemberId};
use std::mem;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Upper bounds of the histogram's buckets: 0.25 ms, doubled up to 8.192 s.
const BOUNDS_MICROS: [u64; 16] = [
    250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 64_000, 128_000, 256_000, 512_000,
    1_024_000, 2_048_000, 4_096_000, 8_192_000,
];

/// A histogram of durations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    /// Per bucket its upper bound and its own count, which excludes the buckets below.
    pub buckets: Vec<(Duration, u64)>,
    /// Count of durations above the last bound.
    pub longer: u64,
    /// Sum of all durations.
    pub sum: Duration,
}

impl Histogram {
    /// Number of durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|(_, count)| count).sum::<u64>() + self.longer
    }

    /// Converts from cumulative counts.
    fn from_buckets(read: &Buckets) -> Self {
        let mut below = 0;
        let own = |(bound, count): &(f64, u64)| {
            let before = mem::replace(&mut below, *count);
            (Duration::from_secs_f64(*bound), count - before)
        };
        let buckets = read.below.iter().map(own).collect();
        let sum = Duration::from_secs_f64(read.sum_seconds);
        Self { buckets, longer: read.count - below, sum }
    }

    fn to_buckets(&self) -> Buckets {
        let mut below = 0;
        let all = |(bound, own): &(Duration, u64)| {
            below += own;
            (bound.as_secs_f64(), below)
        };
        let below = self.buckets.iter().map(all).collect();
        Buckets { below, sum_seconds: self.sum.as_secs_f64(), count: self.count() }
    }
}

/// Outcomes of one kind of request to this member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    /// Answered, including refusals by the state.
    pub served: u64,
    /// Failed, certainly without effect.
    pub failed: u64,
    /// Failed, but may have taken effect.
    pub unknown: u64,
    /// Durations, including failures.
    pub took: Histogram,
}

/// Metrics of one member at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metrics {
    /// Leader, term and revisions.
    pub status: Status,
    /// Index of the last entry in the raft log.
    pub last_index: LogIndex,
    /// Index of the last entry applied to the state.
    pub applied_index: LogIndex,
    /// Writes and syncs of the raft log.
    pub log: quorate_log::Stats,
    /// Snapshots sent and received.
    pub snapshots: SnapshotTraffic,
    /// Size of the state in bytes, on disk and in buffers.
    pub state_bytes: u64,
    /// Quota for the size of the state.
    pub quota_bytes: u64,
    /// Number of raised alarms, of all members.
    pub alarms: usize,
    /// Whether this member refuses writes that would make its state grow.
    pub full: bool,
    /// Number of open watches.
    pub watches: usize,
    /// Requests that go through the log.
    pub writes: Requests,
    /// Linearizable and serializable reads.
    pub reads: Requests,
    /// Replication progress of the other members; empty unless this member leads.
    pub followers: Vec<Follower>,
    /// The newest format version that all members can read.
    pub cluster_version: u8,
    vitals: Vitals,
    load: Load,
}

/// Counts one kind of request.
#[derive(Debug)]
pub(crate) struct Counter {
    served: AtomicU64,
    failed: AtomicU64,
    unknown: AtomicU64,
    took: quorate_metrics::Histogram,
}

impl Default for Counter {
    fn default() -> Self {
        let [served, failed, unknown]: [AtomicU64; 3] = Default::default();
        let took = quorate_metrics::Histogram::new(&BOUNDS_MICROS);
        Self { served, failed, unknown, took }
    }
}

impl Counter {
    pub(crate) fn add<T>(&self, result: &Result<T, Error>, took: Duration) {
        let counter = match result {
            Err(error) if error.is_transient() || matches!(error, Error::Fatal { .. }) => {
                match error.certainty() {
                    Certainty::Unknown => &self.unknown,
                    Certainty::DefinitelyNot => &self.failed,
                }
            }
            _ => &self.served,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        self.took.observe(took);
    }

    #[cfg(feature = "node")]
    pub(crate) fn failures(&self) -> u64 {
        self.failed.load(Ordering::Relaxed) + self.unknown.load(Ordering::Relaxed)
    }

    fn so_far(&self) -> Requests {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Requests {
            served: read(&self.served),
            failed: read(&self.failed),
            unknown: read(&self.unknown),
            took: Histogram::from_buckets(&self.took.read()),
        }
    }
}

/// The counters of a member.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) writes: Counter,
    pub(crate) reads: Counter,
}

impl Inner {
    /// Runs a request and counts its outcome and duration.
    pub(crate) async fn counted<T>(
        &self,
        counter: &Counter,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let begin = self.seams.clock.now();
        let result = request.await;
        counter.add(&result, self.seams.clock.now() - begin);
        result
    }
}

impl MemberStore {
    /// The current metrics of this member.
    ///
    /// # Errors
    /// The member has stopped, or its database failed.
    pub async fn metrics(&self) -> Result<Metrics, Error> {
        let inner = &self.inner;
        let state = inner.state()?;
        let watches = state.watchers();
        let size = spawn_blocking(move || state.size()).await;
        let panicked =
            || Error::Fatal { reason: "reading the size of the state panicked".to_owned() };
        Ok(Metrics {
            status: self.status(),
            last_index: self.log().state().last.map(|id| id.index).unwrap_or_default(),
            applied_index: inner.consensus.applied().borrow().unwrap_or_default(),
            log: self.log().stats(),
            snapshots: inner.consensus.snapshot_traffic(),
            state_bytes: size.ok_or_else(panicked)??,
            quota_bytes: inner.quota.bytes,
            alarms: self.raised_alarms().len(),
            full: self.is_full(),
            watches,
            writes: inner.counters.writes.so_far(),
            reads: inner.counters.reads.so_far(),
            followers: inner.consensus.followers(),
            cluster_version: self.cluster_version(),
            vitals: inner.consensus.vitals(),
            load: inner.consensus.load(),
        })
    }
}

impl Metrics {
    /// Metrics of several members in the Prometheus text format, each value with the label
    /// `member`.
    #[must_use]
    pub fn to_text_of(members: &[Self]) -> String {
        // Prometheus expects all values of one name together, after the line that gives their type.
        let mut names: Vec<(String, Vec<String>)> = Vec::new();
        for metrics in members {
            let mut at = 0;
            for line in metrics.to_text().lines() {
                if line.starts_with('#') {
                    let known = names.iter().position(|(name, _)| name == line);
                    at = known.unwrap_or(names.len());
                    if known.is_none() {
                        names.push((line.to_owned(), Vec::new()));
                    }
                } else if let Some((_, values)) = names.get_mut(at) {
                    values.push(labelled(line, metrics.status.member));
                }
            }
        }
        let lines =
            names.into_iter().flat_map(|(name, values)| std::iter::once(name).chain(values));
        lines.map(|line| line + "\n").collect()
    }

    /// The metrics in the Prometheus text format; every name begins with `quorate_`.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut page = Page::default();
        let Self { status, log, snapshots, .. } = self;
        for (name, kind, value) in [
            ("has_leader", Type::Gauge, u64::from(status.leader.is_some())),
            ("is_leader", Type::Gauge, u64::from(status.leading().is_some())),
            ("term", Type::Gauge, status.term.0),
            ("revision", Type::Gauge, status.revision.0.unsigned_abs()),
            ("compacted_revision", Type::Gauge, status.compacted.0.unsigned_abs()),
            ("log_last_index", Type::Gauge, self.last_index.0),
            ("log_applied_index", Type::Gauge, self.applied_index.0),
            ("log_syncs_total", Type::Counter, log.syncs),
            ("log_bytes_total", Type::Counter, log.bytes),
            ("log_entries_total", Type::Counter, log.entries),
            ("log_queued_bytes", Type::Gauge, log.queued_bytes as u64),
            ("snapshots_sent_total", Type::Counter, snapshots.sent),
            ("snapshot_sent_bytes_total", Type::Counter, snapshots.sent_bytes),
            ("snapshots_received_total", Type::Counter, snapshots.received),
            ("snapshot_received_bytes_total", Type::Counter, snapshots.received_bytes),
            ("snapshot_reused_bytes_total", Type::Counter, snapshots.reused_bytes),
            ("state_bytes", Type::Gauge, self.state_bytes),
            ("quota_bytes", Type::Gauge, self.quota_bytes),
            ("alarms", Type::Gauge, self.alarms as u64),
            ("full", Type::Gauge, u64::from(self.full)),
            ("watches", Type::Gauge, self.watches as u64),
            ("cluster_version", Type::Gauge, self.cluster_version.into()),
        ] {
            page.one(&format!("quorate_{name}"), kind, "", value);
        }
        write_load(&mut page, self.load);
        requests(&mut page, "quorate_writes", &self.writes);
        requests(&mut page, "quorate_reads", &self.reads);
        followers(&mut page, &self.followers);
        write_vitals(&mut page, self.vitals);
        page.into_text()
    }
}

/// Adds a label to a line: `name 1` becomes `name{member="7"} 1`.
fn labelled(line: &str, member: MemberId) -> String {
    match line.split_once('{') {
        // Replication progress already names the follower in this label.
        Some((_, rest)) if rest.starts_with("member=") => line.to_owned(),
        Some((name, rest)) => format!("{name}{{member=\"{member}\",{rest}"),
        None => line.replacen(' ', &format!("{{member=\"{member}\"}} "), 1),
    }
}

fn requests(page: &mut Page, name: &str, requests: &Requests) {
    let total = format!("{name}_total");
    page.head(&total, Type::Counter, "");
    page.value(&total, &[("outcome", "served")], requests.served);
    page.value(&total, &[("outcome", "failed")], requests.failed);
    page.value(&total, &[("outcome", "unknown")], requests.unknown);
    page.histogram(&format!("{name}_duration_seconds"), "", &requests.took.to_buckets());
}

pub(crate) fn write_vitals(page: &mut Page, vitals: Vitals) {
    let offset = Duration::from_millis(vitals.clock_offset_millis.unsigned_abs()).as_secs_f64();
    let offset = if vitals.clock_offset_millis < 0 { -offset } else { offset };
    page.one("quorate_clock_offset_seconds", Type::Gauge, "", offset);
    page.one("quorate_log_wait_seconds", Type::Gauge, "", vitals.log_wait.as_secs_f64());
    page.one("quorate_stands_aside", Type::Gauge, "", u8::from(vitals.stands_aside));
    page.one("quorate_resignations_total", Type::Counter, "", vitals.resignations);
}

fn followers(page: &mut Page, followers: &[Follower]) {
    let matched = "quorate_follower_matched_index";
    page.head(matched, Type::Gauge, "");
    for follower in followers {
        let index = follower.matched.unwrap_or_default();
        page.value(matched, &[("member", &follower.id.to_string())], index);
    }
    let silent = "quorate_follower_silent_seconds";
    page.head(silent, Type::Gauge, "");
    for follower in followers {
        if let Some(time) = follower.silent {
            page.value(silent, &[("member", &follower.id.to_string())], time.as_secs_f64());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_names_its_member() {
        let member = MemberId(7);
        assert_eq!(labelled("quorate_term 3", member), "quorate_term{member=\"7\"} 3");
        let line = "quorate_writes_total{outcome=\"served\"} 3";
        let expected = "quorate_writes_total{member=\"7\",outcome=\"served\"} 3";
        assert_eq!(labelled(line, member), expected);
    }

    #[test]
    fn outcomes_and_times_are_counted_where_they_belong() {
        let counter = Counter::default();
        counter.add(&Ok(()), Duration::from_micros(250));
        counter.add::<()>(&Err(Error::EmptyKey), Duration::from_micros(251));
        counter.add::<()>(&Err(Error::unavailable("no leader")), Duration::from_secs(9));
        counter.add::<()>(&Err(Error::Timeout), Duration::ZERO);
        let found = counter.so_far();
        assert_eq!((found.served, found.failed, found.unknown), (2, 1, 1));
        let counts: Vec<u64> = found.took.buckets.iter().map(|(_, count)| *count).collect();
        assert_eq!((counts[0], counts[1], found.took.longer, found.took.count()), (2, 1, 1, 4));
        assert_eq!(found.took.sum, Duration::from_micros(9_000_501));
    }
}
