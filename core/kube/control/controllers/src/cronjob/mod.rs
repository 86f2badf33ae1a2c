//! The CronJob controller: creates jobs on a schedule.
//!
//! Guarantees: there is at most one job for each scheduled time, because its name is derived from
//! the time, and it is created in the transaction that stores the time. If several times were
//! missed, only the latest is made up for, and only within `startingDeadlineSeconds`. Jobs never
//! overlap if `concurrencyPolicy` forbids it. Finished jobs beyond the history limits are deleted.
//! This is the only controller that uses the wall clock, because schedules do.

mod desired;
mod events;

use crate::objects::separate_commits::commit_separately;
use crate::objects::{edit, field, namespaces};
use desired::Jobs;
use events::Event;
use quorate_cron::due;
use quorate_kinds::cron::{Schedule, ScheduleError};
use quorate_kinds::{CronJob, CronJobSpec, Job};
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, EventType, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Change, Kind, Object, Typed, timestamp};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// The longest wait, in seconds. Waits stand still while the machine is suspended, and do not follow
/// a clock that is set.
const MAX_REQUEUE_SECS: i64 = 60;

/// The controller.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CronJobs;

/// What to do now, and the event to record.
#[derive(Debug, Default)]
struct Plan {
    /// The scheduled time for which a job is created, and which is stored as the last one.
    start: Option<i64>,
    /// Running jobs to delete first.
    replaced: Vec<Arc<Object>>,
    event: Option<Event>,
    /// Seconds until the schedule has to be checked again.
    wait: Option<i64>,
}

#[async_impl]
impl Reconciler for CronJobs {
    fn name(&self) -> &'static str {
        "cronjob"
    }

    fn watches(&self) -> Vec<Watch> {
        let kind = GroupKind::new("batch", "CronJob");
        vec![Watch::own(kind.clone()), Watch::owned(Job::group_kind(), kind)]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let Some(cron) = snapshot.get::<CronJob>(key) else { return Ok(Next::Done) };
        let spec = &cron.spec;
        if namespaces::is_deleting(snapshot, &cron.object) {
            return Ok(Next::Done);
        }
        let jobs = Jobs::sort(owned(snapshot, &cron.object));
        let (schedule, plan) = match Schedule::parse(&spec.schedule, spec.time_zone.as_deref()) {
            Ok(schedule) => {
                let plan = plan(&cron, &schedule, &jobs, cx.now().as_secs());
                (Some(schedule), plan)
            }
            Err(error) => {
                let reason = match error {
                    ScheduleError::Zone(_) => "UnknownTimeZone",
                    _ => "UnparseableSchedule",
                };
                let event = (EventType::Warning, reason, error.to_string());
                (None, Plan { event: Some(event), ..Plan::default() })
            }
        };
        let mut going = surplus(spec, &jobs);
        going.extend(plan.replaced.iter().filter(|job| !job.metadata.is_deleting()).cloned());
        let changes = changes(snapshot, &cron, schedule.as_ref(), &jobs, &plan, &going);
        if let Err(error) = cx.commit(changes).await {
            if plan.start.is_some() && !error.is_stale() && !error.is_unavailable() {
                let message = format!("Error creating job: {error}");
                cx.event(&cron.object, EventType::Warning, "FailedCreate", message).await;
                // The other changes do not need the new job, and old jobs may be what fills a quota.
                let (old, idle) = (surplus(spec, &jobs), Plan::default());
                let others = self::changes(snapshot, &cron, None, &jobs, &idle, &old);
                commit_separately(cx, others).await?;
            }
            return Err(error);
        }
        let before = field::status(&cron.object);
        let replace = spec.concurrency_policy.as_deref() == Some("Replace");
        let events = events::of_jobs(before, &jobs, &going, replace).into_iter().chain(plan.event);
        for (kind, reason, message) in events {
            // A missed time is reported once, however often the schedule is checked.
            let is_known = kind == EventType::Warning
                && cx.warning(&cron.object, reason, message.as_str()).is_none();
            if !is_known {
                cx.event(&cron.object, kind, reason, message).await;
            }
        }
        let wait = plan.wait.and_then(|seconds| u64::try_from(seconds).ok());
        Ok(wait.map_or(Next::Done, |seconds| Next::After(Duration::from_secs(seconds))))
    }
}

