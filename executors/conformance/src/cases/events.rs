//! Hints arrive, refer to existing tasks, and are true.

use crate::failure::holds;
use crate::{Bench, Case, Failure, Need, Verdict};
use futures::stream::{BoxStream, StreamExt};
use quorate_executor::{Event, Observed, Stop, TaskConfig, TaskId};
use std::future::ready;

pub(super) const CASES: &[Case] = &[
    case!("events.an_end_is_hinted", end),
    case!("events.every_end_is_hinted", every_end),
    case!("events.a_start_is_hinted_no_later_than_the_end", start),
    case!("events.hints_are_about_tasks_that_exist", known),
    case!("events.hints_are_few", few),
    case!("events.everyone_who_listens_is_told", everyone),
    case!("events.a_new_agent_is_told", new_agent, [SurvivesAgent]),
];

/// Maximum number of hints for one run of a task: created, started and exited, each twice, and some
/// more.
const MAX_HINTS: usize = 12;

/// Reads hints until the task has exited when one arrives.
async fn end_hint(
    b: &Bench<'_>,
    events: &mut BoxStream<'static, Event>,
    task: &TaskId,
) -> Result<Vec<Event>, Failure> {
    let mut seen = Vec::new();
    b.answer(&format!("a hint comes at the end of {task}"), async {
        while let Some(event) = events.next().await {
            let about_it = event.task == *task;
            seen.push(event);
            if about_it && matches!(b.observe(task).await, Observed::Exited(_)) {
                return Ok(seen);
            }
        }
        Err(Failure::differs("the stream of events", "no end", "its end"))
    })
    .await?
}

/// Subscribes to the hints, and then starts a task that exits at once.
async fn watched_run(b: &Bench<'_>) -> Result<(BoxStream<'static, Event>, TaskConfig), Failure> {
    let events = b.executor().events();
    let spec = b.new_task("main", &["exit=0"]);
    b.run_task(&spec).await?;
    Ok((events, spec))
}

async fn end(b: &Bench<'_>) -> Verdict {
    let (mut events, spec) = watched_run(b).await?;
    end_hint(b, &mut events, &spec.id).await.map(drop)
}

async fn every_end(b: &Bench<'_>) -> Verdict {
    for at in 0..3 {
        let mut events = b.executor().events();
        let spec = b.new_task(&format!("main-{at}"), &["out=up", "hang"]);
        b.run_up(&spec).await?;
        b.stop(&spec.id, Stop::Kill).await?;
        end_hint(b, &mut events, &spec.id).await?;
    }
    Ok(())
}

async fn start(b: &Bench<'_>) -> Verdict {
    let (events, spec) = watched_run(b).await?;
    // Hints about other tasks that have just been removed may come first.
    let hinted = b.answer("a hint comes", events.any(|event| ready(event.task == spec.id))).await?;
    hinted
        .then_some(())
        .ok_or_else(|| Failure::differs("the stream of events", "no end", "its end"))
}

async fn known(b: &Bench<'_>) -> Verdict {
    let (mut events, spec) = watched_run(b).await?;
    let mut foreign = end_hint(b, &mut events, &spec.id).await?;
    foreign.retain(|event| event.task.pod == spec.id.pod && event.task != spec.id);
    holds("no hint is about a task that never was", foreign.is_empty(), &foreign)
}

async fn few(b: &Bench<'_>) -> Verdict {
    let (mut events, spec) = watched_run(b).await?;
    let mut seen = end_hint(b, &mut events, &spec.id).await?;
    // The exit of a second task comes after all hints about the first one.
    let marker = b.new_task("marker", &["exit=0"]);
    b.run_task(&marker).await?;
    seen.extend(end_hint(b, &mut events, &marker.id).await?);
    let about = seen.iter().filter(|event| event.task == spec.id).count();
    holds("hints about one run are few", about <= MAX_HINTS, about)
}

async fn everyone(b: &Bench<'_>) -> Verdict {
    let executor = b.executor();
    let mut listeners = [executor.events(), executor.events()];
    let spec = b.new_task("main", &["exit=0"]);
    b.run_task(&spec).await?;
    for events in &mut listeners {
        end_hint(b, events, &spec.id).await?;
    }
    Ok(())
}

async fn new_agent(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["out=up", "hang"]).await?;
    b.restart().await?;
    let mut events = b.executor().events();
    b.executor().adopt().await.map_err(Failure::call("adopting"))?;
    b.stop(&spec.id, Stop::Kill).await?;
    end_hint(b, &mut events, &spec.id).await.map(drop)
}
