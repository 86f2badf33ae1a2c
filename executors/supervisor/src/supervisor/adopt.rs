//! Finds the tasks that the previous supervisor has left with an executor, and passes the executor's hints on.

use super::node::{Backend, Node};
use crate::program::TASK;
use futures::StreamExt;
use futures::future::join;
use quorate_executor::{Error, Found, Observed, Stop, TaskId};
use quorate_seams::Backoff;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// First and longest wait before an executor is asked again.
const RETRY: Backoff = Backoff { base: Duration::from_millis(100), limit: Duration::from_secs(5) };

/// Runs for as long as the supervisor.
pub(super) async fn attend(node: Arc<Node>, backend: usize) {
    let backend = &node.backends[backend];
    join(forward_hints(&node, backend), adopt(&node, backend)).await;
}

async fn forward_hints(node: &Node, backend: &Backend) {
    let mut events = backend.executor.events();
    loop {
        while let Some(event) = events.next().await {
            let slot = node.slots.lock().by_uid.get(&event.task.pod).cloned();
            slot.inspect(|slot| slot.hint());
        }
        // The stream has ended with a panic, and hints may have been lost.
        node.clock.sleep(RETRY.limit).await;
        events = backend.executor.events();
        node.slots.lock().by_uid.values().for_each(|slot| slot.hint());
    }
}

async fn adopt(node: &Node, backend: &Backend) {
    let mut wait = RETRY.base;
    loop {
        match list(node, backend).await {
            Ok(Some(tasks)) => {
                backend.found.send_replace(Some(tasks));
                node.changes.send_replace(());
                return watch_strays(node, backend).await;
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "cannot list the executor's tasks, trying again"),
        }
        node.clock.sleep(wait).await;
        wait = RETRY.after(wait);
    }
}

/// Returns when no stray task is left.
async fn watch_strays(node: &Node, backend: &Backend) {
    while !backend.strays.lock().is_empty() {
        node.clock.sleep(RETRY.limit).await;
        if let Ok(found) = backend.executor.adopt().await {
            *backend.strays.lock() = strays(node, &found);
        }
    }
}

/// Describes the running tasks of other supervisors. They are left alone, because such a supervisor may share the executor.
fn strays(node: &Node, found: &[Found]) -> Vec<String> {
    let is_id = |text: &str| text.len() == 16 && u64::from_str_radix(text, 16).is_ok();
    let is_of_other = |Found { task, .. }: &&Found| {
        task.name == TASK && !node.owns(&task.pod) && task.pod.as_str().split('-').all(is_id)
    };
    let describe = |found: &Found| match &found.observed {
        Observed::Running(started) => Some(format!("{} ({})", found.task.pod, started.external_id)),
        _ => None,
    };
    found.iter().filter(is_of_other).filter_map(describe).collect()
}

/// The tasks of known programs; `None` while a task is left whose record is lost. Such a task is killed, because its
/// program may be started again. Tasks of others are left alone.
async fn list(node: &Node, backend: &Backend) -> Result<Option<Vec<TaskId>>, Error> {
    let executor = &backend.executor;
    let found = executor.adopt().await?;
    let is_known = |found: &Found| node.slots.lock().by_uid.contains_key(&found.task.pod);
    let (known, mut orphans): (Vec<_>, Vec<_>) = found.into_iter().partition(is_known);
    *backend.strays.lock() = strays(node, &orphans);
    orphans.retain(|found| node.owns(&found.task.pod));
    let may_run =
        |found: &&Found| matches!(found.observed, Observed::Running(_) | Observed::Unreachable(_));
    let alive: Vec<_> = orphans.iter().filter(may_run).collect();
    for Found { task, .. } in &alive {
        tracing::warn!(%task, "killing a task whose program is not on record");
        executor.stop(task, Stop::Kill).await?;
    }
    if !alive.is_empty() {
        return Ok(None);
    }
    for Found { task, .. } in &orphans {
        executor.remove(task).await?;
    }
    for pod in orphans.iter().map(|found| &found.task.pod).collect::<BTreeSet<_>>() {
        executor.remove_pod(pod).await?;
    }
    Ok(Some(known.into_iter().map(|found| found.task).collect()))
}
