//! Stops all tasks on a node, including those of earlier agents.

use crate::Error;
use crate::context::NodeContext;
use futures::future::join_all;
use quorate_executor::{Found, Observed, SharedExecutor, Stop, TaskId};
use quorate_seams::{Clock, timeout};
use quorate_supervisor::journal::Journal;
use quorate_types::Uid;
use std::collections::BTreeSet;
use std::time::Duration;

/// Time between two observations of stopping tasks.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a task may outlive its grace period before the stop counts as failed.
const SLACK: Duration = Duration::from_secs(10);

/// How to stop the tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopTasks {
    /// SIGTERM, and SIGKILL after the grace period. The executor keeps the exit records, which the
    /// next agent reports.
    Within(Duration),
    /// SIGKILL immediately. The executor also forgets the tasks.
    Kill,
}

/// Stops all tasks of all executors. Returns their number.
pub(crate) async fn stop(
    node: &NodeContext,
    journal: &Journal,
    how: StopTasks,
) -> Result<usize, Error> {
    let grace = if let StopTasks::Within(grace) = how { grace } else { Duration::ZERO };
    let limit = grace.saturating_add(3 * SLACK);
    let stops = node.options.executors.iter().map(|executor| async move {
        let stopped =
            timeout(&*node.seams.clock, limit, stop_executor(node, journal, executor, how)).await;
        stopped.unwrap_or_else(|| {
            let reason = format!("its tasks have not stopped within {limit:?}");
            Err(quorate_executor::Error::Unreachable { executor: executor.kind(), reason }.into())
        })
    });
    join_all(stops).await.into_iter().sum()
}

async fn stop_executor(
    node: &NodeContext,
    journal: &Journal,
    executor: &SharedExecutor,
    how: StopTasks,
) -> Result<usize, Error> {
    let mut stopped = 0;
    loop {
        let found = executor.adopt().await?;
        stopped += stop_found(journal, &*node.seams.clock, executor, how, &found).await?;
        // An aborted start may have created another task meanwhile. The next round finds it.
        if found.is_empty() || how != StopTasks::Kill {
            return Ok(stopped);
        }
    }
}

/// Stops these tasks and waits for their end. Returns how many had not ended yet.
pub(crate) async fn stop_found(
    journal: &Journal,
    clock: &dyn Clock,
    executor: &SharedExecutor,
    how: StopTasks,
    found: &[Found],
) -> Result<usize, Error> {
    let (request, grace) = match how {
        StopTasks::Within(grace) => (Stop::Graceful { grace }, grace),
        StopTasks::Kill => (Stop::Kill, Duration::ZERO),
    };
    let ended = |observed: &Observed| {
        matches!(observed, Observed::Exited(_) | Observed::Absent | Observed::Created)
    };
    let alive: Vec<&Found> = found.iter().filter(|found| !ended(&found.observed)).collect();
    // All at once, so that a call that hangs keeps no other task from its signal.
    let stops = alive.iter().map(|it| timeout(clock, 2 * SLACK, executor.stop(&it.task, request)));
    let answers = join_all(stops).await;
    for (Found { task, observed }, answer) in alive.iter().zip(&answers) {
        if how != StopTasks::Kill
            && matches!((observed, answer), (Observed::Running(_), None | Some(Ok(()))))
        {
            note_interruption(journal, task).await;
        }
    }
    answers.into_iter().flatten().collect::<Result<(), _>>()?;
    let deadline = clock.now() + grace + SLACK;
    for Found { task, .. } in &alive {
        while !ended(&executor.observe(task).await) {
            if clock.now() >= deadline {
                let (executor, reason) =
                    (executor.kind(), format!("task {task} has not ended in time"));
                return Err(quorate_executor::Error::Unreachable { executor, reason }.into());
            }
            clock.sleep(POLL_INTERVAL).await;
        }
    }
    if how == StopTasks::Kill {
        for Found { task, .. } in found {
            executor.remove(task).await?;
        }
        let pods: BTreeSet<&Uid> = found.iter().map(|found| &found.task.pod).collect();
        for pod in pods {
            executor.remove_pod(pod).await?;
        }
    }
    Ok(alive.len())
}

/// Records for the next agent that a run had to stop before it had finished.
async fn note_interruption(journal: &Journal, task: &TaskId) {
    let noted = match journal.read(&task.pod).await {
        Ok(Some(mut entry)) if entry.record.task(&task.name).as_ref() == Some(task) => {
            entry.notes.interrupt(&task.name);
            journal.write(&entry).await
        }
        read => read.map(drop),
    };
    if let Err(error) = noted {
        tracing::warn!(%task, %error, "cannot record that a container had to stop");
    }
}
