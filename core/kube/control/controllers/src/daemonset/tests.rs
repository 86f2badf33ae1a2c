use super::*;
use crate::objects::field::number;
use crate::testing::{
    World, denying, images, key, kind, pods, with_pod_field, with_spec, workload,
};
use serde_json::{Value, json};
use std::sync::Arc;

pub(super) fn daemon_set(spec: &Value) -> Object {
    with_spec(workload("DaemonSet", "log", "log:1"), spec)
}

fn nodes_of(pods: &[Arc<Object>]) -> Vec<&str> {
    let mut nodes: Vec<&str> = pods.iter().map(|pod| text(pod, "/spec/nodeName")).collect();
    nodes.sort_unstable();
    nodes
}

/// The controller with these nodes and the set `log`.
async fn start(nodes: &[&str], spec: &Value) -> (World, quorate_reconcile::Running) {
    World::with_nodes(nodes).await.run(DaemonSets::default(), [daemon_set(spec)]).await
}

fn complete(status: &Value, count: i64) -> bool {
    let is = |field: &str| status[field] == count;
    is("desiredNumberScheduled") && is("updatedNumberScheduled") && is("numberAvailable")
}

#[tokio::test]
async fn a_rejected_pod_does_not_block_other_nodes() {
    let on_n1 = denying("no", |new, old| old.is_none() && text(new, "/spec/nodeName") == "n1");
    let world = World::with_nodes(&["n1", "n2", "n3"]).await.with_admission(on_n1);
    let _running = world.start(vec![Arc::new(DaemonSets::default())]);
    world.create(daemon_set(&json!({}))).await;
    world.pods_when("on the others", |pods| nodes_of(pods) == ["n2", "n3"]).await;
    world.node("n4").await;
    world.pods_when("on a new one", |pods| nodes_of(pods) == ["n2", "n3", "n4"]).await;
    world.status_when("apps/DaemonSet", "log", |it| it["desiredNumberScheduled"] == 4).await;
}

#[tokio::test]
async fn every_node_that_fits_has_one_pod() {
    let world = World::with_nodes(&["n1", "n2", "n3"]).await;
    world.label("/Node", ObjectKey::cluster("n1"), "disk", "fast").await;
    world.label("/Node", ObjectKey::cluster("n2"), "disk", "fast").await;
    let affinity = json!({ "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{ "matchExpressions": [
            { "key": "disk", "operator": "In", "values": ["fast"] },
        ] }],
    } } });
    world.create(with_pod_field(daemon_set(&json!({})), "affinity", affinity)).await;
    let _running = world.start(vec![Arc::new(DaemonSets::default())]);
    let _fleet = world.fleet(&["n1", "n2", "n3"]);
    world.pods_when("on the fast ones", |pods| nodes_of(pods) == ["n1", "n2"]).await;
    world.status_when("apps/DaemonSet", "log", |status| complete(status, 2)).await;
    world.label("/Node", ObjectKey::cluster("n3"), "disk", "fast").await;
    world.pods_when("and on the third", |pods| nodes_of(pods) == ["n1", "n2", "n3"]).await;
    world.label("/Node", ObjectKey::cluster("n1"), "disk", "slow").await;
    world.pods_when("not on the slow one", |pods| nodes_of(pods) == ["n2", "n3"]).await;
    world.set_taints("n2", json!([{ "key": "gpu", "effect": "NoSchedule" }])).await;
    let status = |status: &Value| status["numberMisscheduled"] == 1;
    world.status_when("apps/DaemonSet", "log", status).await;
    assert_eq!(nodes_of(&world.pods().await), ["n2", "n3"], "it may stay");
    world.set_taints("n2", json!([{ "key": "gpu", "effect": "NoExecute" }])).await;
    world.pods_when("it is driven out", |pods| nodes_of(pods) == ["n3"]).await;
}

#[tokio::test]
async fn a_cordoned_node_keeps_its_daemon_and_gets_one() {
    let world = World::with_nodes(&["n1"]).await;
    let cordon = |node: &mut Object| {
        edit::set_field(node, &["spec", "unschedulable"], json!(true));
        let taint = json!([{ "key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule" }]);
        edit::set_field(node, &["spec", "taints"], taint);
    };
    world.edit("/Node", ObjectKey::cluster("n1"), cordon).await;
    let (world, _running) = world.run(DaemonSets::default(), [daemon_set(&json!({}))]).await;
    let made = world.pods_when("one", |pods| nodes_of(pods) == ["n1"]).await;
    let tolerations = made[0].pointer("/spec/tolerations").unwrap().to_string();
    assert!(tolerations.contains("node.kubernetes.io/unschedulable"), "{tolerations}");
}

