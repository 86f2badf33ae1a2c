//! A node that loses the control plane: its pods run on, unless they ask for failover.

use crate::world::{NODE, World, condition, object, owned_by, task};
use quorate_agent::{Agent, LeaseState};
use quorate_executor::TaskId;
use quorate_kinds::{PodStatus, failover};
use quorate_reconcile::Cache;
use quorate_seams::Clock;
use quorate_types::{GroupKind, ObjectKey, Uid};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

const AFTER: Duration = Duration::from_secs(20);

async fn node(has_deadlines: bool) -> (World, Agent) {
    let world = World::new().await;
    world.executor.state().has_deadlines = has_deadlines;
    let agent = start(&world, &world.cache).await;
    (world, agent)
}

async fn start(world: &World, cache: &Arc<Cache>) -> Agent {
    let agent = world.faulty_agent(cache, world.options()).await;
    world.eventually("the lease is held", || agent.status().lease == LeaseState::Held).await;
    agent
}

/// Creates the pod `db-0` of a StatefulSet.
async fn database(world: &World, asks: bool, image: &str, volumes: Value) -> Uid {
    let mut metadata = owned_by("StatefulSet", "db");
    if asks {
        metadata["annotations"] = json!({ failover::AFTER_SECONDS: AFTER.as_secs().to_string() });
    }
    let containers = json!([{"name": "main", "image": image}]);
    world.pod_with("db-0", metadata, json!({"containers": containers, "volumes": volumes})).await
}

fn deadline(world: &World, task: &TaskId) -> Duration {
    world.executor.state().deadlines[task]
}

fn promise(status: &PodStatus) -> Option<String> {
    condition(status, failover::CONDITION)
}

async fn lose_lease(world: &World, agent: &Agent) {
    world.control_plane.cut(true);
    let is_lost = || agent.status().lease == LeaseState::Lost;
    world.pass_until("the lease is lost", is_lost).await;
}

/// Waits for some deadlines, each later than the one before.
async fn extensions(world: &World, task: &TaskId, count: usize) {
    for _ in 0..count {
        let before = deadline(world, task);
        world.pass_until("a later deadline", || deadline(world, task) > before).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pod_of_a_stateful_set_runs_on_without_a_control_plane() {
    let (world, agent) = node(true).await;
    let pod = database(&world, false, "app", json!([])).await;
    assert_eq!(promise(&world.running("db-0").await), None);
    lose_lease(&world, &agent).await;
    world.pass(Duration::from_secs(3600)).await;
    assert!(world.runs(&task(&pod, 0)));
    let state = world.executor.state();
    assert!(state.stops.is_empty() && state.deadlines.is_empty(), "{state:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_deadline_follows_the_lease_and_a_killed_pod_runs_again_once_that_is_renewed() {
    let (world, agent) = node(true).await;
    let pod = database(&world, true, "app", json!([])).await;
    let (first, second) = (task(&pod, 0), task(&pod, 1));
    assert_eq!(promise(&world.passing(world.running("db-0")).await).as_deref(), Some("True"));
    extensions(&world, &first, 3).await;
    world.control_plane.cut(true);
    let cut_at = world.clock.boot_time();
    lose_lease(&world, &agent).await;
    assert!(deadline(&world, &first) <= (cut_at + AFTER).0);
    world.executor.exit(&first, None, Some(9));
    let is_created = || world.executor.state().tasks.contains_key(&second);
    world.pass_until("the next run is prepared", is_created).await;
    world.pass(AFTER).await;
    assert!(!world.runs(&second), "it may have a successor by now");
    world.control_plane.cut(false);
    world.pass_until("it runs again", || world.runs(&second)).await;
    assert!(deadline(&world, &second) > (cut_at + AFTER).0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_renewal_does_not_start_a_pod_whose_deletion_the_node_has_not_seen() {
    let world = World::new().await;
    world.executor.state().has_deadlines = true;
    let pod = database(&world, true, "app", json!([])).await;
    // The agent's cache follows another store, in which the pod is never deleted. The same random
    // numbers give it the same uid.
    let stale = World::new().await;
    assert_eq!(database(&stale, true, "app", json!([])).await, pod);
    let agent = start(&world, &stale.cache).await;
    let (first, second) = (task(&pod, 0), task(&pod, 1));
    world.pass_until("it runs", || world.runs(&first)).await;
    lose_lease(&world, &agent).await;
    world.executor.exit(&first, None, Some(9));
    let is_created = || world.executor.state().tasks.contains_key(&second);
    world.pass_until("the next run is prepared", is_created).await;
    world.delete_pod("db-0").await;
    world.control_plane.cut(false);
    let is_held = || agent.status().lease == LeaseState::Held;
    world.pass_until("the lease is held", is_held).await;
    world.pass(AFTER).await;
    assert!(!world.executor.state().starts.contains_key(&second));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_does_not_begin_after_its_deadline() {
    let (world, agent) = node(true).await;
    world.executor.state().held = true;
    database(&world, true, "held", json!([])).await;
    world.passing(world.waiting("db-0", "ContainerCreating")).await;
    lose_lease(&world, &agent).await;
    // The image arrives too late.
    world.executor.state().held = false;
    world.eventually("its task is created", || !world.executor.state().tasks.is_empty()).await;
    world.pass(Duration::from_secs(10)).await;
    assert!(world.executor.state().starts.is_empty());
    world.control_plane.cut(false);
    world.passing(world.running("db-0")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_deadline_is_extended_while_other_requests_fail_or_get_no_answer() {
    let (world, _agent) = node(true).await;
    let token = json!({"serviceAccountToken": {"path": "token"}});
    let settings = json!({"configMap": {"name": "new", "optional": true}});
    let volume = json!({"name": "all", "projected": {"sources": [token, settings]}});
    let pod = database(&world, true, "app", json!([volume])).await;
    world.passing(world.running("db-0")).await;
    world.control_plane.mute();
    // This updates the volumes, and thereby the token.
    world.create(object("ConfigMap", "new", json!({}))).await;
    world.control_plane.refuse(Some(("Node", NODE)));
    let node = GroupKind::new("", "Node");
    let mut doubted = world.objects.get(&node, &ObjectKey::cluster(NODE)).await.unwrap();
    doubted.body["status"]["conditions"][0]["status"] = "Unknown".into();
    world.objects.update_status(doubted).await.unwrap();
    extensions(&world, &task(&pod, 0), 6).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_agent_goes_on_extending_the_deadline() {
    let (world, agent) = node(true).await;
    let pod = database(&world, true, "app", json!([])).await;
    world.passing(world.running("db-0")).await;
    world.crash(agent).await;
    let _agent = start(&world, &world.cache).await;
    extensions(&world, &task(&pod, 0), 2).await;
    assert_eq!(world.executor.state().starts.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_deadlines_a_pod_starts_only_after_it_says_that_it_does_not_fail_over() {
    let (world, _agent) = node(false).await;
    world.control_plane.refuse(Some(("Pod", "db-0")));
    database(&world, true, "app", json!([])).await;
    world.eventually("its task is created", || !world.executor.state().tasks.is_empty()).await;
    world.pass(Duration::from_secs(2)).await;
    assert!(world.executor.state().starts.is_empty());
    world.control_plane.refuse(None);
    let status = world.passing(world.running("db-0")).await;
    let said =
        status.conditions.iter().flatten().find(|it| it.type_ == failover::CONDITION).unwrap();
    assert_eq!(said.status, "False");
    assert!(said.message.as_ref().unwrap().contains("executor fake does not support deadlines"));
}
