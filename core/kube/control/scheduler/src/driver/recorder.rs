//! Counts what one session of the scheduler's loop does. No decision depends on it.

use crate::metrics::{AttemptResult, Lengths, ProfileCounts, QueueName};
use crate::planner::{FitError, FitErrorKind};
use crate::queue::Queue;
use crate::{SchedulerMetrics, SchedulerProfile};
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic};
use quorate_types::ObjectKey;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

/// The room that is kept for pending pods after a burst of them has been bound.
const KEPT_CAPACITY: usize = 1024;

/// The way of a pod through the scheduler so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timing {
    queued: Monotonic,
    attempts: u32,
    /// When its latest attempt has begun.
    tried: Monotonic,
    /// When the write of its binding has begun.
    pub(super) written: Monotonic,
}

#[derive(Debug)]
pub(super) struct Recorder {
    metrics: SchedulerMetrics,
    /// The counts of each profile, by its index.
    lanes: Vec<Arc<ProfileCounts>>,
    lengths: Arc<Mutex<Lengths>>,
    queued: HashMap<ObjectKey, Timing>,
    gated: HashSet<ObjectKey>,
}

impl Recorder {
    /// From now on, the metrics show the pending pods of this session.
    pub(super) fn new(metrics: SchedulerMetrics, profiles: &[SchedulerProfile]) -> Self {
        let lengths = Arc::default();
        let mut counts = metrics.0.lock();
        counts.pending = Arc::downgrade(&lengths);
        let lane = |profile: &SchedulerProfile| {
            Arc::clone(counts.profiles.entry(profile.name().to_owned()).or_default())
        };
        let lanes = profiles.iter().map(lane).collect();
        drop(counts);
        Self { metrics, lanes, lengths, queued: HashMap::new(), gated: HashSet::new() }
    }

    /// Notes that a pod is in a queue.
    pub(super) fn queue(&mut self, key: &ObjectKey, clock: &dyn Clock) {
        if !self.queued.contains_key(key) {
            self.gated.remove(key);
            self.queued.insert(key.clone(), Timing { queued: clock.now(), ..Timing::default() });
        }
    }

    /// Notes that a pod may not be scheduled yet. That time does not count towards its latency.
    pub(super) fn gate(&mut self, key: &ObjectKey) {
        self.queued.remove(key);
        if self.gated.insert(key.clone()) {
            *self.metrics.0.lock().incoming.entry((QueueName::Gated, "PodAdd")).or_default() += 1;
        }
    }

    /// Forgets a pod that is no longer pending.
    pub(super) fn forget(&mut self, key: &ObjectKey) {
        if !self.gated.is_empty() {
            self.gated.remove(key);
        }
        if !self.queued.is_empty()
            && self.queued.remove(key).is_some()
            && self.queued.len() < KEPT_CAPACITY
        {
            self.queued.shrink_to(2 * KEPT_CAPACITY);
        }
    }

    /// Counts a search that has found a node. The attempt goes on until the pod is bound or loses the node.
    pub(super) fn placed(&mut self, lane: usize, key: &ObjectKey, search: Search) -> Timing {
        self.searched(lane, key, search, AttemptResult::Scheduled)
    }

    /// Counts an attempt that has found no node.
    pub(super) fn unplaced(
        &mut self,
        lane: usize,
        key: &ObjectKey,
        search: Search,
        why: &FitError,
    ) {
        // A pod whose volumes are being provisioned is in the middle of its attempt.
        if why.kind != FitErrorKind::InProgress {
            let result = failure(why);
            self.searched(lane, key, search, result);
            self.lanes[lane].attempts[result as usize].observe(search.per_pod);
        }
    }

    fn searched(
        &mut self,
        lane: usize,
        key: &ObjectKey,
        search: Search,
        result: AttemptResult,
    ) -> Timing {
        self.metrics.0.lock().algorithm.observe(search.per_pod);
        self.lanes[lane].filter[result as usize].observe(search.per_pod);
        let mut unknown = Timing { queued: search.begun, ..Timing::default() };
        let timing = self.queued.get_mut(key).unwrap_or(&mut unknown);
        timing.attempts = timing.attempts.saturating_add(1);
        timing.tried = search.begun;
        *timing
    }

    /// Counts an attempt to make room for a pod, which may have found no victims.
    pub(super) fn preemption(&self, victims: usize) {
        let mut counts = self.metrics.0.lock();
        counts.preemptions += 1;
        if victims > 0 {
            counts.add_victims(victims);
        }
    }

    /// Ends the attempt of a pod that has lost its node before its binding was written.
    pub(super) fn rejected(&self, lane: usize, timing: Timing, why: &FitError, now: Monotonic) {
        self.lanes[lane].attempts[failure(why) as usize].observe(now - timing.tried);
    }

    /// Ends the attempt of a pod with the write of its binding.
    pub(super) fn written(&self, lane: usize, timing: Timing, is_bound: bool, now: Monotonic) {
        let result = if is_bound { AttemptResult::Scheduled } else { AttemptResult::Error };
        self.lanes[lane].attempts[result as usize].observe(now - timing.tried);
        self.lanes[lane].bind[result as usize].observe(now - timing.written);
        if is_bound {
            self.metrics.0.lock().add_bound(timing.attempts, now - timing.queued);
        }
    }

    /// Brings the metrics of the queues up to date.
    pub(super) fn publish<'q>(&self, queues: impl Iterator<Item = &'q mut Queue>) {
        let mut lengths = Lengths::default();
        lengths[QueueName::Gated as usize] = self.gated.len();
        for queue in queues {
            lengths.iter_mut().zip(queue.lengths()).for_each(|(all, own)| *all += own);
            for (labels, pods) in queue.take_incoming() {
                *self.metrics.0.lock().incoming.entry(labels).or_default() += pods;
            }
        }
        *self.lengths.lock() = lengths;
    }
}

/// The search for nodes for pods that are tried together. They share its time equally.
#[derive(Clone, Copy, Debug)]
pub(super) struct Search {
    begun: Monotonic,
    per_pod: Duration,
}

impl Search {
    pub(super) fn new(begun: Monotonic, ended: Monotonic, pods: usize) -> Self {
        let pods = u32::try_from(pods).unwrap_or(u32::MAX).max(1);
        Self { begun, per_pod: (ended - begun) / pods }
    }
}

fn failure(why: &FitError) -> AttemptResult {
    if why.has_panicked() { AttemptResult::Error } else { AttemptResult::Unschedulable }
}
