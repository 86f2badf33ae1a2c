use super::deletion_order::DeletionOrder;
use super::plan::{Candidate, Phase, Scale};
use super::timing::Timing;
use super::*;
use crate::testing::{World, at, calls, denying, deployment, key, pod, replica_set};
use proptest::prelude::*;
use quorate_seams::Monotonic;
use serde_json::json;
use std::collections::BTreeSet;

fn candidate(name: &str) -> Candidate {
    Candidate {
        name: name.to_owned(),
        node: Some("n1".to_owned()),
        phase: Phase::Running,
        ready: true,
        deletion_cost: 0,
        ready_since: Some("2026-01-01T00:00:00Z".to_owned()),
        restarts: 0,
        created: Some("2026-01-01T00:00:00Z".to_owned()),
    }
}

/// The positions of the pods that are deleted first.
fn deleted(pods: &[Candidate], count: usize) -> Vec<usize> {
    let mut order = DeletionOrder::default();
    pods.iter().for_each(|pod| order.insert(pod.clone()));
    let names = order.first(count);
    assert_eq!(order.first(count), names);
    names.iter().map(|name| pods.iter().position(|pod| pod.name == *name).unwrap()).collect()
}

#[test]
fn scale_down_deletes_the_least_valuable_pod_first() {
    let healthy = candidate("healthy");
    let later = || Some("2026-01-02T00:00:00Z".to_owned());
    let table = [
        ("unassigned", Candidate { node: None, ..candidate("x") }),
        ("pending", Candidate { phase: Phase::Pending, ..candidate("x") }),
        ("not ready", Candidate { ready: false, ..candidate("x") }),
        ("cheap", Candidate { deletion_cost: -1, ..candidate("x") }),
        ("restarted", Candidate { restarts: 1, ..candidate("x") }),
        ("ready later", Candidate { ready_since: later(), ..candidate("x") }),
        ("younger", Candidate { created: later(), ..candidate("x") }),
    ];
    for (what, worse) in table {
        assert_eq!(deleted(&[healthy.clone(), worse.clone()], 1), [1], "{what}");
        assert_eq!(deleted(&[worse, healthy.clone()], 1), [0], "{what}");
    }
}

#[test]
fn pods_that_share_a_node_go_before_pods_that_are_alone() {
    let on = |name: &str, node: &str| Candidate { node: Some(node.to_owned()), ..candidate(name) };
    let pods = [on("a", "n1"), on("b", "n1"), on("c", "n1"), on("d", "n2"), on("e", "n3")];
    let places = deleted(&pods, 2);
    assert!(places.iter().all(|at| pods[*at].node.as_deref() == Some("n1")), "{places:?}");
}

#[test]
fn a_step_is_no_larger_than_its_limit() {
    assert_eq!(plan::scale(0, 1000, 500), Scale::Add(500));
    assert_eq!(plan::scale(700, 0, 500), Scale::Remove(500));
    assert_eq!(plan::scale(1, 1, 500), Scale::Keep);
}

proptest! {
    #[test]
    fn scale_down_keeps_ready_pods(
        pods in prop::collection::vec((0u8..4, any::<bool>()), 0..40),
        wanted in 0usize..40,
    ) {
        let candidates: Vec<Candidate> = pods
            .iter()
            .enumerate()
            .map(|(at, (node, ready))| Candidate {
                node: Some(format!("n{node}")),
                ready: *ready,
                ..candidate(&format!("p{at}"))
            })
            .collect();
        match plan::scale(candidates.len(), wanted, 100) {
            Scale::Keep => prop_assert_eq!(candidates.len(), wanted),
            Scale::Add(count) => prop_assert_eq!(candidates.len() + count, wanted),
            Scale::Remove(count) => {
                let places = deleted(&candidates, count);
                let gone: BTreeSet<usize> = places.iter().copied().collect();
                prop_assert_eq!(gone.len(), places.len());
                prop_assert_eq!(candidates.len() - gone.len(), wanted);
                let ready = candidates.iter().filter(|pod| pod.ready).count();
                let left = (0..candidates.len()).filter(|at| !gone.contains(at));
                let ready_left = left.clone().filter(|at| candidates[*at].ready).count();
                prop_assert_eq!(ready_left, ready.min(wanted));
            }
        }
    }
}

#[test]
fn repeatedly_failing_pods_are_replaced_with_backoff() {
    let mut timing = Timing::default();
    assert_eq!(timing.may_replace(at(0)), Ok(()));
    timing.replaced(at(0));
    assert_eq!(timing.may_replace(at(0)), Err(Duration::from_secs(1)));
    timing.replaced(at(1));
    assert_eq!(timing.may_replace(at(1)), Err(Duration::from_secs(2)));
    timing.reset_backoff();
    assert_eq!(timing.may_replace(at(1)), Ok(()));
}

#[test]
fn slow_status_writes_delay_the_next_reconcile() {
    let at = |millis: u64| Monotonic(Duration::from_millis(millis));
    let mut timing = Timing::default();
    assert_eq!(timing.rest(at(0)), None);
    for (took, rest) in [(0, None), (2, Some(8)), (1000, Some(50))] {
        timing.status_written(at(0), at(took));
        assert_eq!(timing.rest(at(took)), rest.map(Duration::from_millis));
        assert_eq!(timing.rest(at(took + 50)), None);
    }
}

#[test]
fn zero_counts_are_left_out_of_the_status() {
    let counts = Counts { replicas: 2, ready: 1, ..Counts::default() };
    let expected = json!({ "replicas": 2, "readyReplicas": 1, "observedGeneration": 4 });
    assert_eq!(status::status(counts, Some(4)), expected);
}

