//! Tasks that are killed at a deadline.

use crate::failure::holds;
use crate::testing::pod;
use crate::{Bench, Case, Failure, Need, Verdict};
use quorate_executor::{Error, TaskConfig};
use std::time::Duration;

pub(super) const CASES: &[Case] = &[
    case!("deadlines.a_task_is_killed_at_its_deadline", killed, [Deadlines]),
    case!("deadlines.a_deadline_is_postponed_but_never_brought_forward", postponed, [Deadlines]),
    case!("deadlines.a_task_does_not_start_after_its_deadline", too_late, [Deadlines]),
    case!("deadlines.none_is_promised_for_a_task_without_one", unsupported),
];

/// Long enough to start a task on a busy machine.
const SHORT_DEADLINE: Duration = Duration::from_secs(4);
const IGNORE_SIGTERM: [&str; 2] = ["ignore=15", "hang"];

fn after(b: &Bench<'_>, time: Duration) -> Duration {
    (b.subject().clock.boot_time() + time).0
}

/// Runs a task with a near deadline, and returns that.
async fn run(b: &Bench<'_>, spec: &TaskConfig) -> Result<Duration, Failure> {
    b.create(spec).await?;
    let deadline = after(b, SHORT_DEADLINE);
    let started = b.executor().start_until(&spec.id, deadline).await;
    started.map_err(Failure::call("starting with a deadline"))?;
    Ok(deadline)
}

async fn killed(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &IGNORE_SIGTERM);
    let deadline = run(b, &spec).await?;
    if b.executor().capabilities().survives_agent {
        b.restart().await?;
    }
    b.exit(&spec.id).await?;
    let now = after(b, Duration::ZERO);
    holds("it has run until its deadline", now >= deadline, (now, deadline))
}

async fn postponed(b: &Bench<'_>) -> Verdict {
    let kept = b.new_task("main", &IGNORE_SIGTERM);
    run(b, &kept).await?;
    for time in [Duration::from_secs(3600), Duration::ZERO] {
        let extended = b.executor().extend_deadline(&kept.id.pod, after(b, time)).await;
        extended.map_err(Failure::call("extending the deadline"))?;
    }
    let other = b.task_of(&pod(), "main", &IGNORE_SIGTERM);
    run(b, &other).await?;
    b.exit(&other.id).await?;
    b.still_runs("it outlives its first deadline", &kept.id).await
}

async fn too_late(b: &Bench<'_>) -> Verdict {
    let spec = b.created(&IGNORE_SIGTERM).await?;
    let started = b.executor().start_until(&spec.id, after(b, Duration::ZERO)).await;
    holds("the start fails", matches!(started, Err(Error::Start { .. })), started)
}

async fn unsupported(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["hang"]);
    b.run_task(&spec).await?;
    let extended = b.executor().extend_deadline(&spec.id.pod, after(b, SHORT_DEADLINE)).await;
    holds("extending is refused", matches!(extended, Err(Error::Unsupported { .. })), extended)
}
