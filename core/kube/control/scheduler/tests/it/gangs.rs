//! Gangs: pods that run together or not at all.

use crate::manifest::{node, on, requesting, with};
use crate::world::{World, is_terminating, key, node_of, reason};
use quorate_kinds::Pod;
use quorate_reconcile::Snapshot;
use quorate_resources::{Admission, Claims, Error, Kind, Object, Objects, Operation};
use quorate_scheduler::{
    Gang, Permit, Plugin, PodView, SchedulerOptions, SchedulerProfile, explain,
};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The label `gang` names a pod's gang, the annotation `size` says how many of its pods have to run.
#[derive(Debug)]
struct Gangs;

impl Plugin for Gangs {
    type State = ();

    fn name(&self) -> &'static str {
        "Gangs"
    }

    fn gang(&self, pod: PodView<'_>) -> Option<Gang> {
        Some(Gang::new(pod.label("gang")?, pod.annotation("size")?.parse().ok()?))
    }
}

/// Keeps the pod `late` waiting for ever.
#[derive(Debug)]
struct Never;

impl Plugin for Never {
    type State = ();

    fn name(&self) -> &'static str {
        "Never"
    }

    fn permit(&self, (): &mut (), pod: PodView<'_>, _: &str) -> Permit {
        if pod.key.name == "late" { Permit::Wait(Duration::from_secs(5)) } else { Permit::Allow }
    }
}

fn profile() -> SchedulerProfile {
    SchedulerProfile::default().plugin(Gangs)
}

/// A pod of a gang. It takes a whole core.
fn member(name: &str, gang: &str, size: usize) -> Value {
    let labels = json!({ "gang": gang });
    let metadata = json!({ "labels": labels, "annotations": { "size": size.to_string() } });
    with(requesting(name, "1"), json!({ "metadata": metadata }))
}

/// How many pods of a gang have a node.
fn running(snapshot: &Snapshot, gang: &str) -> usize {
    let pods = snapshot.objects(&Pod::group_kind());
    let pods = pods.filter(|pod| pod.metadata.labels.get("gang").is_some_and(|one| one == gang));
    pods.filter(|pod| node_of(snapshot, &pod.metadata.name).is_some()).count()
}

#[tokio::test]
async fn of_two_gangs_that_need_the_same_nodes_one_runs_and_then_the_other() {
    // Four cores for two gangs of three pods. A scheduler that places them one by one gives two
    // cores to each gang.
    let world = World::new(&[node("a", json!({}))]).await;
    for number in 0..3 {
        for gang in ["red", "blue"] {
            world.create(member(&format!("{number}-{gang}"), gang, 3)).await;
        }
    }
    let _scheduler = world.schedule(profile());
    let count = |snapshot: &Snapshot| (running(snapshot, "red"), running(snapshot, "blue"));
    let first = world
        .until(|snapshot| match count(snapshot) {
            (3, 0) => Some("red"),
            (0, 3) => Some("blue"),
            _ => None,
        })
        .await;
    let second = if first == "red" { "blue" } else { "red" };
    let waits = world.waits(&format!("2-{second}")).await;
    let expected = format!("Unschedulable: gang \"{second}\" needs room for 3 pods at once: ");
    assert!(waits.starts_with(&expected), "{waits}");
    assert!(waits.ends_with("0/1 nodes are available: 1 Insufficient cpu."), "{waits}");
    for number in 0..3 {
        world.end(&format!("{number}-{first}")).await;
    }
    world.until(|snapshot| (running(snapshot, second) == 3).then_some(())).await;
}

#[tokio::test]
async fn a_gang_starts_when_it_is_complete_and_keeps_nothing_before() {
    let (world, _scheduler) = World::single_node(profile()).await;
    world.create(member("one", "red", 3)).await;
    world.create(member("two", "red", 3)).await;
    let waits = "Unschedulable: gang \"red\" has fewer than 3 pods";
    assert_eq!(world.waits("one").await, waits);
    let found = explain(&world.cache.snapshot(), &key("one"), &profile()).unwrap();
    assert_eq!(
        found.hints,
        ["It is scheduled once 3 pods of its gang \"red\" fit at the same time."]
    );
    world.create(requesting("large", "4")).await;
    world.bound("large").await;
    world.end("large").await;
    world.create(member("three", "red", 3)).await;
    world.until(|snapshot| (running(snapshot, "red") == 3).then_some(())).await;
    // A pod that replaces one of the gang needs no others.
    world.end("two").await;
    world.create(member("four", "red", 3)).await;
    world.bound("four").await;
}