#[tokio::test]
async fn a_set_makes_its_pods_in_one_transaction() {
    let world = World::new().await;
    let before = world.revision();
    let (world, running) = world.run(ReplicaSets::default(), [replica_set("web", 5)]).await;
    let pods = world.pods_when("five pods", |pods| pods.len() == 5).await;
    let revisions: BTreeSet<_> = pods.iter().map(|pod| pod.metadata.resource_version).collect();
    assert_eq!(revisions.len(), 1, "one revision for all");
    assert!(pods.iter().all(|pod| pod.metadata.controller().is_some_and(|c| c.name == "web")));
    let is_counted =
        |status: &serde_json::Value| status["replicas"] == 5 && status["terminatingReplicas"] == 0;
    world.status_when("apps/ReplicaSet", "web", is_counted).await;
    assert!(world.revision().0 <= before.0 + 3, "created, pods with status, and at most one more");
    running.stop().await;
}

#[tokio::test]
async fn orphans_are_adopted_and_mismatching_pods_released() {
    let world = World::new().await;
    let orphan = world.create(pod("orphan", "web")).await;
    let (world, _running) = world.run(ReplicaSets::default(), [replica_set("web", 2)]).await;
    let pods = world.pods_when("two owned pods", |pods| {
        pods.len() == 2 && pods.iter().all(|pod| pod.metadata.controller().is_some())
    });
    let pods = pods.await;
    assert!(pods.iter().any(|pod| pod.metadata.uid == orphan.metadata.uid), "it was adopted");
    world.label("/Pod", key("orphan"), "app", "x").await;
    let is_free =
        |it: &Arc<Object>| it.metadata.name == "orphan" && it.metadata.controller().is_none();
    world.pods_when("released and replaced", |all| all.len() == 3 && all.iter().any(is_free)).await;
}

#[tokio::test]
async fn pods_that_ended_are_deleted_and_replaced() {
    let (world, _running) =
        World::new().await.run(ReplicaSets::default(), [replica_set("web", 2)]).await;
    let pods = world.pods_when("two pods", |pods| pods.len() == 2).await;
    let failed = pods[0].metadata.name.clone();
    world.set_pod_status(&failed, json!({ "phase": "Failed" })).await;
    world.gone("/Pod", &failed).await;
    world.pods_when("it is replaced", |pods| pods.len() == 2).await;
}

#[tokio::test]
async fn nothing_is_made_in_a_namespace_that_is_being_deleted() {
    let world = World::new().await;
    world.create(deployment("other", 1)).await;
    let set = world.create(replica_set("web", 2)).await;
    world.delete("/Namespace", None, "shop").await;
    let snapshot = world.settled().await;
    let set = snapshot.get::<ReplicaSet>(&set.key()).unwrap();
    let selector = select::from_spec(&set.spec.selector).unwrap();
    let view = View { snapshot: &snapshot, set: &set, selector: &selector, now: at(0) };
    let mut owned = view.evaluate_all(&mut OwnedPods::default());
    let step = ReplicaSets::default().step(&set.object.key(), view, &mut owned);
    assert_eq!(step.create, 0, "{step:?}");
}

#[tokio::test]
async fn many_large_pods_take_as_many_transactions_as_they_need() {
    let mut set = replica_set("web", 400);
    let path = ["spec", "template", "metadata", "annotations"];
    edit::set_field(&mut set, &path, json!({ "notes": "x".repeat(6_000) }));
    let (world, _running) = World::new().await.run(ReplicaSets::default(), [set]).await;
    world.pods_when("400 pods", |pods| pods.len() == 400).await;
}

#[tokio::test]
async fn a_large_set_grows_and_shrinks_in_few_calls() {
    let (world, running) =
        World::new().await.run(ReplicaSets::default(), [replica_set("web", 2000)]).await;
    world.pods_when("all pods", |pods| pods.len() == 2000).await;
    world.status_when("apps/ReplicaSet", "web", |status| status["replicas"] == 2000).await;
    world.set_spec("apps/ReplicaSet", "web", &["replicas"], json!(0)).await;
    world.pods_when("none", <[_]>::is_empty).await;
    world.status_when("apps/ReplicaSet", "web", |status| status["replicas"] == 0).await;
    let calls = calls(&running)["replicaset"];
    assert!(calls < 50, "{calls} calls for 4000 changes");
}

/// The message of the condition with which sets and deployments report rejected pods.
fn failure(status: &serde_json::Value) -> Option<String> {
    let condition = crate::objects::condition::holding(status, "ReplicaFailure")?;
    assert_eq!(condition["reason"], "FailedCreate");
    Some(condition["message"].as_str()?.to_owned())
}

#[tokio::test]
async fn rejected_pods_set_replica_failure_without_a_hot_loop() {
    let refusing = denying("not today", |new, old| old.is_none() && new.kind == "Pod");
    let world = World::new().await.with_admission(refusing.clone());
    let controllers: Vec<Arc<dyn Reconciler>> =
        vec![Arc::new(ReplicaSets::default()), Arc::new(crate::deployment::Deployments::default())];
    let running = world.start(controllers);
    world.create(deployment("web", 30)).await;
    let told = |status: &serde_json::Value| failure(status).is_some();
    let status = world.status_when("apps/Deployment", "web", told).await;
    let message = failure(&status).unwrap();
    assert!(message.contains("Error creating") && message.contains("not today"), "{message}");
    world.event("FailedCreate").await;
    for _ in 0..200 {
        tokio::task::yield_now().await;
    }
    assert!(calls(&running)["replicaset"] < 10, "{:?}", calls(&running));
    refusing.is_set.store(false, std::sync::atomic::Ordering::SeqCst);
    world.pass(Duration::from_secs(40)).await;
    world.pods_when("all are made", |pods| pods.len() == 30).await;
    world.status_when("apps/Deployment", "web", |status| failure(status).is_none()).await;
}
