//! `DefaultPreemption`, with PodDisruptionBudgets, and what happens to pods with a nominated node.

use crate::manifest::{affinity, app, examine, in_zone, node, on, pod, requests, with};
use crate::world::{World, is_terminating, key, node_of};
use quorate_kinds::{Node, Pod};
use quorate_resources::{DeleteOptions, Kind};
use quorate_scheduler::{ClusterState, Nomination, Plugin, PodView, Refusal, SchedulerProfile};
use quorate_seams::Task;
use quorate_types::ObjectKey;
use serde_json::{Value, json};
use std::time::Duration;

/// A pod of this priority that requests this many cores.
fn important(name: &str, priority: i32, cores: i32) -> Value {
    let containers = requests(json!({ "cpu": cores.to_string() }));
    pod(name, json!({ "priority": priority, "containers": containers }))
}

fn started(at: &str, pod: Value) -> Value {
    with(pod, json!({ "status": { "startTime": at } }))
}

/// A budget that allows no eviction of the pods with this name.
fn guard(name: &str) -> Value {
    json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": { "name": name, "namespace": "default" },
        "spec": { "selector": { "matchLabels": { "app": name } }, "minAvailable": 1 },
        "status": { "disruptionsAllowed": 0 },
    })
}

/// The node on which pods would be evicted, and their names.
fn preempted(pods: Vec<Value>, pod: &Value) -> String {
    let nodes = [node("a", json!({})), node("b", json!({}))];
    let cluster: Vec<Value> = nodes.into_iter().chain(pods).collect();
    let found = examine(&cluster, pod, &SchedulerProfile::default());
    let (node, victims) = found.preemption.unwrap_or_default();
    let names: Vec<String> = victims.into_iter().map(|pod| pod.name).collect();
    format!("{node}: {}", names.join(" "))
}

#[test]
fn victims_are_the_fewest_pods_of_the_lowest_priority() {
    let a = |name: &str, priority, cores| on("a", important(name, priority, cores));
    let b = |name: &str, priority, cores| on("b", important(name, priority, cores));
    let table = [
        ("nobody is less important", 2, vec![a("x", 9, 4), b("y", 10, 4)], ": "),
        ("the least important", 2, vec![a("x", 2, 4), b("y", 1, 4)], "b: y"),
        (
            "no more than needed",
            2,
            vec![a("x", 1, 1), a("y", 2, 1), a("z", 1, 2), b("w", 9, 4)],
            "a: z",
        ),
        ("one and not two", 4, vec![a("x", 1, 2), a("y", 1, 2), b("z", 1, 4)], "b: z"),
        (
            "those who are less important together",
            4,
            vec![a("x", 5, 3), a("y", 3, 1), b("z", 5, 3), b("w", 1, 1)],
            "b: z w",
        ),
        (
            "those who have started last",
            2,
            vec![
                started("2026-01-01T00:00:00Z", a("x", 1, 4)),
                started("2026-01-02T00:00:00Z", b("y", 1, 4)),
            ],
            "b: y",
        ),
        ("whose budget allows it", 2, vec![a("x", 1, 4), guard("x"), b("y", 2, 4)], "b: y"),
        (
            "whose budget allows it, on one node",
            2,
            vec![a("x", 1, 2), guard("x"), a("y", 2, 2), b("z", 9, 4)],
            "a: y",
        ),
        ("at last, others, too", 2, vec![a("x", 1, 4), guard("x"), b("y", 9, 4)], "a: x"),
    ];
    for (what, cores, pods, expected) in table {
        assert_eq!(preempted(pods, &important("new", 9, cores)), expected, "{what}");
    }
}

#[test]
fn preemption_happens_only_if_eviction_resolves_the_failure() {
    let there = || vec![on("a", important("x", 1, 4)), on("b", important("y", 1, 4))];
    let new = |spec: Value| with(important("new", 9, 2), json!({ "spec": spec }));
    let near = affinity("podAffinity", json!([app("y", "host")]));
    let table = [
        ("it may", json!({}), "a: x"),
        ("it must not", json!({ "preemptionPolicy": "Never" }), ": "),
        ("the node matches", json!({ "nodeSelector": { "host": "b" } }), "b: y"),
        ("no node matches", json!({ "nodeSelector": { "host": "c" } }), ": "),
        ("it would be alone then", near, ": "),
    ];
    for (what, spec, expected) in table {
        assert_eq!(preempted(there(), &new(spec)), expected, "{what}");
    }
    let apart = affinity("podAntiAffinity", json!([app("y", "host")]));
    let small = vec![on("a", important("x", 9, 4)), on("b", important("y", 1, 1))];
    assert_eq!(preempted(small, &new(apart)), "b: y", "anti-affinity is a reason, too");
}

