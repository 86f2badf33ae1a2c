//! The pods of a lost node, with all controllers.

use super::{options, pass, staying};
use crate::node::{Nodes, lease_key, taints};
use crate::objects::edit;
use crate::testing::{World, annotated, deployment, kind, manifest, pod_on, replica_set};
use crate::{ControllerOptions, Quotas, all};
use quorate_kinds::failover;
use quorate_reconcile::{Context, Reconciler, Running};
use quorate_resources::Object;
use quorate_types::ObjectKey;
use serde_json::{Value, json};
use std::sync::Arc;

const OTHERS: &[&str] = &["n2", "n3"];

async fn cluster() -> (World, Running) {
    let world = World::with_nodes(&["n1", "n2", "n3"]).await.with_admission(Arc::new(Quotas));
    let running = world.start(all(ControllerOptions::default().node(options())));
    (world, running)
}

/// A cluster in which the only pod of a StatefulSet is on `n1`.
async fn with_database(annotations: Value, grace: u32) -> (World, Running, Arc<Object>) {
    let (world, running) = cluster().await;
    let mut set = replica_set("db", 1);
    set.kind = "StatefulSet".to_owned();
    let template = &mut set.body["spec"]["template"];
    template["metadata"]["annotations"] = annotations;
    template["spec"]["terminationGracePeriodSeconds"] = json!(grace);
    world.create(set).await;
    let pod = world.pods_when("its pod exists", |pods| pods.len() == 1).await.remove(0);
    world.edit_pod("db-0", |pod| pod.body["spec"]["nodeName"] = json!("n1")).await;
    (world, running, pod)
}

async fn stranded(world: &World) -> Arc<Object> {
    let is_stranded =
        |pods: &[Arc<Object>]| pods.len() == 1 && crate::objects::pods::is_stranded(&pods[0]);
    world.pods_when("it is terminating", is_stranded).await.remove(0)
}

async fn replaced(world: &World, old: &Object) {
    let is_new = |pods: &[Arc<Object>]| pods.len() == 1 && pods[0].metadata.uid != old.metadata.uid;
    world.pods_when("it has a successor", is_new).await;
}

fn enforced() -> Value {
    let conditions = json!([{ "type": failover::CONDITION, "status": "True" }]);
    json!({ "phase": "Running", "startTime": "2026-01-01T00:00:00Z", "conditions": conditions })
}

#[tokio::test]
async fn a_stateful_pod_is_replaced_only_after_confirmation_node_deletion_or_out_of_service() {
    for (way_out, grace) in [("confirms", 30), ("deleted", 30), ("out of service", 0)] {
        let (world, _running, old) = with_database(json!({}), grace).await;
        pass(&world, 120, OTHERS).await;
        let pod = stranded(&world).await;
        assert_eq!(pod.metadata.uid, old.metadata.uid, "{way_out}");
        let message = pod.pointer("/status/message").and_then(Value::as_str).unwrap();
        for words in ["confirms", "kubectl delete node n1", "n1 node.kubernetes.io/out-of-service="]
        {
            assert!(message.contains(words), "{message}");
        }
        match way_out {
            "confirms" => world.confirm_end("db-0").await,
            "deleted" => {
                world.delete("/Node", None, "n1").await;
                pass(&world, 16, OTHERS).await;
            }
            _ => declare_out_of_service(&world).await,
        }
        replaced(&world, &old).await;
    }
}

async fn declare_out_of_service(world: &World) {
    let taint = json!({ "key": taints::OUT_OF_SERVICE, "effect": "NoExecute" });
    let add = |node: &mut Object| {
        edit::push(node.body.entry("spec").or_insert(Value::Null), "taints", taint.clone());
    };
    world.edit("/Node", ObjectKey::cluster("n1"), add).await;
}

#[tokio::test]
async fn out_of_service_evicts_at_once_but_releases_only_if_the_node_is_not_ready() {
    let (world, _running, old) = with_database(json!({}), 30).await;
    declare_out_of_service(&world).await;
    world.pods_when("it is evicted", |pods| staying(pods).is_empty()).await;
    pass(&world, 6, &["n1", "n2", "n3"]).await;
    assert_eq!(world.pods().await[0].metadata.uid, old.metadata.uid);
    pass(&world, 14, OTHERS).await;
    replaced(&world, &old).await;
}

#[tokio::test]
async fn a_pod_fails_over_after_its_deadline_and_the_margin() {
    let (world, _running, old) = with_database(json!({ failover::AFTER_SECONDS: "50" }), 30).await;
    world.set_pod_status("db-0", enforced()).await;
    pass(&world, 2, &["n1", "n2", "n3"]).await;
    pass(&world, 62, OTHERS).await;
    assert_eq!(stranded(&world).await.metadata.uid, old.metadata.uid, "after 64 of 65 s");
    pass(&world, 8, OTHERS).await;
    replaced(&world, &old).await;
}

#[tokio::test]
async fn a_pod_does_not_fail_over_if_the_cache_lacks_a_renewal() {
    let world = World::with_nodes(&["n1", "n2"]).await;
    world.create(annotated(pod_on("db-0", "n1"), failover::AFTER_SECONDS, "10")).await;
    world.set_pod_status("db-0", enforced()).await;
    world.delete("/Pod", Some("shop"), "db-0").await;
    let controller = Nodes::new(options());
    let reconcile = async |snapshot, node: &str| {
        let cx = Context::new("test", snapshot, world.objects.clone());
        controller.reconcile(&cx, &ObjectKey::cluster(node)).await.unwrap();
    };
    // The node is seen, marked with the condition, and tainted.
    for _ in 0..3 {
        reconcile(world.settled().await, "n1").await;
        pass(&world, 20, &["n2"]).await;
    }
    let stale = world.settled().await;
    reconcile(stale.clone(), "n2").await;
    world.renew("n1").await;
    reconcile(stale.clone(), "n1").await;
    assert_eq!(world.pods().await.len(), 1);
    let former = stale.object(&kind("coordination.k8s.io/Lease"), &lease_key("n1")).unwrap();
    let undo = |lease: &mut Object| lease.body.clone_from(&former.body);
    world.edit("coordination.k8s.io/Lease", lease_key("n1"), undo).await;
    reconcile(stale, "n1").await;
    assert_eq!(world.pods().await.len(), 0, "nothing but the renewal has kept it");
}

#[tokio::test]
async fn a_pod_that_is_bound_to_a_lost_node_gets_its_own_time() {
    let (world, _running) = cluster().await;
    pass(&world, 60, OTHERS).await;
    world.create(pod_on("late", "n1")).await;
    pass(&world, 16, OTHERS).await;
    assert_eq!(staying(&world.pods().await), ["late"]);
    pass(&world, 12, OTHERS).await;
    stranded(&world).await;
}

#[tokio::test]
async fn a_full_quota_does_not_keep_a_deployment_from_recovering() {
    let (world, _running) = cluster().await;
    let spec = json!({ "hard": { "pods": "1" } });
    world.create(manifest("v1", "ResourceQuota", "small", spec)).await;
    world.status_when("/ResourceQuota", "small", |status| status["used"].is_object()).await;
    world.create(deployment("web", 1)).await;
    let old = world.pods_when("one pod", |pods| pods.len() == 1).await.remove(0);
    world.edit_pod(&old.metadata.name, |pod| pod.body["spec"]["nodeName"] = json!("n1")).await;
    pass(&world, 60, OTHERS).await;
    let is_replaced = |pods: &[Arc<Object>]| pods.len() == 2 && staying(pods).len() == 1;
    world.pods_when("it is replaced", is_replaced).await;
}
