//! The next step of a job: which pods to create and delete, and the status. Pure.

use super::outcome::{JobOutcome, outcome};
use super::owned_pods::{AwaitingReplacement, OwnedPods, View};
use super::pod_counts::{PodCounts, is_indexed};
use super::pods;
use super::policy::{self, FailureAction};
use super::retries::Delays;
use crate::objects::condition::{self, Condition};
use crate::objects::pods::says_ready;
use crate::objects::{edit, field};
use crate::workload::indexes::Indexes;
use crate::workload::pod_view::PodView;
use crate::workload::slow_start::BATCH;
use quorate_kinds::JobSpec;
use quorate_resources::{Object, timestamp};
use quorate_seams::bug;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A job at one moment.
#[derive(Clone, Debug)]
pub(super) struct ObservedJob<'a> {
    pub(super) view: View<'a>,
    /// The current time, in seconds since the Unix epoch.
    pub(super) now: i64,
    /// Failed pods that are not counted yet.
    pub(super) held: AwaitingReplacement,
    /// How long to wait after failures.
    pub(super) delays: Delays,
    /// Whether no pod may be created any more, because the job or its namespace is being deleted.
    pub(super) frozen: bool,
    /// The most pods to create.
    pub(super) most: usize,
}

/// The changes to make.
#[derive(Clone, Debug, Default)]
pub(super) struct Plan {
    pub(super) pod_counts: PodCounts,
    /// Pods to create: their completion index, and how often that index has failed.
    pub(super) create: Vec<Option<(i32, i32)>>,
    /// Active pods to delete without counting them.
    pub(super) drop: Vec<Arc<Object>>,
    /// Active pods to delete and to count as failed.
    pub(super) kill: Vec<Arc<Object>>,
    pub(super) status: Value,
    /// When to check again.
    pub(super) wait: Option<Duration>,
    /// The outcome, once it is decided.
    decided: Option<JobOutcome>,
    /// Whether no pod is running any more, and all are counted.
    over: bool,
}

impl Plan {
    /// The outcome, once the job has finished.
    pub(super) fn end(&self) -> Option<&JobOutcome> {
        self.decided.as_ref().filter(|_| self.over)
    }

    /// Calculates the status after the changes.
    pub(super) fn report(&mut self, seen: &ObservedJob<'_>, owned: &OwnedPods) {
        self.status = status(seen, owned, self);
    }

    /// Whether the plan deletes pods.
    pub(super) fn deletes(&self) -> bool {
        !self.drop.is_empty() || !self.kill.is_empty()
    }

    /// The names of the pods that the plan changes.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> + Clone {
        let pods = self.drop.iter().chain(&self.kill).chain(&self.pod_counts.ends);
        pods.map(|pod| &pod.metadata.name)
    }
}

impl ObservedJob<'_> {
    pub(super) fn status(&self) -> &Value {
        field::status(&self.view.job.object)
    }

    /// The number of uncounted pods that will count as failed.
    pub(super) fn held_failures(&self) -> i32 {
        let job = self.view.job;
        let counts = |pod: &&Arc<Object>| policy::failure_action(job, pod) != FailureAction::Ignore;
        count(self.view.pods(&self.held.pods).iter().filter(counts).count())
    }

    fn start(&self) -> Option<i64> {
        timestamp::parse(self.status().get("startTime")?.as_str()?)
    }

    /// Seconds until the active deadline.
    pub(super) fn deadline(&self) -> Option<i64> {
        let spec = self.view.spec;
        let limit = spec.active_deadline_seconds.filter(|_| !is_suspended(spec))?;
        Some(self.start()?.saturating_add(limit) - self.now)
    }
}

fn is_suspended(spec: &JobSpec) -> bool {
    spec.suspend.unwrap_or(false)
}

/// The next step of a job that has not finished.
pub(super) fn plan(seen: &ObservedJob<'_>, owned: &OwnedPods) -> Plan {
    let view = seen.view;
    let mut pod_counts = PodCounts::new(view, owned, &seen.held);
    let end = outcome(seen, owned, &pod_counts);
    if end.is_some() && !seen.held.pods.is_empty() {
        // No index will be retried, so all pods are counted.
        pod_counts = PodCounts::new(view, owned, &AwaitingReplacement::default());
    }
    let over = !pod_counts.partial && owned.active.is_empty() && owned.ending == 0;
    let mut plan = Plan { pod_counts, over, ..Plan::default() };
    let active = || view.pods(owned.active.iter().take(BATCH));
    match &end {
        Some(end) if end.success => plan.drop = active(),
        Some(_) => plan.kill = active(),
        None if is_suspended(view.spec) => plan.drop = active(),
        None => manage(seen, owned, &mut plan),
    }
    if end.is_none() {
        let left = seen.deadline().and_then(|left| u64::try_from(left).ok());
        let left = left.map(Duration::from_secs);
        plan.wait = [plan.wait, left].into_iter().flatten().min();
    }
    plan.decided = end;
    plan.report(seen, owned);
    plan
}