#[tokio::test]
async fn others_are_evicted_only_if_the_whole_gang_has_room_then() {
    let world = World::new(&[node("a", json!({})), node("b", json!({}))]).await;
    let urgent = |name: &str, gang: &str, size| {
        with(member(name, gang, size), json!({ "spec": { "priority": 9 } }))
    };
    for (name, node) in [("x", "a"), ("y", "b")] {
        world.create(on(node, requesting(name, "4"))).await;
    }
    let _scheduler = world.schedule(profile());
    for number in 0..9 {
        world.create(urgent(&format!("large-{number}"), "large", 9)).await;
    }
    let full = "Unschedulable: gang \"large\" needs room for 9 pods at once: ";
    world.until(|all| reason(all, "large-8").filter(|why| why.starts_with(full))).await;

    let snapshot = world.cache.snapshot();
    assert!(!is_terminating(&snapshot, "x") && !is_terminating(&snapshot, "y"), "nine never fit");
    for number in 0..6 {
        world.create(urgent(&format!("small-{number}"), "small", 6)).await;
    }
    for victim in ["x", "y"] {
        world.until(|snapshot| is_terminating(snapshot, victim).then_some(())).await;
        assert_eq!(running(&world.cache.snapshot(), "small"), 0, "they start together");
        world.end(victim).await;
    }
    world.until(|snapshot| (running(snapshot, "small") == 6).then_some(())).await;
}

#[tokio::test]
async fn if_one_pod_is_not_permitted_in_time_the_whole_gang_gives_its_nodes_back() {
    let (world, _scheduler) = World::single_node(profile().plugin(Never)).await;
    world.create(member("early", "red", 2)).await;
    world.create(member("late", "red", 2)).await;
    let large = requesting("large", "3");
    world.idle().await;
    world.create(large).await;
    world.bound("large").await;
    let late = "Unschedulable: rejected due to timeout after waiting at plugin Never";
    world.until(|all| reason(all, "early").filter(|why| why == late)).await;
    assert_eq!(running(&world.cache.snapshot(), "red"), 0);
}

#[tokio::test]
async fn a_gang_that_loses_a_pod_while_another_waits_gives_its_nodes_back() {
    let world = World::new(&[node("a", json!({}))]).await;
    world.create(member("early", "red", 2)).await;
    world.create(member("late", "red", 2)).await;
    let _scheduler = world.schedule(profile().plugin(Never));
    world.idle().await;
    world.create(requesting("large", "4")).await;
    world.waits("large").await;
    world.end("late").await;
    world.bound("large").await;
    assert_eq!(running(&world.cache.snapshot(), "red"), 0);
}

/// While it is set, refuses to bind the pod `late`.
#[derive(Debug)]
struct Veto(AtomicBool);

#[quorate_macros::async_impl]
impl Admission for Veto {
    fn name(&self) -> &'static str {
        "veto"
    }

    async fn admit(
        &self,
        _: &Objects,
        _: Operation,
        pod: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        let is_binding = pod.metadata.name == "late" && pod.pointer("/spec/nodeName").is_some();
        if is_binding && self.0.load(Ordering::SeqCst) {
            return Err(Error::denied(pod, "vetoed"));
        }
        Ok(Claims::default())
    }
}

#[tokio::test]
async fn if_admission_refuses_one_binding_no_pod_of_the_gang_is_bound() {
    let world = World::new(&[node("a", json!({}))]).await;
    for name in ["early", "late", "other"] {
        world.create(member(name, "red", 3)).await;
    }
    world.create(requesting("alone", "1")).await;
    let veto = Arc::new(Veto(AtomicBool::new(true)));
    let objects = world.objects.clone().with_admission(veto.clone());
    let _scheduler = world.schedule_through(&objects, SchedulerOptions::default(), profile());
    world.bound("alone").await;
    world.until(|all| reason(all, "early").filter(|why| why.contains("vetoed"))).await;
    assert_eq!(running(&world.cache.snapshot(), "red"), 0);
    veto.0.store(false, Ordering::SeqCst);
    world.until(|snapshot| (running(snapshot, "red") == 3).then_some(())).await;
}

#[tokio::test]
async fn a_gang_that_is_too_large_for_one_transaction_is_bound() {
    let world = World::new(&[node("a", json!({}))]).await;
    let command = json!({ "name": "main", "image": "any", "args": ["x".repeat(600_000)] });
    for name in ["one", "two", "three"] {
        let mut pod = member(name, "red", 3);
        pod["spec"]["containers"] = json!([command]);
        world.create(pod).await;
    }
    let _scheduler = world.schedule(profile());
    world.until(|snapshot| (running(snapshot, "red") == 3).then_some(())).await;
}
