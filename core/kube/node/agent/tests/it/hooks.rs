//! Lifecycle hooks.

use crate::world::{World, task};
use quorate_executor::Stop;
use quorate_types::Uid;
use serde_json::{Value, json};
use std::time::Duration;

async fn pod(world: &World, lifecycle: Value) -> Uid {
    let container = json!({"name": "main", "image": "app", "lifecycle": lifecycle});
    world.pod("web", json!({"containers": [container], "terminationGracePeriodSeconds": 30})).await
}

fn exec(command: &str) -> Value {
    json!({"exec": {"command": [command]}})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_runs_once_post_start_has_succeeded() {
    let (world, _agent) = World::with_agent().await;
    world.executor.state().codes.insert("/bin/warm".into(), 1);
    let uid = pod(&world, json!({"postStart": exec("/bin/warm")})).await;
    world.eventually("killed", || world.executor.state().stops.contains_key(&task(&uid, 0))).await;
    assert_eq!(world.executor.state().stops[&task(&uid, 0)], Stop::Kill);
    world.executor.state().codes.clear();
    let status = world.passing(world.running("web")).await;
    let container = &status.container_statuses.unwrap()[0];
    assert!(container.restart_count >= 1, "{container:?}");
    let commands = world.executor.state().commands.clone();
    let last = u32::try_from(container.restart_count).unwrap();
    assert_eq!(commands.last(), Some(&(task(&uid, last), "/bin/warm".to_owned())));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_is_stopped_after_pre_stop() {
    let (world, _agent) = World::with_agent().await;
    let uid = pod(&world, json!({"preStop": {"sleep": {"seconds": 10}}})).await;
    world.running("web").await;
    world.delete_pod("web").await;
    world.pass(Duration::from_secs(5)).await;
    assert!(world.executor.state().stops.is_empty(), "its hook is running");
    world.passing(world.gone("web")).await;
    let Stop::Graceful { grace } = world.executor.state().stops[&task(&uid, 0)] else {
        panic!("killed")
    };
    assert!(grace <= Duration::from_secs(20), "the hook has had its part of it: {grace:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pre_stop_of_a_sidecar_runs_once_beside_the_others_and_to_its_end() {
    let (world, _agent) = World::with_agent().await;
    let sleep = |seconds: u32| json!({"sleep": {"seconds": seconds}});
    let sidecar = |name: &str, hook: Value| json!({"name": name, "image": "app", "restartPolicy": "Always", "lifecycle": {"preStop": hook}});
    let spec = json!({
        "containers": [{"name": "main", "image": "app", "lifecycle": {"preStop": sleep(10)}}],
        "initContainers": [sidecar("first", exec("/bin/bye")), sidecar("second", sleep(20))],
    });
    world.run_pod("web", spec).await;
    world.delete_pod("web").await;
    world.eventually("its hook has run", || !world.executor.state().commands.is_empty()).await;
    assert!(world.executor.state().stops.is_empty());
    world.passing(world.gone("web")).await;
    let state = world.executor.state();
    let second = state.stops.iter().find(|(task, _)| task.name == "second").unwrap().1;
    assert!(matches!(second, Stop::Graceful { grace } if grace.as_secs() < 15), "{second:?}");
    assert_eq!(state.commands.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_pre_stop_does_not_block_deletion() {
    let (world, _agent) = World::with_agent().await;
    world.executor.state().codes.insert("/bin/bye".into(), 1);
    let uid = pod(&world, json!({"preStop": exec("/bin/bye")})).await;
    world.running("web").await;
    world.remove_pod("web").await;
    assert_eq!(world.executor.state().commands, [(task(&uid, 0), "/bin/bye".to_owned())]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_that_ends_while_it_is_being_started_is_noticed_at_once() {
    // No periodic relist happens during the test.
    let (world, _agent) = World::with_options(|it| it.resync = Duration::from_secs(86_400)).await;
    let uid = pod(&world, json!({"postStart": {"sleep": {"seconds": 10}}})).await;
    let started = || world.executor.state().starts.contains_key(&task(&uid, 0));
    world.eventually("started", started).await;
    world.executor.exit(&task(&uid, 0), Some(7), None);
    world.passing(world.waiting("web", "CrashLoopBackOff")).await;
}
