//! The jobs and the status of a cron job.

use crate::job;
use crate::objects::{condition, field};
use crate::workload::template;
use quorate_kinds::Job;
use quorate_kinds::cron::Schedule;
use quorate_resources::{Object, timestamp};
use serde_json::{Value, json};
use std::sync::Arc;

/// The annotation with a job's scheduled time.
const SCHEDULED: &str = "batch.kubernetes.io/cronjob-scheduled-timestamp";
/// The annotation of jobs that were created manually from a cron job.
const INSTANTIATE: &str = "cronjob.kubernetes.io/instantiate";

/// The name of the job for a scheduled time. It is always the same, so that the job is created once.
pub(super) fn job_name(cron: &Object, time: i64) -> String {
    format!("{}-{}", cron.metadata.name, time.div_euclid(60))
}

/// The job for a scheduled time.
pub(super) fn job(cron: &Object, schedule: &Schedule, time: i64) -> Object {
    let template = cron.pointer("/spec/jobTemplate").unwrap_or(&Value::Null);
    let mut job = template::instance::<Job>(cron, job_name(cron, time), template);
    let time_text = schedule.local(time).unwrap_or_else(|| timestamp::from_unix(time));
    job.metadata.annotations.insert(SCHEDULED.to_owned(), time_text);
    job
}

/// The jobs of a cron job by their state.
#[derive(Clone, Debug, Default)]
pub(super) struct Jobs {
    /// Jobs that were created by the schedule and have not finished.
    pub(super) active: Vec<Arc<Object>>,
    /// Completed jobs, the oldest first.
    pub(super) complete: Vec<Arc<Object>>,
    /// Failed jobs, the oldest first.
    pub(super) failed: Vec<Arc<Object>>,
}

impl Jobs {
    pub(super) fn sort(mut all: Vec<Arc<Object>>) -> Self {
        all.sort_by_cached_key(|job| {
            let start = job.pointer("/status/startTime").and_then(Value::as_str).map(str::to_owned);
            (start, job.metadata.creation_timestamp.clone(), job.metadata.name.clone())
        });
        let mut jobs = Self::default();
        for job in all {
            let status = field::status(&job);
            if condition::holding(status, "Complete").is_some() {
                jobs.complete.push(job);
            } else if job::finished_at(status).is_some() {
                jobs.failed.push(job);
            } else if !job.metadata.annotations.contains_key(INSTANTIATE) {
                jobs.active.push(job);
            }
        }
        jobs
    }

    /// The finished jobs beyond the history limits, the oldest first.
    pub(super) fn surplus(&self, complete: usize, failed: usize) -> Vec<Arc<Object>> {
        let over = |all: &[Arc<Object>], limit: usize| -> Vec<Arc<Object>> {
            let kept = |job: &&Arc<Object>| !job.metadata.is_deleting();
            all[..all.len().saturating_sub(limit)].iter().filter(kept).cloned().collect()
        };
        let mut all = over(&self.complete, complete);
        all.extend(over(&self.failed, failed));
        all
    }
}

/// The status: active jobs, the last scheduled time, and the last time a job completed.
pub(super) fn status(before: &Value, jobs: &Jobs, scheduled: Option<i64>) -> Value {
    let mut status = json!({});
    let active: Vec<Value> = jobs.active.iter().map(|job| reference(job)).collect();
    if !active.is_empty() {
        status["active"] = Value::Array(active);
    }
    let last = scheduled.map(|time| json!(timestamp::from_unix(time)));
    if let Some(last) = last.or_else(|| before.get("lastScheduleTime").cloned()) {
        status["lastScheduleTime"] = last;
    }
    let completed = jobs.complete.iter().filter_map(|job| job.pointer("/status/completionTime"));
    let latest = completed.chain(before.get("lastSuccessfulTime"));
    let text = |time: &&Value| timestamp::parse(time.as_str().unwrap_or_default());
    if let Some(latest) = latest.max_by_key(text) {
        status["lastSuccessfulTime"] = latest.clone();
    }
    status
}

fn reference(job: &Object) -> Value {
    json!({
        "apiVersion": job.api_version, "kind": job.kind, "name": job.metadata.name,
        "namespace": job.metadata.namespace, "uid": job.metadata.uid,
        "resourceVersion": job.metadata.resource_version.map(|version| version.to_string()),
    })
}
