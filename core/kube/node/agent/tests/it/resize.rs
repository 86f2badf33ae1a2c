//! Resizing pods in place.

use crate::world::{World, condition, restarts, task, with_main};
use quorate_agent::StopMode;
use quorate_executor::{TaskId, Usage};
use quorate_kinds::PodStatus;
use quorate_types::Uid;
use serde_json::{Value, json};

const PENDING: &str = "PodResizePending";
const IN_PROGRESS: &str = "PodResizeInProgress";

fn resources(cpu: &str, memory: &str) -> Value {
    let list = json!({ "cpu": cpu, "memory": memory });
    json!({ "requests": list, "limits": list })
}

/// Starts a pod with one core, which is restarted for a change of its memory if `policy` says so.
async fn start(world: &World, name: &str, policy: &str) -> Uid {
    let policies = json!([
        { "resourceName": "cpu", "restartPolicy": "NotRequired" },
        { "resourceName": "memory", "restartPolicy": policy },
    ]);
    let main = json!({"resources": resources("1", "64Mi"), "resizePolicy": policies});
    world.run_pod(name, with_main(main)).await
}

/// Changes the resources of the pod `web`. Returns its new generation.
async fn resize(world: &World, cpu: &str, memory: &str) -> Option<i64> {
    let mut pod = world.stored_pod("web").await;
    pod.metadata.resource_version = None;
    pod.body["spec"]["containers"][0]["resources"] = resources(cpu, memory);
    world.objects.update(pod).await.unwrap().metadata.generation
}

/// Waits until the container of `web` runs with these resources and no resize is left.
async fn completed(world: &World, cpu: &str, memory: &str) -> PodStatus {
    let expected = resources(cpu, memory);
    let has = |status: &PodStatus| {
        let main = json!(status.container_statuses.as_ref()?[0]);
        let is_done = [PENDING, IN_PROGRESS].iter().all(|type_| condition(status, type_).is_none());
        let has =
            main["resources"] == expected && main["allocatedResources"] == expected["requests"];
        (has && is_done && main["ready"] == true).then(|| status.clone())
    };
    world.status("web", "resized", has).await
}

/// Waits for a condition of `web` with this reason; returns its message.
async fn message(world: &World, type_: &str, reason: &str) -> String {
    let found = |status: &PodStatus| {
        let found = status.conditions.as_ref()?.iter().find(|it| it.type_ == type_)?;
        found.message.clone().filter(|_| found.reason.as_deref() == Some(reason))
    };
    world.status("web", reason, found).await
}

/// The limits of a task, and its CPU request.
fn applied(world: &World, task: &TaskId) -> [u64; 3] {
    let state = world.executor.state();
    let limits = state.specs[task].resources;
    [limits.cpu_milli, limits.memory_bytes, state.specs[task].cpu_request_milli].map(Option::unwrap)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_is_resized_while_it_runs_or_by_a_restart_as_its_policy_says() {
    let world = World::new().await;
    let _agent = world.small_agent("4").await;
    let uid = start(&world, "web", "RestartContainer").await;
    completed(&world, "1", "64Mi").await;
    let generation = resize(&world, "2", "64Mi").await;
    let status = completed(&world, "2", "64Mi").await;
    assert_eq!((restarts(&status), status.observed_generation), (0, generation));
    assert!(status.conditions.unwrap().iter().all(|it| it.observed_generation == generation));
    assert_eq!(applied(&world, &task(&uid, 0)), [2000, 64 << 20, 2000]);
    world.event("ResizeCompleted").await;
    resize(&world, "2", "128Mi").await;
    assert_eq!(restarts(&completed(&world, "2", "128Mi").await), 1);
    assert_eq!(applied(&world, &task(&uid, 1)), [2000, 128 << 20, 2000]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resize_that_does_not_fit_is_pending_and_survives_the_agent() {
    let world = World::new().await;
    let agent = world.small_agent("2").await;
    let uid = start(&world, "web", "NotRequired").await;
    start(&world, "other", "NotRequired").await;
    resize(&world, "3", "64Mi").await;
    let expected = "Node didn't have enough capacity: cpu, requested: 3000, capacity: 2000";
    assert_eq!(message(&world, PENDING, "Infeasible").await, expected);
    world.executor.exit(&task(&uid, 0), Some(1), None);
    world.passing(world.restarted("web", 1)).await;
    assert_eq!(applied(&world, &task(&uid, 1))[0], 1000, "it restarts with what it had");

    agent.stop(StopMode::LeaveTasks).await.unwrap();
    resize(&world, "2", "64Mi").await;
    let _agent = world.small_agent("2").await;
    let expected =
        "Node didn't have enough resource: cpu, requested: 2000, used: 1000, capacity: 2000";
    assert_eq!(message(&world, PENDING, "Deferred").await, expected);
    world.delete_pod("other").await;
    assert_eq!(restarts(&completed(&world, "2", "64Mi").await), 1);
    assert_eq!(applied(&world, &task(&uid, 1))[0], 2000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_memory_limit_is_not_lowered_below_the_usage() {
    let (world, _agent) = World::with_agent().await;
    let uid = start(&world, "web", "NotRequired").await;
    let using = |memory_bytes| Usage { memory_bytes, ..Usage::default() };
    world.executor.state().usage.insert(uid.clone(), using(40 << 20));
    resize(&world, "1", "32Mi").await;
    assert!(message(&world, IN_PROGRESS, "Error").await.contains("below current usage (41943040)"));
    let main = json!(world.running("web").await.container_statuses.unwrap()[0]);
    assert_eq!(main["resources"], resources("1", "64Mi"));
    assert_eq!(main["allocatedResources"]["memory"], "32Mi");
    world.executor.state().usage.insert(uid, using(1 << 20));
    world.passing(completed(&world, "1", "32Mi")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_executor_that_cannot_resize_says_so() {
    let world = World::new().await;
    world.executor.state().cannot_resize = true;
    let _agent = world.agent().await;
    start(&world, "web", "RestartContainer").await;
    resize(&world, "500m", "64Mi").await;
    assert!(message(&world, PENDING, "Infeasible").await.contains("with the resizePolicy"));
    resize(&world, "500m", "32Mi").await;
    assert_eq!(restarts(&completed(&world, "500m", "32Mi").await), 1);
}
