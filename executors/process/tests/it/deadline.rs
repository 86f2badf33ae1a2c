//! A task with a deadline ends then, whichever of the processes above it is dead or stopped.

use crate::support::{Node, parent_of, pod, processes, signal, token};
use quorate_executor::{Executor, Started, TaskConfig};
use quorate_seams::SystemClock;
use quorate_test_support::eventually;
use rustix::process::Signal;
use std::time::Duration;

const DAEMON: &str =
    r#"(setsid sh -c 'while :; do sleep 0.05; done' "$0" &); while :; do sleep 0.05; done"#;
/// Long enough to start a task on a busy machine.
const SHORT_DEADLINE: Duration = Duration::from_secs(4);

fn after(time: Duration) -> Duration {
    (SystemClock::shared().boot_time() + time).0
}

async fn run_until(node: &Node, spec: &TaskConfig) -> (Started, Duration) {
    node.executor.create_task(spec).await.unwrap();
    let deadline = after(SHORT_DEADLINE);
    (node.executor.start_until(&spec.id, deadline).await.unwrap(), deadline)
}

#[tokio::test]
async fn a_task_and_its_daemons_are_killed_at_the_deadline_while_the_shim_is_stopped() {
    let mut node = Node::new();
    let (pod, token) = (pod(), token());
    let spec = node.marked(&pod, "main", DAEMON, &token);
    let (_, deadline) = run_until(&node, &spec).await;
    eventually("its daemon runs", async || processes(&token).len() >= 2).await;
    let shim = node.shim(&pod);
    signal(shim, Signal::STOP);
    eventually("all its processes are gone", async || processes(&token).is_empty()).await;
    assert!(after(Duration::ZERO) >= deadline, "not before the deadline");
    signal(shim, Signal::CONT);
    node.restart_agent();
    assert_eq!(node.exit(&spec.id).await.signal, Some(9));
}

#[tokio::test]
async fn a_task_is_killed_at_the_deadline_while_its_reaper_is_stopped() {
    let node = Node::new();
    let (pod, token) = (pod(), token());
    let spec = node.marked(&pod, "main", DAEMON, &token);
    let (started, _) = run_until(&node, &spec).await;
    signal(parent_of(i32::try_from(started.pid.unwrap()).unwrap()).unwrap(), Signal::STOP);
    eventually("all its processes are gone", async || processes(&token).is_empty()).await;
    assert_eq!(node.exit(&spec.id).await.signal, Some(9));
}
