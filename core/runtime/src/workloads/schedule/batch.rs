//! The step for a batch job or a cron job: its runs, and their tries. Pure.

use super::draft::Draft;
use super::timers::Condition;
use crate::workloads::rows::{Allocation, Run};
use quorate_cron::{Schedule, due};
use quorate_seams::Backoff;
use quorate_supervisor::ProgramState;
use std::time::Duration;

/// The wait after a try that has failed.
const BACKOFF: Backoff = Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(300) };
/// The longest wait for a time of a schedule without another look at the wall clock, which may be set.
const MAX_WAIT: Duration = Duration::from_secs(60);
/// If a schedule is done up to a time that lies further ahead, a leader's clock was wrong.
const MAX_AHEAD_SECONDS: i64 = 60;

pub(super) fn step(draft: &mut Draft<'_, '_>) {
    let version = draft.progress.target;
    let schedule = draft.record.workload().schedule().and_then(Result::ok);
    let mut run =
        draft.progress.run.take().filter(|run| schedule.is_some() || run.version == version);
    if let Some(run) = &mut run {
        resume(draft, run);
        collect(draft, run);
    }
    let is_due = match &schedule {
        Some(schedule) => {
            run.as_ref().is_none_or(|run| run.has_succeeded.is_some()) && is_time(draft, schedule)
        }
        None => run.is_none(),
    };
    if is_due {
        run = Some(Run { version, ..Run::default() });
    }
    let present = run.as_ref().and_then(|run| run.allocation.or(run.lost));
    for (_, other) in
        draft.allocations.iter_mut().filter(|(id, it)| Some(**id) != present && !it.has_ended())
    {
        other.marks.is_stopping = true;
    }
    if let Some(run) =
        run.as_mut().filter(|run| run.has_succeeded.is_none() && run.allocation.is_none())
    {
        let has_waited =
            draft.timers.has_lasted(Condition::Failed(run.failures), BACKOFF.ceiling(run.failures));
        let may_run = |it: &Allocation| {
            !it.has_ended() && (it.marks.lost.is_none() || it.exclusive.is_some())
        };
        if has_waited && !draft.allocations.values().any(may_run) {
            run.allocation = draft.create(0);
            run.lost.take_if(|_| run.allocation.is_some());
        }
    }
    draft.progress.run = run;
}

/// Takes back the failure of a try whose instance has returned before another try has begun.
fn resume(draft: &Draft<'_, '_>, run: &mut Run) {
    let is_back = |it: &Allocation| it.marks.lost.is_none() || it.has_ended();
    if run.lost.and_then(|id| draft.allocations.get(&id)).is_some_and(is_back) {
        let failures = run.failures.saturating_sub(1);
        *run = Run { version: run.version, allocation: run.lost, failures, ..Run::default() };
    }
}

/// Records the outcome of the present try, if it has one.
fn collect(draft: &Draft<'_, '_>, run: &mut Run) {
    let Some(id) = run.allocation else { return };
    let allocation = draft.allocations.get(&id);
    let status = allocation.and_then(Allocation::status);
    let error = match (allocation, status.map(|status| status.state)) {
        (_, Some(ProgramState::Succeeded)) => {
            run.has_succeeded = Some(true);
            run.error = None;
            None
        }
        (_, Some(ProgramState::Failed)) => {
            Some(status.and_then(|status| status.message.clone()).unwrap_or_default())
        }
        // Its instance has refused it, so it has not run.
        (Some(it), _) if it.has_ended() && !it.is_restored(draft.world.cluster) => None,
        (Some(it), _) if it.is_active() => return,
        (Some(it), _) if it.marks.lost.is_some() && !it.marks.is_stopping => {
            run.lost = Some(id);
            Some(format!("it was lost with its instance, {}", it.instance))
        }
        _ => Some("it was lost with its instance".to_owned()),
    };
    run.allocation = None;
    if let Some(error) = error {
        run.failures += 1;
        run.error = Some(format!("try {} has failed: {error}", run.failures));
        if run.failures >= draft.record.workload().tries {
            run.has_succeeded = Some(false);
        }
    }
}

/// Whether a time of the schedule has come. It then counts as done.
fn is_time(draft: &mut Draft<'_, '_>, schedule: &Schedule) -> bool {
    let wall = draft.world.wall;
    let now = wall.as_secs();
    let since =
        draft.progress.scheduled.filter(|since| *since <= now + MAX_AHEAD_SECONDS).unwrap_or(now);
    let times = due(schedule, since, now);
    draft.progress.scheduled = times.latest.or(Some(since));
    if let Some(next) = times.next {
        let next = Duration::from_secs(u64::try_from(next).unwrap_or_default());
        draft.timers.wake_after(next.saturating_sub(wall.0).min(MAX_WAIT));
    }
    times.latest.is_some()
}
