//! The counts of a job: those in its status, and the finished pods that are added to them now.
//!
//! Each finished pod is counted once: its finalizer is removed in the transaction that stores the
//! count. Pods that do not fit into one transaction are counted by the next calls.

use super::owned_pods::{AwaitingReplacement, OwnedPods, View};
use super::pods::{self, JobPod, PodState};
use super::policy::{self, FailureAction};
use crate::objects::edit;
use crate::workload::indexes::Indexes;
use crate::workload::pod_view::PodView;
use quorate_kinds::{Job, JobSpec};
use quorate_resources::Object;
use quorate_seams::bug;
use std::sync::Arc;

/// The most pods that are counted at once. Every store accepts a transaction with this many.
const MAX_PODS_PER_TXN: usize = 100;
/// The most bytes of these pods as JSON, which leaves room for the job in the same transaction.
const MAX_TXN_BYTES: usize = 768 * 1024;

/// The updated counts.
#[derive(Clone, Debug, Default)]
pub(super) struct PodCounts {
    pub(super) succeeded: i32,
    pub(super) failed: i32,
    /// Completed indexes.
    pub(super) done: Indexes,
    /// Failed indexes.
    pub(super) lost: Indexes,
    /// Why a rule of `podFailurePolicy` fails the job.
    pub(super) refused: Option<String>,
    /// The pods that are counted now.
    pub(super) ends: Vec<Arc<Object>>,
    /// Whether there are ended pods that are not counted yet.
    pub(super) partial: bool,
    /// How many of them have failed, including ignored failures, and whether one has succeeded.
    pub(super) new_failures: u32,
    pub(super) new_success: bool,
}

/// Whether the job's pods have completion indexes.
pub(super) fn is_indexed(spec: &JobSpec) -> bool {
    spec.completion_mode.as_deref() == Some("Indexed")
}

impl PodCounts {
    pub(super) fn new(view: View<'_>, owned: &OwnedPods, held: &AwaitingReplacement) -> Self {
        let (job, spec) = (view.job, view.spec);
        let (mut pod_counts, mut bytes) = (Self::stored(job), 0);
        let ended = owned.ended.iter().filter(|name| !held.pods.contains(*name));
        let ended = ended.flat_map(|name| view.pods([name]));
        for pod in ended.filter(|pod| pods::is_tracked(pod)) {
            let pod = JobPod::new(job, pod);
            bytes += edit::size(&pod.object);
            if !pod_counts.ends.is_empty()
                && (pod_counts.ends.len() >= MAX_PODS_PER_TXN || bytes > MAX_TXN_BYTES)
            {
                pod_counts.partial = true;
                break;
            }
            if pod.state == PodState::Succeeded {
                pod_counts.success(spec, &pod);
            } else {
                pod_counts.failure(job, spec, &pod);
            }
            pod_counts.ends.push(pod.object);
        }
        pod_counts.lost.subtract(&pod_counts.done);
        if is_indexed(spec) {
            pod_counts.succeeded = narrow(pod_counts.done.len());
        }
        pod_counts
    }

    /// The counts in the job's status. Indexes that the job has lost since, because it was made
    /// smaller, are left out.
    pub(super) fn stored(job: &Job) -> Self {
        let Some(status) = &job.status else { return Self::default() };
        let completions = job.spec.as_ref().and_then(|spec| spec.completions);
        let beyond = Indexes::from(completions.unwrap_or(i32::MAX)..i32::MAX);
        let set = |text: &Option<String>| {
            Indexes::parse(text.as_deref().unwrap_or_default()).without(&beyond)
        };
        Self {
            succeeded: status.succeeded.unwrap_or(0),
            failed: status.failed.unwrap_or(0),
            done: set(&status.completed_indexes),
            lost: set(&status.failed_indexes),
            ..Self::default()
        }
    }

    fn success(&mut self, spec: &JobSpec, pod: &JobPod) {
        self.new_success = true;
        self.succeeded += 1;
        let within = |index: &i32| *index < spec.completions.unwrap_or(0);
        self.done.extend(pod.index.filter(within));
    }

    fn failure(&mut self, job: &Job, spec: &JobSpec, pod: &JobPod) {
        let is_beyond = |index: i32| index >= spec.completions.unwrap_or(0);
        if is_indexed(spec) && pod.index.is_none_or(is_beyond) {
            return;
        }
        self.new_failures += 1;
        // An index whose pods have failed too often fails.
        if spec.backoff_limit_per_index.is_some_and(|limit| pod.failures(job) > limit) {
            self.lost.extend(pod.index);
        }
        match policy::failure_action(job, &pod.object) {
            FailureAction::Ignore => return,
            _ if bug("job-forgets-deleted-pods") && pod.object.metadata.is_deleting() => return,
            FailureAction::Count => {}
            FailureAction::FailIndex => self.lost.extend(pod.index),
            FailureAction::FailJob(why) => {
                self.refused.get_or_insert(why);
            }
        }
        self.failed += 1;
    }

    /// How many successes are still needed.
    pub(super) fn remaining(&self, completions: i32) -> i32 {
        let left = i64::from(completions) - i64::from(self.succeeded) - self.lost.len();
        narrow(left.max(0))
    }
}

fn narrow(count: i64) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}