/// The jobs of the cron job, including those that were created manually from it.
fn owned(snapshot: &Snapshot, cron: &Object) -> Vec<Arc<Object>> {
    let Some(uid) = &cron.metadata.uid else { return Vec::new() };
    let ours = |job: &Arc<Object>| {
        job.group_kind() == Job::group_kind()
            && job.metadata.controller().is_some_and(|owner| owner.uid == *uid)
    };
    crate::workload::owned::dependents(snapshot, cron).filter(ours).collect()
}

fn plan(cron: &Typed<CronJob>, schedule: &Schedule, jobs: &Jobs, now: i64) -> Plan {
    let spec = &cron.spec;
    if spec.suspend.unwrap_or(false) {
        return Plan::default();
    }
    let due = due(schedule, since(cron, schedule, now), now);
    let left = due.next.map(|next| (next - now).max(1));
    let mut plan = Plan { wait: left.map(|left| left.min(MAX_REQUEUE_SECS)), ..Plan::default() };
    let Some(time) = due.latest else {
        plan.event = missed(cron, schedule, now);
        return plan;
    };
    if due.many {
        let message = "too many missed start times. Set or decrease \
                       .spec.startingDeadlineSeconds or check clock skew";
        plan.event = Some((EventType::Warning, "TooManyMissedTimes", message.to_owned()));
    }
    match spec.concurrency_policy.as_deref() {
        // The time remains due: the job is created when the running one has finished, unless the
        // deadline has passed by then.
        Some("Forbid") if !jobs.active.is_empty() => {
            let message = format!(
                "Not starting job because prior execution is running and concurrency policy is Forbid, due at {}",
                timestamp::from_unix(time)
            );
            plan.event = Some((EventType::Normal, "JobAlreadyActive", message));
            // The end of the running job triggers the next call.
            plan.wait = left;
        }
        Some("Replace") => {
            plan.start = Some(time);
            plan.replaced = jobs.active.clone();
        }
        _ => plan.start = Some(time),
    }
    if plan.start.is_some() && plan.event.is_none() {
        let message = format!("Created job {}", desired::job_name(&cron.object, time));
        plan.event = Some((EventType::Normal, "SuccessfulCreate", message));
    }
    plan
}

/// The event for a latest time whose starting deadline has passed.
fn missed(cron: &Typed<CronJob>, schedule: &Schedule, now: i64) -> Option<Event> {
    cron.spec.starting_deadline_seconds?;
    let time = due(schedule, last(cron, now), now).latest?;
    let time = timestamp::from_unix(time);
    let message = format!("Missed scheduled time to start a job: {time}");
    Some((EventType::Warning, "MissSchedule", message))
}

/// The last scheduled time, or the creation of the cron job.
fn last(cron: &Typed<CronJob>, now: i64) -> i64 {
    let last = cron.object.pointer("/status/lastScheduleTime").and_then(Value::as_str);
    let created = cron.object.metadata.creation_timestamp.as_deref();
    last.or(created).and_then(timestamp::parse).unwrap_or(now)
}

/// The time after which scheduled times count: the last one, or the latest one whose starting
/// deadline has passed.
fn since(cron: &Typed<CronJob>, schedule: &Schedule, now: i64) -> i64 {
    let last = last(cron, now);
    let Some(limit) = cron.spec.starting_deadline_seconds else { return last };
    due(schedule, last, now.saturating_sub(limit).saturating_sub(1)).latest.unwrap_or(last)
}

/// The finished jobs beyond the history limits.
fn surplus(spec: &CronJobSpec, jobs: &Jobs) -> Vec<Arc<Object>> {
    let limit = |number: Option<i32>, default: usize| {
        number.and_then(|number| usize::try_from(number).ok()).unwrap_or(default)
    };
    jobs.surplus(
        limit(spec.successful_jobs_history_limit, 3),
        limit(spec.failed_jobs_history_limit, 1),
    )
}

fn changes(
    snapshot: &Snapshot,
    cron: &Typed<CronJob>,
    schedule: Option<&Schedule>,
    jobs: &Jobs,
    plan: &Plan,
    going: &[Arc<Object>],
) -> Vec<Change> {
    let mut changes: Vec<Change> = going.iter().map(edit::deletion).collect();
    if let (Some(time), Some(schedule)) = (plan.start, schedule) {
        let job = desired::job(&cron.object, schedule, time);
        // A job of this name may exist already, if an earlier leader could not store the time.
        if snapshot.object(&Job::group_kind(), &job.key()).is_none() {
            changes.push(Change::Create(job));
        }
    }
    let before = field::status(&cron.object);
    changes.extend(edit::status(&cron.object, desired::status(before, jobs, plan.start)));
    changes
}

#[cfg(test)]
mod tests;
