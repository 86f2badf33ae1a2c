//! Engines that stop responding, restart and lose events: an unknown state is not an exit.

use super::fake::Injection;
use super::support::Node;
use crate::engine::EngineError;
use futures::StreamExt;
use quorate_executor::{Error, Event, Executor, Health, Observed};
use quorate_test_support::eventually;

#[tokio::test]
async fn a_task_is_unreachable_only_while_the_engine_does_not_respond() {
    let node = Node::new().await;
    let started = node.run().await;
    let failed = Injection::Answers(EngineError::Failed("500".to_owned()));
    for injection in [Injection::Hangs, Injection::LostBefore, Injection::LostAfter, failed] {
        node.engine.inject("inspect", injection.clone());
        let observed = node.observe().await;
        assert!(matches!(observed, Observed::Unreachable(_)), "{injection:?}: {observed:?}");
    }
    assert_eq!(node.observe().await, Observed::Running(started));
}

#[tokio::test]
async fn an_engine_that_restarts_without_its_containers_touches_no_task() {
    let mut node = Node::new().await;
    let started = node.run().await;
    node.engine.world().down = true;
    assert!(matches!(node.executor.health().await, Health::Unhealthy(_)));
    assert!(matches!(node.executor.adopt().await, Err(Error::Unreachable { .. })));
    assert!(matches!(node.observe().await, Observed::Unreachable(_)));
    // An agent that starts meanwhile does not know more.
    node.restart().await;
    assert!(matches!(node.observe().await, Observed::Unreachable(_)));
    assert!(node.executor.capabilities().limits_memory, "pods would get false warnings for good");
    node.engine.world().down = false;
    assert_eq!(node.executor.health().await, Health::Healthy);
    let found = node.executor.adopt().await.unwrap();
    assert_eq!(found[0].observed, Observed::Running(started));
    assert_eq!((found.len(), node.engine.count("start"), node.engine.count("kill")), (1, 1, 0));
}

#[tokio::test]
async fn an_engine_that_takes_its_containers_with_it_says_how_they_ended() {
    let node = Node::running().await;
    node.engine.world().down = true;
    assert!(matches!(node.observe().await, Observed::Unreachable(_)));
    node.engine.world().down = false;
    node.engine.exit(&node.name, 255);
    assert_eq!(node.exit_status().await, (Some(255), None));
}

#[tokio::test]
async fn an_externally_removed_container_is_absent() {
    let node = Node::running().await;
    node.engine.world().containers.clear();
    assert_eq!(node.observe().await, Observed::Absent);
    node.executor.remove(&node.spec.id).await.unwrap();
    assert!(node.executor.adopt().await.unwrap().is_empty());
    assert!(matches!(node.executor.usage(&node.spec.id).await, Err(Error::Absent(_))));
}

#[tokio::test]
async fn an_exit_during_a_call_is_not_a_failure_of_the_engine() {
    let node = Node::running().await;
    let task = &node.spec.id;
    node.engine.inject("usage", Injection::LostBefore);
    assert!(matches!(node.executor.usage(task).await, Err(Error::Unreachable { .. })));
    node.engine.inject("usage", Injection::Exits);
    let error = node.executor.usage(task).await.unwrap_err();
    assert_eq!(error.to_string(), Error::does_not_run(task).to_string());
}

#[tokio::test]
async fn foreign_and_mislabeled_containers_are_not_adopted() {
    let node = Node::running().await;
    let mut theirs = node.engine.world().containers[&node.name].clone();
    theirs.labels.insert(crate::names::NODE.to_owned(), "node-2".to_owned());
    let mut nonsense = node.engine.world().containers[&node.name].clone();
    nonsense.labels.insert("dev.quorate.attempt".to_owned(), "many".to_owned());
    node.engine.world().containers.insert("theirs".to_owned(), theirs);
    node.engine.world().containers.insert("nonsense".to_owned(), nonsense);
    let found = node.executor.adopt().await.unwrap();
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].task, node.spec.id);
}

#[tokio::test]
async fn hints_go_on_after_the_engines_stream_broke() {
    let node = Node::new().await;
    let mut events = node.executor.events();
    node.run().await;
    let hint = Event { task: node.spec.id.clone() };
    assert_eq!(events.next().await, Some(hint.clone()));
    node.engine.break_events();
    // A change that happened while the event stream was down still leads to a hint.
    node.engine.exit(&node.name, 0);
    eventually("a hint comes after the end", async || {
        events.next().await == Some(hint.clone())
            && matches!(node.observe().await, Observed::Exited(_))
    })
    .await;
}

#[tokio::test]
async fn writable_layer_size_is_read_from_disk_or_asked_of_the_engine() {
    let node = Node::new().await;
    assert!(matches!(node.executor.written(&node.spec.id).await, Err(Error::Absent(_))));
    node.run().await;
    let layer = node.dir.path().join("layer");
    assert_eq!(node.executor.written(&node.spec.id).await.unwrap(), 7);
    node.engine.world().containers.get_mut(&node.name).unwrap().layer = Some(layer.clone());
    assert_eq!(node.executor.written(&node.spec.id).await.unwrap(), 7, "it lies elsewhere");
    std::fs::create_dir(&layer).unwrap();
    std::fs::write(layer.join("file"), vec![1; 100_000]).unwrap();
    assert!(node.executor.written(&node.spec.id).await.unwrap() >= 100_000);
    assert_eq!(node.engine.count("written"), 2);
    node.engine.world().containers.get_mut(&node.name).unwrap().volumes = vec![layer.clone()];
    assert!(node.executor.written(&node.spec.id).await.unwrap() >= 200_000, "a VOLUME counts");
    node.engine.world().containers.get_mut(&node.name).unwrap().files = vec![layer.join("file")];
    assert!(node.executor.written(&node.spec.id).await.unwrap() >= 300_000, "/etc/hostname counts");
}
