//! The shim is killed: none of its processes survives, and the executor does not report states that
//! it cannot know.

use crate::support::{Node, kill, parent_of, pod, processes, said, shims_below, signal, token};
use futures::StreamExt;
use quorate_executor::{ExecConfig, Executor, ExitCause, Observed};
use quorate_test_support::eventually;
use rustix::process::Signal;

const DAEMON: &str =
    r#"(setsid sh -c 'while :; do sleep 0.01; done' "$0" &); while :; do sleep 0.01; done"#;

#[tokio::test]
async fn a_killed_shim_loses_running_tasks_keeps_records_and_leaves_no_process() {
    let node = Node::new();
    let (pod, token) = (pod(), token());
    let ended = node.shell(&pod, "ended", "exit 9");
    let running = node.marked(&pod, "running", DAEMON, &token);
    let created = node.shell(&pod, "created", "exit 2");
    let exit = node.run_out(&ended).await;
    node.executor.create_task(&created).await.unwrap();
    let started = node.run(&running).await;
    eventually("its daemon runs", async || processes(&token).len() >= 2).await;
    kill(node.shim(&pod));

    let lost = loop {
        match node.executor.observe(&running.id).await {
            Observed::Exited(record) => break record,
            Observed::Running(_) | Observed::Unreachable(_) => {}
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(processes(&token), [0; 0], "lost is said only once everything is gone");
    assert_eq!((lost.code, lost.signal, &lost.cause), (None, None, &ExitCause::ExecutorLost));
    assert_eq!(lost.started_ms, started.started_ms);
    assert_eq!(node.executor.observe(&ended.id).await, Observed::Exited(exit));
    assert_eq!(node.executor.observe(&created.id).await, Observed::Created);
    assert_eq!(node.executor.adopt().await.unwrap().len(), 3);

    let command = ExecConfig { command: vec!["true".to_owned()], ..ExecConfig::default() };
    let refused = node.executor.exec_task(&running.id, &command).await.unwrap_err();
    assert!(refused.to_string().ends_with("does not run"), "{refused}");
    let refused = node.executor.attach(&running.id, false).await.unwrap_err();
    assert!(refused.to_string().ends_with("does not run"), "{refused}");

    // A new shim continues from the records.
    node.executor.start(&created.id).await.unwrap();
    assert_eq!(node.exit(&created.id).await.code, Some(2));
    assert_eq!(node.executor.observe(&running.id).await, Observed::Exited(lost));
    for spec in [&ended, &running, &created] {
        node.executor.remove(&spec.id).await.unwrap();
    }
    node.executor.remove_pod(&pod).await.unwrap();
    assert_eq!(node.pods_left(), 0);
}

#[tokio::test]
async fn while_the_tasks_of_a_dead_shim_may_live_they_are_unreachable() {
    let node = Node::new();
    let spec = node.shell(&pod(), "main", "while :; do sleep 0.01; done");
    let started = node.run(&spec).await;
    // A stopped reaper cannot kill its task, which therefore outlives the shim.
    let main = i32::try_from(started.pid.unwrap()).unwrap();
    let reaper = parent_of(main).unwrap();
    signal(reaper, Signal::STOP);
    let shim = node.shim(&spec.id.pod);
    kill(shim);
    eventually("the shim is gone", async || parent_of(reaper) != Some(shim)).await;
    let observed = node.executor.observe(&spec.id).await;
    assert!(matches!(observed, Observed::Unreachable(_)), "{observed:?}");
    let found = node.executor.adopt().await.unwrap();
    assert!(matches!(found[0].observed, Observed::Unreachable(_)), "{found:?}");
    assert!(node.executor.remove(&spec.id).await.unwrap_err().is_transient());
    assert!(node.executor.remove_pod(&spec.id.pod).await.unwrap_err().is_transient());

    signal(reaper, Signal::CONT);
    assert_eq!(node.exit(&spec.id).await.cause, ExitCause::ExecutorLost);
}

#[tokio::test]
async fn the_death_of_a_shim_is_hinted() {
    let node = Node::new();
    let spec = node.shell(&pod(), "main", "while :; do sleep 0.01; done");
    let mut events = node.executor.events();
    node.run(&spec).await;
    kill(node.shim(&spec.id.pod));
    loop {
        assert_eq!(events.next().await.unwrap().task, spec.id);
        if let Observed::Exited(record) = node.executor.observe(&spec.id).await {
            assert_eq!(record.cause, ExitCause::ExecutorLost);
            break;
        }
    }
}

#[tokio::test]
async fn tasks_can_be_removed_without_their_shim() {
    let node = Node::new();
    let spec = node.shell(&pod(), "main", "exit 0");
    node.run_out(&spec).await;
    kill(node.shim(&spec.id.pod));
    // Until all processes of the shim are gone, the state is unknown, so nothing can be removed.
    while let Err(error) = node.executor.remove(&spec.id).await {
        assert!(error.is_transient(), "{error}");
    }
    assert_eq!(node.executor.observe(&spec.id).await, Observed::Absent);
    node.executor.remove_pod(&spec.id.pod).await.unwrap();
    assert_eq!(node.pods_left(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn observers_of_a_pod_without_shim_do_not_disturb_each_other() {
    let node = Node::new();
    let spec = node.shell(&pod(), "main", "while :; do sleep 0.01; done");
    node.run(&spec).await;
    kill(node.shim(&spec.id.pod));
    assert_eq!(node.exit(&spec.id).await.cause, ExitCause::ExecutorLost);
    for _ in 0..20 {
        let observers = (0..16).map(|_| {
            let (executor, task) = (node.executor.clone(), spec.id.clone());
            quorate_seams::spawn(async move { executor.observe(&task).await })
        });
        for observer in observers.collect::<Vec<_>>() {
            let observed = observer.join().await.unwrap();
            assert!(matches!(observed, Observed::Exited(_)), "{observed:?}");
        }
    }
}

#[tokio::test]
async fn removing_the_runtime_directory_kills_its_tasks() {
    let node = Node::new();
    let token = token();
    node.run(&node.marked(&pod(), "main", DAEMON, &token)).await;
    eventually("its daemon runs", async || processes(&token).len() >= 2).await;
    std::fs::remove_dir_all(node.runtime()).unwrap();
    eventually("all of it is gone", async || processes(&token).is_empty()).await;
}

#[tokio::test]
async fn after_sigterm_a_shim_ends_with_its_last_task() {
    let (node, pod) = (Node::new(), pod());
    let script = "trap 'echo last; exit 3' TERM; echo up; while :; do sleep 0.01; done";
    let spec = node.shell(&pod, "main", script);
    let task = i32::try_from(node.run_up(&spec).await.pid.unwrap()).unwrap();
    // As systemd stops a unit.
    for process in [node.shim(&pod), parent_of(task).unwrap(), task] {
        signal(process, Signal::TERM);
    }
    eventually("the shim has ended", async || shims_below(&node.runtime()).is_empty()).await;
    assert_eq!(node.exit(&spec.id).await.code, Some(3));
    said(&spec, "last").await;
}
