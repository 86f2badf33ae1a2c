//! Whether the outcome of a job is decided.

use super::owned_pods::OwnedPods;
use super::plan::ObservedJob;
use super::pod_counts::{PodCounts, is_indexed};
use crate::objects::condition;
use crate::workload::indexes::Indexes;
use quorate_kinds::{JobSpec, SuccessPolicyRule};
use serde_json::Value;

/// The outcome of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct JobOutcome {
    pub(super) success: bool,
    pub(super) reason: String,
    pub(super) message: String,
}

impl JobOutcome {
    fn failure(reason: &str, message: impl Into<String>) -> Self {
        Self { success: false, reason: reason.to_owned(), message: message.into() }
    }

    fn success(reason: &str, message: impl Into<String>) -> Self {
        Self { success: true, reason: reason.to_owned(), message: message.into() }
    }

    /// The type of the condition that the outcome is decided.
    pub(super) fn decided(&self) -> &'static str {
        if self.success { "SuccessCriteriaMet" } else { "FailureTarget" }
    }

    /// The type of the condition that the job has finished.
    pub(super) fn finished(&self) -> &'static str {
        if self.success { "Complete" } else { "Failed" }
    }
}

/// The outcome of the job, if it is decided. Once it is, it never changes.
pub(super) fn outcome(
    seen: &ObservedJob<'_>,
    owned: &OwnedPods,
    pod_counts: &PodCounts,
) -> Option<JobOutcome> {
    decided(seen.status()).or_else(|| failed(seen, owned, pod_counts)).or_else(|| {
        let by_policy = by_success_policy(seen.view.spec, pod_counts);
        by_policy.or_else(|| complete(seen.view.spec, owned, pod_counts))
    })
}

fn decided(status: &Value) -> Option<JobOutcome> {
    let text = |of: &Value, field: &str| of[field].as_str().unwrap_or_default().to_owned();
    let end = |kind: &str, success: bool| {
        let found = condition::holding(status, kind)?;
        Some(JobOutcome { success, reason: text(found, "reason"), message: text(found, "message") })
    };
    end("FailureTarget", false).or_else(|| end("SuccessCriteriaMet", true))
}

fn failed(seen: &ObservedJob<'_>, owned: &OwnedPods, pod_counts: &PodCounts) -> Option<JobOutcome> {
    let spec = seen.view.spec;
    if let Some(why) = &pod_counts.refused {
        return Some(JobOutcome::failure("PodFailurePolicy", why.clone()));
    }
    let limit = spec.backoff_limit.unwrap_or(6);
    // Without a limit for the whole job, the number of its failures does not matter.
    let held = if limit == i32::MAX { 0 } else { seen.held_failures() };
    if pod_counts.failed.saturating_add(held) > limit
        || restarts_exceed(spec, owned.restarts, limit)
    {
        let message = "Job has reached the specified backoff limit";
        return Some(JobOutcome::failure("BackoffLimitExceeded", message));
    }
    if seen.deadline().is_some_and(|left| left <= 0) {
        let message = "Job was active longer than specified deadline";
        return Some(JobOutcome::failure("DeadlineExceeded", message));
    }
    let lost = pod_counts.lost.len();
    if spec.max_failed_indexes.is_some_and(|most| lost > i64::from(most)) {
        let message = "Job has exceeded the specified maximal number of failed indexes";
        return Some(JobOutcome::failure("MaxFailedIndexesExceeded", message));
    }
    let all = spec.completions.unwrap_or(0);
    let over = is_indexed(spec) && lost > 0 && pod_counts.remaining(all) == 0;
    over.then(|| JobOutcome::failure("FailedIndexes", "Job has failed indexes"))
}

/// Restarts of containers in running pods count towards the limit too.
fn restarts_exceed(spec: &JobSpec, restarts: i64, limit: i32) -> bool {
    let policy = spec.template.spec.as_ref().and_then(|spec| spec.restart_policy.as_deref());
    policy == Some("OnFailure") && restarts >= i64::from(limit.max(1))
}

fn by_success_policy(spec: &JobSpec, pod_counts: &PodCounts) -> Option<JobOutcome> {
    let mut rules = spec.success_policy.as_ref()?.rules.iter().enumerate();
    let (at, _) = rules.find(|(_, rule)| is_met(rule, pod_counts))?;
    Some(JobOutcome::success("SuccessPolicy", format!("Matched rules at index {at}")))
}

fn is_met(rule: &SuccessPolicyRule, pod_counts: &PodCounts) -> bool {
    let (found, wanted) = match &rule.succeeded_indexes {
        None => (pod_counts.done.len(), i64::MAX),
        Some(text) => {
            let named = Indexes::parse(text);
            (named.common(&pod_counts.done), named.len())
        }
    };
    found >= rule.succeeded_count.map_or(wanted, i64::from)
}

fn complete(spec: &JobSpec, owned: &OwnedPods, pod_counts: &PodCounts) -> Option<JobOutcome> {
    let reached = match spec.completions {
        Some(wanted) => pod_counts.succeeded >= wanted,
        // A work queue is finished once one pod has succeeded and the others have ended.
        None => pod_counts.succeeded > 0 && owned.active.is_empty() && owned.terminating == 0,
    };
    let message = "Reached expected number of succeeded pods";
    reached.then(|| JobOutcome::success("CompletionsReached", message))
}