#[tokio::test]
async fn an_update_leaves_one_node_at_a_time_without_a_pod() {
    let (world, _running) = start(&["n1", "n2", "n3"], &json!({})).await;
    let _fleet = world.fleet(&["n1", "n2", "n3"]);
    world.status_when("apps/DaemonSet", "log", |status| complete(status, 3)).await;
    let (_, mut changes) = world.cache.subscribe();
    world.set_image("apps/DaemonSet", "log", "log:2").await;
    loop {
        let snapshot = changes.next().await.unwrap().snapshot;
        let serving = crate::testing::serving(&snapshot);
        assert!(serving >= 2, "{serving} serve at {}", snapshot.revision());
        if images(&pods(&snapshot)) == ["log:2"; 3] && serving == 3 {
            break;
        }
    }
    let status = world.status_when("apps/DaemonSet", "log", |status| complete(status, 3)).await;
    assert_eq!(status["observedGeneration"], 2);
    let cause = "kubernetes.io/change-cause";
    let revisions = |snapshot: &Snapshot| {
        let all = snapshot.objects_in(&kind("apps/ControllerRevision"), "shop");
        let told = |one: &Object| one.metadata.annotations.get(cause).cloned();
        let mut causes: Vec<_> = all.map(|one| (number(&one, "/revision"), told(&one))).collect();
        causes.sort();
        causes
    };
    assert_eq!(revisions(&world.settled().await), [(1, None), (2, None)]);
    world.set_image("apps/DaemonSet", "log", "log:1").await;
    world.wait("the first is the third", |s| revisions(s) == [(2, None), (3, None)]).await;
    world.annotate("apps/DaemonSet", key("log"), cause, "it leaked").await;
    let expected = [(2, None), (3, Some("it leaked".to_owned()))];
    world.wait("the history says why", |s| revisions(s) == expected).await;
}

#[tokio::test]
async fn max_surge_makes_the_new_pod_ready_before_the_old_one_is_deleted() {
    let strategy = json!({ "updateStrategy": { "type": "RollingUpdate",
        "rollingUpdate": { "maxSurge": 1, "maxUnavailable": 0 } } });
    let (world, _running) = start(&["n1", "n2"], &strategy).await;
    let _fleet = world.fleet(&["n1", "n2"]);
    world.status_when("apps/DaemonSet", "log", |status| complete(status, 2)).await;
    let (_, mut changes) = world.cache.subscribe();
    world.set_image("apps/DaemonSet", "log", "log:2").await;
    loop {
        let snapshot = changes.next().await.unwrap().snapshot;
        let all = pods(&snapshot);
        let serving = crate::testing::serving(&snapshot);
        let alive = all.iter().filter(|pod| !pod.metadata.is_deleting()).count();
        assert!(serving >= 2 && alive <= 3, "{serving} of {alive} at {}", snapshot.revision());
        if serving == 2 && images(&all) == ["log:2"; 2] {
            break;
        }
    }
}

#[tokio::test]
async fn on_delete_updates_a_pod_only_when_it_is_deleted() {
    let (world, _running) =
        start(&["n1"], &json!({ "updateStrategy": { "type": "OnDelete" } })).await;
    let _fleet = world.fleet(&["n1"]);
    world.status_when("apps/DaemonSet", "log", |status| complete(status, 1)).await;
    world.set_image("apps/DaemonSet", "log", "log:2").await;
    world.status_when("apps/DaemonSet", "log", |status| status["observedGeneration"] == 2).await;
    let old = world.pods().await;
    assert_eq!(old[0].pointer("/spec/containers/0/image"), Some(&json!("log:1")));
    world.delete("/Pod", Some("shop"), &old[0].metadata.name).await;
    world.status_when("apps/DaemonSet", "log", |status| complete(status, 1)).await;
}

#[tokio::test]
async fn failed_daemon_pods_are_replaced_with_backoff() {
    let (world, _running) = start(&["n1", "n2"], &json!({})).await;
    let first = world.pods_when("on both", |pods| nodes_of(pods) == ["n1", "n2"]).await;
    // That the others are ready does not shorten the wait.
    let other = first[0].metadata.name.clone();
    world.set_pod_status(&other, crate::testing::running_status(&other)).await;
    let mut seen = BTreeSet::from([other]);
    for round in 0..3 {
        let known = seen.clone();
        let is_new = |pod: &&Arc<Object>| !known.contains(&pod.metadata.name);
        let fresh = |pods: &[Arc<Object>]| pods.len() == 2 && pods.iter().any(|pod| is_new(&pod));
        if round == 2 {
            world.pass(Duration::from_millis(500)).await;
            assert!(!fresh(&world.pods().await), "it waits a second");
            world.pass(Duration::from_secs(1)).await;
        }
        let pods = world.pods_when("a new one", fresh).await;
        let name = pods.iter().find(is_new).unwrap().metadata.name.clone();
        world.set_pod_status(&name, json!({ "phase": "Failed" })).await;
        seen.insert(name);
    }
}

#[tokio::test]
async fn a_change_of_one_node_leaves_the_others_alone() {
    let (world, _running) = start(&["n1", "n2", "n3"], &json!({ "minReadySeconds": 20 })).await;
    let _fleet = world.fleet(&["n1", "n2", "n3", "n4"]);
    let ready = |count: i64| move |status: &Value| status["numberReady"] == count;
    let early = world.status_when("apps/DaemonSet", "log", ready(3)).await;
    assert!(early.get("numberAvailable").is_none(), "{early}");
    world.pass(Duration::from_secs(12)).await;
    world.node("n4").await;
    world.status_when("apps/DaemonSet", "log", ready(4)).await;
    world.pass(Duration::from_secs(10)).await;
    let three = |status: &Value| status["numberAvailable"] == 3;
    world.status_when("apps/DaemonSet", "log", three).await;
    world.delete("/Node", None, "n2").await;
    world.pods_when("one goes with its node", |pods| nodes_of(pods) == ["n1", "n3", "n4"]).await;
    world.pass(Duration::from_secs(12)).await;
    world.status_when("apps/DaemonSet", "log", |status| complete(status, 3)).await;
}