/// Makes room on the last node, which it finds in `pre_filter`.
#[derive(Debug)]
struct Last;

impl Plugin for Last {
    type State = Option<String>;

    fn name(&self) -> &'static str {
        "Last"
    }

    fn pre_filter(
        &self,
        last: &mut Option<String>,
        _: PodView<'_>,
        cluster: &ClusterState,
    ) -> Result<(), Refusal> {
        *last = cluster.node_views().last().map(|node| node.name.clone());
        Ok(())
    }

    fn post_filter(
        &self,
        last: &mut Option<String>,
        _: PodView<'_>,
        _: &ClusterState,
    ) -> Option<Nomination> {
        Some(Nomination::new(last.clone()?, []))
    }
}

#[test]
fn post_filter_sees_the_state_of_pre_filter() {
    let cluster = ["a", "b"].map(|name| node(name, json!({})));
    let profile = SchedulerProfile::default().plugin(Last);
    let found = examine(&cluster, &important("new", 0, 99), &profile);
    assert_eq!(found.preemption, Some(("b".to_owned(), Vec::new())));
}

#[test]
fn preemption_never_crosses_nodes() {
    let there = [on("a", important("x", 1, 4)), on("b", important("y", 1, 1))];
    let cluster: Vec<Value> =
        [in_zone("a", "z"), in_zone("b", "z")].into_iter().chain(there).collect();
    let apart = affinity("podAntiAffinity", json!([app("y", "zone")]));
    for (host, expected) in [("a", None), ("b", Some("b"))] {
        let spec = with(apart.clone(), json!({ "nodeSelector": { "host": host } }));
        let new = with(important("new", 9, 2), json!({ "spec": spec }));
        let found = examine(&cluster, &new, &SchedulerProfile::default()).preemption;
        assert_eq!(found.as_ref().map(|(node, _)| node.as_str()), expected, "{found:?}");
    }
}

#[tokio::test]
async fn freed_resources_go_to_the_nominated_pod_of_highest_priority() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    world.create(on("a", important("old", 0, 4))).await;
    world.create(important("middle", 5, 4)).await;
    world.until(|all| is_terminating(all, "old").then_some(())).await;
    world.create(important("urgent", 9, 4)).await;
    world.waits("urgent").await;
    let urgent = world.cache.snapshot().object(&Pod::group_kind(), &key("urgent")).unwrap();
    assert_eq!(urgent.body["status"]["nominatedNodeName"], "a");
    let old = world.cache.snapshot().object(&Pod::group_kind(), &key("old")).unwrap();
    let conditions = &old.body["status"]["conditions"];
    assert_eq!(conditions[0]["reason"], "PreemptionByScheduler", "{conditions}");
    world.end("old").await;
    assert_eq!(world.bound("urgent").await, "a");
    world.idle().await;
    assert_eq!(node_of(&world.cache.snapshot(), "middle"), None);
}

/// Two full nodes, on one of which the pod `urgent` is preempting. Returns that node with its
/// victim, and the pod on the other node.
async fn preempting() -> (World, Task<()>, (&'static str, &'static str), &'static str) {
    let world = World::new(&[node("a", json!({})), node("b", json!({}))]).await;
    let scheduler = world.schedule(SchedulerProfile::default());
    for (name, node) in [("x", "a"), ("y", "b")] {
        world.create(on(node, important(name, 0, 4))).await;
    }
    world.create(important("urgent", 9, 4)).await;
    let victim = || ["x", "y"].into_iter().find(|pod| is_terminating(&world.cache.snapshot(), pod));
    let victim = world.until(|_| victim()).await;
    let (node, other) = if victim == "x" { ("a", "y") } else { ("b", "x") };
    (world, scheduler, (node, victim), other)
}

#[tokio::test]
async fn a_pod_does_not_preempt_again_while_its_victims_terminate() {
    let (world, _scheduler, (node, victim), other) = preempting().await;
    for _ in 0..5 {
        // It is tried again after each change.
        world.touch(node).await;
        world.clock.advance(Duration::from_secs(20));
        world.idle().await;
    }
    assert!(!is_terminating(&world.cache.snapshot(), other));
    world.end(victim).await;
    assert_eq!(world.bound("urgent").await, node);
}

#[tokio::test]
async fn a_pod_whose_nominated_node_is_deleted_evicts_others_instead() {
    let (world, _scheduler, (node, _), other) = preempting().await;
    for _ in 0..3 {
        // It is tried again because of the eviction, and then waits for the victim to end.
        world.clock.advance(Duration::from_secs(20));
        world.idle().await;
    }
    let (kind, gone) = (Node::group_kind(), ObjectKey::cluster(node));
    world.objects.delete(&kind, &gone, DeleteOptions::default()).await.unwrap();
    world.until(|all| is_terminating(all, other).then_some(())).await;
}
