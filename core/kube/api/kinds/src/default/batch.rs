//! Defaults of jobs and cron jobs.

use super::unreported;
use super::workload::template;
use crate::json::{Fields, child_mut, child_or_new, fill, fill_empty, items_mut};
use quorate_resources::Object;
use serde_json::Value;

/// The label by which a job selects its pods: the job's uid.
const CONTROLLER_UID: &str = "batch.kubernetes.io/controller-uid";
/// The label with the job's name.
const JOB_NAME: &str = "batch.kubernetes.io/job-name";

pub(crate) fn job(object: &mut Object) {
    unreported(object);
    let (name, uid) = (object.metadata.name.clone(), object.metadata.uid.clone());
    let is_new = object.metadata.resource_version.is_none();
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    let is_work_queue = spec.contains_key("parallelism");
    if !spec.contains_key("completions") && !is_work_queue {
        fill(spec, "completions", 1);
    }
    fill(spec, "parallelism", 1);
    let per_index = spec.contains_key("backoffLimitPerIndex");
    fill(spec, "backoffLimit", if per_index { i32::MAX } else { 6 });
    fill(spec, "completionMode", "NonIndexed");
    fill(spec, "suspend", false);
    fill(spec, "manualSelector", false);
    let by_policy = spec.contains_key("podFailurePolicy");
    fill(spec, "podReplacementPolicy", if by_policy { "Failed" } else { "TerminatingOrFailed" });
    failure_policy(spec);
    template(spec);
    let is_manual = spec.get("manualSelector") == Some(&Value::Bool(true));
    if let Some(uid) = uid.filter(|_| is_new && !is_manual) {
        if forget(spec, uid.as_str()) {
            object.metadata.labels.retain(|name, _| !JOB_LABELS.contains(&name.as_str()));
        }
        select(spec, uid.as_str(), &name);
    }
    // As in Kubernetes, these include the labels that the job gives its pods.
    // A name that cannot be a label is an error of the template alone.
    if object.metadata.labels.is_empty()
        && quorate_types::name::check_label_value(&name).is_ok()
        && let Some(labels) = object.pointer("/spec/template/metadata/labels")
    {
        object.metadata.labels = serde_json::from_value(labels.clone()).unwrap_or_default();
    }
}

/// The labels that a job gives its pods, with their current and former names: uid and name in turn.
pub(crate) const JOB_LABELS: &[&str] = &[CONTROLLER_UID, JOB_NAME, "controller-uid", "job-name"];

/// Removes what [`select`] has added for another job. A new job created from that job's output
/// would otherwise select its pods. Returns whether there was anything to remove.
fn forget(spec: &mut Fields, uid: &str) -> bool {
    let labels = spec.get("selector").and_then(|selector| selector.get("matchLabels"));
    let of = |name| labels.and_then(|labels| labels.get(name)).and_then(Value::as_str);
    if of(CONTROLLER_UID).or_else(|| of("controller-uid")).is_none_or(|former| former == uid) {
        return false;
    }
    spec.remove("selector");
    let metadata = child_mut(spec, "template").and_then(|it| child_mut(it, "metadata"));
    if let Some(labels) = metadata.and_then(|metadata| child_mut(metadata, "labels")) {
        labels.retain(|name, _| !JOB_LABELS.contains(&name.as_str()));
    }
    true
}

/// By default a job selects pods by its own uid, which no other object has.
fn select(spec: &mut Fields, uid: &str, name: &str) {
    let metadata = child_or_new(spec, "template").and_then(|it| child_or_new(it, "metadata"));
    if let Some(labels) = metadata.and_then(|metadata| child_or_new(metadata, "labels")) {
        for (key, value) in JOB_LABELS.iter().zip([uid, name, uid, name]) {
            fill(labels, key, value);
        }
    }
    let selector = child_or_new(spec, "selector");
    if let Some(labels) = selector.and_then(|selector| child_or_new(selector, "matchLabels")) {
        fill(labels, CONTROLLER_UID, uid);
    }
}

pub(crate) fn cron_job(object: &mut Object) {
    unreported(object);
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill_empty(spec, "concurrencyPolicy", "Allow");
    fill(spec, "suspend", false);
    fill(spec, "successfulJobsHistoryLimit", 3);
    fill(spec, "failedJobsHistoryLimit", 1);
    let job = child_or_new(spec, "jobTemplate").and_then(|job| child_or_new(job, "spec"));
    if let Some(job) = job {
        failure_policy(job);
        template(job);
    }
}

/// Pod conditions in failure policies have the status `True` by default.
fn failure_policy(spec: &mut Fields) {
    let Some(policy) = child_mut(spec, "podFailurePolicy") else { return };
    for rule in items_mut(policy, "rules") {
        items_mut(rule, "onPodConditions").for_each(|it| fill_empty(it, "status", "True"));
    }
}
