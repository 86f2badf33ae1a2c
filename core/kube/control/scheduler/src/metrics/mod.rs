//! What schedulers have done, with the names, labels and buckets of kube-scheduler's metrics.

mod page;

use quorate_metrics::Histogram;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Upper bounds of histograms, in millionths of their unit.
const ATTEMPT_BOUNDS: [u64; 15] = doubling(1_000);
const EXTENSION_POINT_BOUNDS: [u64; 12] = doubling(100);
const POD_BOUNDS: [u64; 20] = doubling(10_000);
const ATTEMPTS_BOUNDS: [u64; 5] = doubling(1_000_000);
const VICTIMS_BOUNDS: [u64; 7] = doubling(1_000_000);
/// Pods with this many attempts or more share a series.
const MANY_ATTEMPTS: u32 = 15;

/// What schedulers have done. All clones share the counts. The text form is a page for Prometheus, with
/// kube-scheduler's metric names.
///
/// ```
/// let metrics = quorate_scheduler::SchedulerMetrics::default(); // for `Scheduler::with_metrics`
/// assert!(metrics.to_string().contains("scheduler_pending_pods{queue=\"active\"} 0"));
/// ```
#[derive(Clone, Debug, Default)]
pub struct SchedulerMetrics(pub(crate) Arc<Mutex<Counts>>);

/// Where a pending pod waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum QueueName {
    /// For its turn.
    Active,
    /// For the end of its back-off.
    Backoff,
    /// For a change of the cluster.
    Unschedulable,
    /// For the removal of its scheduling gates.
    Gated,
}

/// The number of pods for each [`QueueName`].
pub(crate) type Lengths = [usize; 4];
/// The pods that have entered a queue, by the event that has put them there.
pub(crate) type Incoming = BTreeMap<(QueueName, &'static str), usize>;

/// How an attempt to schedule a pod has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttemptResult {
    Scheduled,
    Unschedulable,
    Error,
}

#[derive(Debug)]
pub(crate) struct Counts {
    /// They belong to the latest session of the scheduler's loop, and end with it.
    pub(crate) pending: Weak<Mutex<Lengths>>,
    pub(crate) incoming: Incoming,
    pub(crate) profiles: BTreeMap<String, Arc<ProfileCounts>>,
    pub(crate) algorithm: Histogram,
    pub(crate) preemptions: u64,
    victims: Histogram,
    attempts_per_pod: Histogram,
    /// The time from the queue to the binding, by the number of attempts.
    pod_durations: BTreeMap<u32, Histogram>,
}

/// Durations in one profile, each by [`AttemptResult`].
#[derive(Debug)]
pub(crate) struct ProfileCounts {
    pub(crate) attempts: [Histogram; 3],
    pub(crate) filter: [Histogram; 3],
    pub(crate) bind: [Histogram; 3],
}

impl fmt::Display for SchedulerMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = page::text(&self.0.lock());
        f.write_str(&text)
    }
}

impl Counts {
    /// Counts the pods that are evicted for one pod.
    pub(crate) fn add_victims(&self, victims: usize) {
        self.victims.observe(Duration::from_secs(victims as u64));
    }

    /// Counts a pod that was bound this long after it had entered the queue.
    pub(crate) fn add_bound(&mut self, attempts: u32, took: Duration) {
        self.attempts_per_pod.observe(Duration::from_secs(attempts.into()));
        let durations = self.pod_durations.entry(attempts.min(MANY_ATTEMPTS));
        durations.or_insert_with(|| Histogram::new(&POD_BOUNDS)).observe(took);
    }
}

impl Default for Counts {
    fn default() -> Self {
        Self {
            pending: Weak::new(),
            incoming: Incoming::new(),
            profiles: BTreeMap::new(),
            algorithm: Histogram::new(&ATTEMPT_BOUNDS),
            preemptions: 0,
            victims: Histogram::new(&VICTIMS_BOUNDS),
            attempts_per_pod: Histogram::new(&ATTEMPTS_BOUNDS),
            pod_durations: BTreeMap::from([(1, Histogram::new(&POD_BOUNDS))]),
        }
    }
}

impl Default for ProfileCounts {
    fn default() -> Self {
        let by_result = |bounds: &'static [u64]| [(); 3].map(|()| Histogram::new(bounds));
        Self {
            attempts: by_result(&ATTEMPT_BOUNDS),
            filter: by_result(&EXTENSION_POINT_BOUNDS),
            bind: by_result(&EXTENSION_POINT_BOUNDS),
        }
    }
}

const fn doubling<const N: usize>(first: u64) -> [u64; N] {
    let mut bounds = [first; N];
    let mut at = 1;
    while at < N {
        bounds[at] = bounds[at - 1] * 2;
        at += 1;
    }
    bounds
}
