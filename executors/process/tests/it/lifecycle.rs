//! The life of a task from creation to removal, with each call made twice.

use crate::support::{Node, pod, processes, said, shims_below, token};
use quorate_executor::{Error, Executor, ExitCause, Health, Observed, Stop, signal_number};
use quorate_test_support::{Need, eventually, require};
use std::time::Duration;

const LONG_GRACE: Stop = Stop::Graceful { grace: Duration::from_secs(600) };

fn node_with_memory_limits() -> Option<Node> {
    let node = Some(Node::new()).filter(|node| node.executor.capabilities().limits_memory);
    require(Need::Platform("writable memory cgroups"), node)
}

#[tokio::test]
async fn a_task_goes_through_its_states_and_leaves_nothing_behind() {
    let node = Node::new();
    let (pod, token) = (pod(), token());
    let spec = node.marked(&pod, "main", "echo up; while :; do sleep 1; done", &token);
    assert_eq!(node.executor.health().await, Health::Healthy);
    assert_eq!(node.executor.observe(&spec.id).await, Observed::Absent);
    node.executor.create_task(&spec).await.unwrap();
    assert_eq!(node.executor.observe(&spec.id).await, Observed::Created);
    let started = node.executor.start(&spec.id).await.unwrap();
    assert_eq!(node.executor.observe(&spec.id).await, Observed::Running(started.clone()));
    said(&spec, "up").await;
    assert!(processes(&token).contains(&i32::try_from(started.pid.unwrap()).unwrap()));

    let record = node.kill(&spec.id).await;
    assert_eq!((record.code, record.signal), (None, Some(9)));
    assert_eq!(record.cause, ExitCause::Normal);
    assert_eq!(record.started_ms, started.started_ms);
    assert!(record.finished_ms >= record.started_ms && record.started_ms > 0);
    node.executor.remove(&spec.id).await.unwrap();
    assert_eq!(node.executor.observe(&spec.id).await, Observed::Absent);

    node.executor.remove_pod(&pod).await.unwrap();
    assert_eq!(node.pods_left(), 0, "no file is left");
    eventually("no shim is left", async || shims_below(&node.runtime()).is_empty()).await;
    assert_eq!(processes(&token), [0; 0]);
}

#[tokio::test]
async fn exit_code_and_signal_are_kept_apart() {
    let node = Node::new();
    let pod = pod();
    let expected = [
        ("exit 0", Some(0), None),
        ("exit 7", Some(7), None),
        ("exit 143", Some(143), None),
        ("kill -TERM $$", None, Some(15)),
        ("kill -KILL $$", None, Some(9)),
    ];
    for (attempt, (script, code, signal)) in (0..).zip(expected) {
        let mut spec = node.shell(&pod, "main", script);
        spec.id.attempt = attempt;
        let record = node.run_out(&spec).await;
        assert_eq!((record.code, record.signal), (code, signal), "{script}");
    }
}

#[tokio::test]
async fn every_call_may_be_repeated() {
    let node = Node::new();
    let (pod, token) = (pod(), token());
    let spec = node.marked(&pod, "main", "while :; do sleep 1; done", &token);
    let executor = &node.executor;
    executor.create_task(&spec).await.unwrap();
    executor.create_task(&spec).await.unwrap();
    let (first, second) = tokio::join!(executor.start(&spec.id), executor.start(&spec.id));
    assert_eq!(first.unwrap(), second.unwrap());
    executor.start(&spec.id).await.unwrap();
    executor.create_task(&spec).await.unwrap();
    // The shell forks for its commands, but only a second run would keep another process.
    eventually("it runs once", async || processes(&token).len() == 1).await;
    assert!(matches!(executor.remove(&spec.id).await, Err(Error::Invalid { .. })));
    assert!(matches!(executor.remove_pod(&pod).await, Err(Error::Invalid { .. })));

    executor.stop(&spec.id, Stop::Kill).await.unwrap();
    executor.stop(&spec.id, Stop::Kill).await.unwrap();
    let record = node.exit(&spec.id).await;
    executor.stop(&spec.id, Stop::Graceful { grace: Duration::ZERO }).await.unwrap();
    executor.create_task(&spec).await.unwrap();
    assert_eq!(executor.observe(&spec.id).await, Observed::Exited(record));
    assert!(matches!(executor.start(&spec.id).await, Err(Error::Invalid { .. })));

    for _ in 0..2 {
        executor.remove(&spec.id).await.unwrap();
        executor.stop(&spec.id, Stop::Kill).await.unwrap();
    }
    assert!(matches!(executor.start(&spec.id).await, Err(Error::Absent(_))));
    for _ in 0..2 {
        executor.remove_pod(&pod).await.unwrap();
        executor.remove(&spec.id).await.unwrap();
    }
    assert!(matches!(executor.start(&spec.id).await, Err(Error::Absent(_))));
}

