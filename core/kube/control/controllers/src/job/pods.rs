//! The pods of a job and their states.

use super::policy::{self, FailureAction};
use crate::objects::{edit, pods};
use crate::workload::template;
use quorate_kinds::Job;
use quorate_resources::Object;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::sync::Arc;

/// The finalizer that keeps a pod until it is counted.
pub(super) const TRACKING: &str = "batch.kubernetes.io/job-tracking";
/// Label and annotation with a pod's completion index.
const INDEX: &str = "batch.kubernetes.io/job-completion-index";
/// The annotation with the number of earlier failures of the completion index.
const FAILURES: &str = "batch.kubernetes.io/job-index-failure-count";
/// The environment variable with the completion index.
const VARIABLE: &str = "JOB_COMPLETION_INDEX";

/// The state of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PodState {
    /// It has not ended and is not being deleted.
    Active,
    /// It is being deleted and has not ended.
    Terminating,
    /// It has succeeded.
    Succeeded,
    /// It has failed.
    Failed,
}

/// One pod of a job.
#[derive(Clone, Debug)]
pub(super) struct JobPod {
    pub(super) object: Arc<Object>,
    pub(super) state: PodState,
    /// Its completion index, if the job has any.
    pub(super) index: Option<i32>,
    /// Whether it has the finalizer, and so has not been counted.
    pub(super) tracked: bool,
}

impl JobPod {
    pub(super) fn new(job: &Job, object: Arc<Object>) -> Self {
        let tracked = is_tracked(&object);
        let index = object.metadata.annotations.get(INDEX).and_then(|text| text.parse().ok());
        Self { state: state(job, &object, tracked), index, tracked, object }
    }

    /// The number of failures of its completion index, including this pod's. Failures that the job
    /// ignores do not count.
    pub(super) fn failures(&self, job: &Job) -> i32 {
        if self.index.is_none() {
            return 0;
        }
        let before = self.object.metadata.annotations.get(FAILURES);
        let before: i32 = before.and_then(|text| text.parse().ok()).unwrap_or(0);
        let is_ignored = || policy::failure_action(job, &self.object) == FailureAction::Ignore;
        let counts = self.state == PodState::Failed && !is_ignored();
        before.saturating_add(i32::from(counts))
    }

    /// Whether its completion index will be retried, in a job that limits the failures of each
    /// index.
    pub(super) fn is_retried(&self, job: &Job) -> bool {
        let Some((spec, index)) = job.spec.as_ref().zip(self.index) else { return false };
        let Some(limit) = spec.backoff_limit_per_index else { return false };
        let is_open = self.state == PodState::Failed && index < spec.completions.unwrap_or(0);
        let may_fail_again = || match policy::failure_action(job, &self.object) {
            FailureAction::Count | FailureAction::Ignore => self.failures(job) <= limit,
            FailureAction::FailIndex | FailureAction::FailJob(_) => false,
        };
        is_open && may_fail_again()
    }

    /// Whether it may still be running.
    pub(super) fn may_run(&self) -> bool {
        matches!(self.state, PodState::Active | PodState::Terminating)
            || (self.object.metadata.is_deleting() && !pods::is_terminal(&self.object))
    }

    /// The number of container restarts.
    pub(super) fn restarts(&self) -> i64 {
        let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
        let lists = lists.iter().filter_map(|list| self.object.pointer(list)?.as_array());
        lists.flatten().filter_map(|status| status["restartCount"].as_i64()).sum()
    }
}

/// Whether a pod has the finalizer of jobs.
pub(super) fn is_tracked(pod: &Object) -> bool {
    pod.metadata.finalizers.iter().any(|name| name == TRACKING)
}

/// The order in which pods are deleted: those with the least progress first.
pub(super) fn progress(pod: &Object) -> impl Ord + use<> {
    (
        pods::node(pod).is_some(),
        pods::phase(pod) == "Running",
        pods::says_ready(pod),
        Reverse(pod.metadata.creation_timestamp.clone()),
        pod.metadata.name.clone(),
    )
}

/// A pod that is deleted before it has ended counts as failed: at once or, if the job replaces only failed
/// pods, once it has ended.
fn state(job: &Job, pod: &Object, tracked: bool) -> PodState {
    let waits = replaces_late(job);
    let metadata = &pod.metadata;
    let gone = metadata.deletion_grace_period_seconds.unwrap_or(0) == 0;
    match pods::phase(pod) {
        "Succeeded" => PodState::Succeeded,
        "Failed" => PodState::Failed,
        _ if !metadata.is_deleting() => PodState::Active,
        _ if tracked && (gone || !waits) => PodState::Failed,
        _ => PodState::Terminating,
    }
}

/// Whether a pod is replaced only after it has ended.
pub(super) fn replaces_late(job: &Job) -> bool {
    job.spec.as_ref().and_then(|spec| spec.pod_replacement_policy.as_deref()) == Some("Failed")
}

/// A new pod of the job, with its completion index and the number of earlier failures.
pub(super) fn new(job: &Object, index: Option<(i32, i32)>) -> Object {
    let mut pod = template::pod(job);
    pod.metadata.finalizers.push(TRACKING.to_owned());
    let Some((index, failures)) = index else { return pod };
    let name = format!("{}-{index}", job.metadata.name);
    pod.metadata.generate_name = Some(template::prefix(&format!("{name}-")));
    pod.metadata.labels.insert(INDEX.to_owned(), index.to_string());
    pod.metadata.annotations.insert(INDEX.to_owned(), index.to_string());
    if failures > 0 || job.pointer("/spec/backoffLimitPerIndex").is_some() {
        pod.metadata.annotations.insert(FAILURES.to_owned(), failures.to_string());
    }
    if pod.pointer("/spec/hostname").is_none() {
        edit::set_field(&mut pod, &["spec", "hostname"], json!(name));
    }
    for list in ["containers", "initContainers"] {
        tell_index(&mut pod, list, index);
    }
    pod
}

fn tell_index(pod: &mut Object, list: &str, index: i32) {
    let spec = pod.body.get_mut("spec").and_then(|spec| spec.get_mut(list));
    let containers = spec.and_then(Value::as_array_mut).into_iter().flatten();
    for container in containers.filter_map(Value::as_object_mut) {
        let env = container.entry("env").or_insert_with(|| json!([]));
        let Some(env) = env.as_array_mut() else { continue };
        if env.iter().all(|one| one["name"] != VARIABLE) {
            env.push(json!({ "name": VARIABLE, "value": index.to_string() }));
        }
    }
}

/// The pod without the finalizer.
pub(super) fn released(pod: &Object) -> Object {
    let mut pod = pod.clone();
    pod.metadata.finalizers.retain(|name| name != TRACKING);
    pod
}