/// Creates missing pods, or deletes surplus ones.
fn manage(seen: &ObservedJob<'_>, owned: &OwnedPods, plan: &mut Plan) {
    let view = seen.view;
    let (spec, is_indexed) = (view.spec, is_indexed(view.spec));
    let completions = spec.completions.unwrap_or(0);
    let surplus =
        if is_indexed { owned.surplus(completions, &plan.pod_counts) } else { BTreeSet::new() };
    let kept = owned.active.len().saturating_sub(surplus.len());
    let parallelism = spec.parallelism.unwrap_or(1).max(0);
    let wanted = match spec.completions {
        _ if bug("job-starts-more-than-remain") => parallelism,
        Some(completions) => parallelism.min(plan.pod_counts.remaining(completions)),
        None if plan.pod_counts.succeeded > 0 => parallelism.min(count(kept)),
        None => parallelism,
    };
    let wanted = usize::try_from(wanted).unwrap_or(0);
    plan.drop = view.pods(surplus.iter().take(BATCH));
    if kept > wanted {
        let mut kept = view.pods(owned.active.difference(&surplus));
        kept.sort_by_cached_key(|pod| pods::progress(pod));
        let room = BATCH.saturating_sub(plan.drop.len());
        kept.truncate(kept.len().saturating_sub(wanted).min(room));
        plan.drop.extend(kept);
        return;
    }
    let held = if pods::replaces_late(view.job) { owned.ending } else { 0 };
    let missing = wanted.saturating_sub(kept + held).min(seen.most);
    match seen.delays.all {
        _ if seen.frozen => {}
        // The number of needed pods and the back-off depend on pods that are only being counted
        // now, or later.
        _ if plan.pod_counts.new_failures > 0 || plan.pod_counts.partial => {}
        Some(wait) if missing > 0 => plan.wait = Some(wait),
        _ if is_indexed => {
            let mut waiting = Indexes::default();
            waiting.extend(seen.delays.indexes.keys().copied());
            let free = owned.free(completions, &plan.pod_counts, &waiting, missing);
            if free.len() < missing {
                plan.wait = seen.delays.indexes.values().min().copied();
            }
            plan.create = free.into_iter().map(Some).collect();
        }
        _ => plan.create = vec![None; missing],
    }
}

fn count(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

/// The status after this step.
fn status(seen: &ObservedJob<'_>, owned: &OwnedPods, plan: &Plan) -> Value {
    let spec = seen.view.spec;
    let now = timestamp::from_unix(seen.now);
    let pod_counts = &plan.pod_counts;
    let mut status = json!({ "uncountedTerminatedPods": {} });
    let mut put = |field: &str, value: Value| edit::set(&mut status, &[field], value);
    let gone = plan.drop.len() + plan.kill.len();
    let no_longer_ready = plan.drop.iter().chain(&plan.kill).filter(|pod| says_ready(pod)).count();
    put("ready", json!(owned.ready.saturating_sub(no_longer_ready)));
    put("terminating", json!(owned.ending + gone));
    if is_indexed(spec) {
        for (field, set) in
            [("completedIndexes", &pod_counts.done), ("failedIndexes", &pod_counts.lost)]
        {
            if !set.is_empty() {
                put(field, json!(set.to_string()));
            }
        }
    }
    if !is_suspended(spec) || plan.decided.is_some() {
        let start = seen.status().get("startTime").cloned();
        put("startTime", start.unwrap_or_else(|| json!(now)));
    }
    if plan.end().is_some_and(|end| end.success) {
        put("completionTime", json!(now));
    }
    let conditions = conditions(seen, plan, &now);
    if !conditions.is_empty() {
        put("conditions", Value::Array(conditions));
    }
    let counts = [
        ("active", count(owned.active.len().saturating_sub(gone) + plan.create.len())),
        ("succeeded", pod_counts.succeeded),
        ("failed", pod_counts.failed),
    ];
    edit::set_counts(&mut status, counts, None);
    status
}

fn conditions(seen: &ObservedJob<'_>, plan: &Plan, now: &str) -> Vec<Value> {
    let mut conditions = condition::list(seen.status());
    let mut set = |condition: Condition| condition.set(&mut conditions, now);
    if let Some(end) = &plan.decided {
        set(Condition::new(end.decided(), true, &end.reason, &end.message));
        if plan.over {
            set(Condition::new(end.finished(), true, &end.reason, &end.message));
        }
    } else if is_suspended(seen.view.spec) {
        set(Condition::new("Suspended", true, "JobSuspended", "Job suspended"));
    } else if condition::holding(seen.status(), "Suspended").is_some() {
        set(Condition::new("Suspended", false, "JobResumed", "Job resumed"));
    }
    conditions
}