#[tokio::test]
async fn a_graceful_stop_lets_the_task_end_by_itself() {
    let node = Node::new();
    let spec =
        node.shell(&pod(), "main", "trap 'exit 3' TERM; echo up; while :; do sleep 0.01; done");
    node.run_up(&spec).await;
    node.executor.stop(&spec.id, LONG_GRACE).await.unwrap();
    assert_eq!(node.exit(&spec.id).await.code, Some(3));
}

#[tokio::test]
async fn a_task_may_name_the_signal_that_stops_it() {
    let node = Node::new();
    let pod = pod();
    for (attempt, (name, signal)) in (0..).zip([("USR1", "SIGUSR1"), ("37", "SIGRTMIN+3")]) {
        let script = format!(
            "trap 'exit 4' TERM; trap 'exit 3' {name}; echo up; while :; do sleep 0.01; done"
        );
        let mut spec = node.shell(&pod, "main", &script);
        spec.id.attempt = attempt;
        spec.log_path.set_extension(attempt.to_string());
        spec.stop_signal = signal_number(signal);
        node.run_up(&spec).await;
        node.executor.stop(&spec.id, LONG_GRACE).await.unwrap();
        assert_eq!(node.exit(&spec.id).await.code, Some(3), "{signal}");
    }
}

#[tokio::test]
async fn a_task_that_ignores_term_is_killed_after_its_grace() {
    let node = Node::new();
    let script = "trap 'echo ignored' TERM; echo up; while :; do sleep 0.01; done";
    let spec = node.shell(&pod(), "main", script);
    let started = node.run_up(&spec).await;
    let grace = Duration::from_millis(300);
    node.executor.stop(&spec.id, Stop::Graceful { grace }).await.unwrap();
    said(&spec, "ignored").await;
    assert!(matches!(
        node.executor.observe(&spec.id).await,
        Observed::Running(_) | Observed::Exited(_)
    ));
    let record = node.exit(&spec.id).await;
    assert_eq!((record.code, record.signal), (None, Some(9)));
    assert!(record.finished_ms - started.started_ms >= 300, "not before its grace was over");
}

#[tokio::test]
async fn a_shorter_grace_and_a_kill_override_a_longer_grace() {
    let node = Node::new();
    let pod = pod();
    let overrides = [Stop::Kill, Stop::Graceful { grace: Duration::from_millis(1) }];
    for (attempt, how) in (0..).zip(overrides) {
        let mut spec =
            node.shell(&pod, "main", "trap '' TERM; echo up; while :; do sleep 0.01; done");
        spec.id.attempt = attempt;
        spec.log_path.set_extension(attempt.to_string());
        node.run_up(&spec).await;
        node.executor.stop(&spec.id, LONG_GRACE).await.unwrap();
        node.executor.stop(&spec.id, how).await.unwrap();
        assert_eq!(node.exit(&spec.id).await.signal, Some(9));
    }
}

#[tokio::test]
async fn pods_do_not_share_anything() {
    let node = Node::new();
    let (one, two) = (pod(), pod());
    let specs = [&one, &two].map(|pod| node.shell(pod, "main", "while :; do sleep 1; done"));
    for spec in &specs {
        node.run(spec).await;
    }
    crate::support::kill(node.shim(&one));
    assert_eq!(node.exit(&specs[0].id).await.cause, ExitCause::ExecutorLost);
    assert!(matches!(node.executor.observe(&specs[1].id).await, Observed::Running(_)));
    assert_eq!(node.kill(&specs[1].id).await.signal, Some(9));
}

#[tokio::test]
async fn an_oom_killed_child_does_not_change_the_programs_exit_code() {
    let Some(node) = node_with_memory_limits() else { return };
    let mut spec = node.shell(&pod(), "main", "tail /dev/zero; exit 3");
    spec.resources.memory_bytes = Some(32 << 20);
    let record = node.run_out(&spec).await;
    // If the kernel kills the whole control group, the program cannot react.
    let ended_as_a_whole = record.signal == Some(9);
    assert!(ended_as_a_whole || (record.code, record.cause) == (Some(3), ExitCause::Normal));
    // This also removes its control group.
    node.executor.remove(&spec.id).await.unwrap();
}

#[tokio::test]
async fn a_task_from_before_its_pods_group_is_resized_where_it_is() {
    let Some(node) = node_with_memory_limits() else { return };
    let pod = pod();
    let mut spec = node.shell(&pod, "main", "exec sleep 600");
    spec.resources.memory_bytes = Some(32 << 20);
    node.run(&spec).await;
    let Observed::Running(started) = node.executor.observe(&spec.id).await else { panic!() };
    let groups = || std::fs::read_to_string(format!("/proc/{}/cgroup", started.pid.unwrap()));
    let before = groups().unwrap();
    node.executor.limit_pod(&pod, Default::default()).await.unwrap();
    spec.resources.memory_bytes = Some(64 << 20);
    node.executor.resize_task(&spec.id, spec.task_resources()).await.unwrap();
    assert_eq!(groups().unwrap(), before);
    node.kill(&spec.id).await;
    node.executor.remove_pod(&pod).await.unwrap();
}
