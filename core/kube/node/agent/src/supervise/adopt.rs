//! Adopts what the previous agent has left: the executors' tasks, and the records of their pods.

use super::Message;
use crate::context::NodeContext;
use quorate_executor::{Found, SharedExecutor};
use quorate_seams::{Backoff, bug};
use quorate_types::Uid;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The condition of a node that has had to wait for an executor. Until the executor responds, the
/// state of its pods is unknown.
const EXECUTORS_CONDITION: &str = "ExecutorsAnswer";
/// First and longest wait before an executor or the store is asked again.
const RETRY: Backoff = Backoff { base: Duration::from_millis(100), limit: Duration::from_secs(5) };
/// Once the wait has reached this length, an event on the executor's pods says that it does not
/// respond.
const EVENT_THRESHOLD: Duration = Duration::from_secs(1);

/// Lists an executor's tasks, and retries until that succeeds.
pub(crate) async fn find_tasks(
    node: Arc<NodeContext>,
    executor: SharedExecutor,
    to: mpsc::Sender<Message>,
) {
    let (mut wait, kind, mut has_warned) = (RETRY.base, executor.kind(), false);
    let found = loop {
        match executor.adopt().await {
            Ok(found) => break found,
            Err(error) => {
                tracing::warn!(%error, "cannot list the executor's tasks, trying again");
                let reason =
                    format!("pods of runtime class {kind} wait for their executor: {error}");
                node.set_condition(EXECUTORS_CONDITION, Some(reason));
                if wait >= EVENT_THRESHOLD && !std::mem::replace(&mut has_warned, true) {
                    let reason = error.to_string();
                    // An error means that the agent has stopped.
                    let _ = to.send(Message::Silent { kind, reason }).await;
                }
            }
        }
        node.seams.clock.sleep(wait).await;
        wait = RETRY.after(wait);
    };
    if wait > RETRY.base {
        // If another executor does not respond either, it sets the condition again.
        node.set_condition(EXECUTORS_CONDITION, None);
    }
    let tasks = found.into_iter().map(|Found { task, .. }| task).collect();
    // An error means that the agent has stopped.
    let _ = to.send(Message::Adopted { kind, tasks }).await;
    if bug("agent-takes-an-unsynced-cache-for-empty") && node.cache.get().is_none() {
        let _ = to.send(Message::Existing { kind, existing: BTreeSet::new() }).await;
    }
}

/// Lists the pods of this node in the store, and retries until that succeeds.
pub(crate) async fn find_pods(
    node: Arc<NodeContext>,
    kind: &'static str,
    to: mpsc::Sender<Message>,
) {
    if bug("agent-keeps-orphans") {
        return;
    }
    let mut wait = RETRY.base;
    let existing: BTreeSet<Uid> = loop {
        match node.objects.pods(&node.options.node_name).await {
            Ok(pods) => break pods.into_iter().filter_map(|pod| pod.metadata.uid).collect(),
            Err(error) => tracing::info!(%error, "cannot list pods, trying again"),
        }
        node.seams.clock.sleep(wait).await;
        wait = RETRY.after(wait);
    };
    // An error means that the agent has stopped.
    let _ = to.send(Message::Existing { kind, existing }).await;
}
