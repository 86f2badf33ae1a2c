//! The back-off of jobs after failed pods.
//!
//! Measured with this process's monotonic clock, so that the times restart after a change of
//! leader.

use super::pod_counts::PodCounts;
use quorate_kinds::JobSpec;
use quorate_reconcile::Backoff;
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::time::Duration;

/// Back-off after failures, as in Kubernetes: 10 s, doubling up to six minutes.
const RETRY: Backoff = Backoff { base: Duration::from_secs(10), limit: Duration::from_secs(360) };

/// The jobs whose pods have failed recently.
#[derive(Debug, Default)]
pub(super) struct Retries(Mutex<BTreeMap<ObjectKey, Retry>>);

/// Consecutive failures, and when the next pod may be created. If the job has a limit for each
/// completion index, each index has its own back-off.
#[derive(Clone, Debug, Default)]
struct Retry {
    row: Failures,
    indexes: BTreeMap<i32, Failures>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Failures {
    count: u32,
    next: Monotonic,
}

/// How long a job has to wait.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Delays {
    /// Before it creates any pod.
    pub(super) all: Option<Duration>,
    /// Before it creates a pod for one of these completion indexes.
    pub(super) indexes: BTreeMap<i32, Duration>,
}

impl Retries {
    /// How long to wait, given the number of failures of the completion indexes that will be
    /// retried.
    pub(super) fn delays(
        &self,
        key: &ObjectKey,
        failed: &BTreeMap<i32, u32>,
        now: Monotonic,
    ) -> Delays {
        let mut all = self.0.lock();
        if !failed.is_empty() {
            all.entry(key.clone()).or_default();
        }
        let Some(retry) = all.get_mut(key) else { return Delays::default() };
        retry.indexes.retain(|index, _| failed.contains_key(index));
        for (index, count) in failed {
            let known = retry.indexes.entry(*index).or_default();
            if known.count != *count {
                *known = Failures { count: *count, next: now + RETRY.ceiling(*count) };
            }
        }
        let left = |failures: &Failures| Some(failures.next - now).filter(|left| !left.is_zero());
        let indexes = retry.indexes.iter();
        Delays {
            all: left(&retry.row),
            indexes: indexes.filter_map(|(index, known)| Some((*index, left(known)?))).collect(),
        }
    }

    /// Records the pods that were counted.
    pub(super) fn note(
        &self,
        key: &ObjectKey,
        spec: &JobSpec,
        pod_counts: &PodCounts,
        now: Monotonic,
    ) {
        let has_news = pod_counts.new_success || pod_counts.new_failures > 0;
        if !has_news || spec.backoff_limit_per_index.is_some() {
            return;
        }
        let mut all = self.0.lock();
        let row = &mut all.entry(key.clone()).or_default().row;
        if pod_counts.new_success {
            *row = Failures::default();
        }
        if pod_counts.new_failures > 0 {
            let count = row.count.saturating_add(pod_counts.new_failures);
            *row = Failures { count, next: now + RETRY.ceiling(count) };
        }
    }

    /// Removes a job that has finished or is gone.
    pub(super) fn forget(&self, key: &ObjectKey) {
        self.0.lock().remove(key);
    }
}
