//! Columns of jobs and cron jobs.

use super::text::{at, containers, count, is_true, or_none, selector, since};
use super::workload::{CONTAINERS, IMAGES, SELECTOR};
use super::{AGE, NAME, number, text};
use crate::csi::has_condition;
use quorate_resources::{Column, Object, timestamp};
use serde_json::json;

pub(crate) const JOBS: &[Column] = &[
    NAME,
    Column::new("Status", |job, _| json!(status(job))),
    Column::new("Completions", |job, _| json!(completions(job))),
    Column::new("Duration", |job, now| json!(duration(job, now))),
    AGE,
    CONTAINERS,
    IMAGES,
    SELECTOR,
];

const TEMPLATE: &str = "/spec/jobTemplate/spec/template";

pub(crate) const CRON_JOBS: &[Column] = &[
    NAME,
    Column::new("Schedule", |cron, _| json!(at(cron, "/spec/schedule"))),
    Column::new("Timezone", |cron, _| json!(or_none(at(cron, "/spec/timeZone")))),
    Column::new("Suspend", |cron, _| {
        json!(if is_true(cron, "/spec/suspend") { "True" } else { "False" })
    }),
    Column::new("Active", |cron, _| json!(count(cron, "/status/active"))).integer(),
    Column::new("Last Schedule", |cron, now| match at(cron, "/status/lastScheduleTime") {
        "" => json!("<none>"),
        time => json!(since(time, now)),
    }),
    AGE,
    Column::new("Containers", |cron, _| json!(containers(cron, TEMPLATE, "name"))).wide(),
    Column::new("Images", |cron, _| json!(containers(cron, TEMPLATE, "image"))).wide(),
    Column::new("Selector", |cron, _| json!(selector(cron, "/spec/jobTemplate/spec/selector")))
        .wide(),
];

/// The first condition that is true, of those that end or suspend a job.
fn status(job: &Object) -> &'static str {
    let holds = |kind: &&str| has_condition(job, kind);
    let ended = ["Complete", "Failed"].into_iter().find(holds);
    let stopping = ["Suspended", "FailureTarget", "SuccessCriteriaMet"].into_iter().find(holds);
    let deleted = job.metadata.is_deleting().then_some("Terminating");
    ended.or(deleted).or(stopping).unwrap_or("Running")
}

fn completions(job: &Object) -> String {
    let succeeded = number(job, "/status/succeeded");
    match (job.pointer("/spec/completions"), number(job, "/spec/parallelism")) {
        (Some(wanted), _) => format!("{succeeded}/{wanted}"),
        (None, parallelism) if parallelism > 1 => format!("{succeeded}/1 of {parallelism}"),
        (None, _) => format!("{succeeded}/1"),
    }
}

fn duration(job: &Object, now: i64) -> String {
    let start = timestamp::parse(at(job, "/status/startTime"));
    let end = timestamp::parse(at(job, "/status/completionTime"));
    start.map_or_else(String::new, |start| text::duration(end.unwrap_or(now) - start))
}
