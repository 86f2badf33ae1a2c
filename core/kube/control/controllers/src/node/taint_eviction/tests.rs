use super::*;
use crate::testing::{World, pod_on, with_spec};
use serde_json::{Value, json};

const SECOND: Duration = Duration::from_secs(1);

fn options() -> NodeLifecycleOptions {
    NodeLifecycleOptions { grace: 40 * SECOND, evict_after: 20 * SECOND }
}

fn bound(name: &str, node: &str, tolerations: Value) -> Object {
    with_spec(pod_on(name, node), &json!({ "tolerations": tolerations }))
}

/// The pods that are being deleted. There is no agent to confirm their end in these tests.
fn leaving(pods: &[Arc<Object>]) -> Vec<&str> {
    let leaving = pods.iter().filter(|pod| pod.metadata.is_deleting());
    leaving.map(|pod| pod.metadata.name.as_str()).collect()
}

#[tokio::test]
async fn a_no_execute_taint_evicts_pods_after_their_toleration_seconds() {
    let world = World::with_nodes(&["n1", "n2"]).await;
    let for_ever = json!([{ "key": "gone", "operator": "Exists", "effect": "NoExecute" }]);
    let mut later = for_ever.clone();
    later[0]["tolerationSeconds"] = json!(30);
    world.create(bound("at-once", "n1", json!([]))).await;
    world.create(bound("for-ever", "n1", for_ever)).await;
    world.create(bound("later", "n1", later)).await;
    world.create(bound("elsewhere", "n2", json!([]))).await;
    let _running = world.start(vec![Arc::new(TaintEvictions::new(options()))]);
    world.set_taints("n1", json!([{ "key": "gone", "effect": "NoExecute" }])).await;
    let all = world.pods_when("one leaves", |pods| leaving(pods) == ["at-once"]).await;
    let status = all[0].body["status"].clone();
    let target = crate::objects::condition::holding(&status, "DisruptionTarget").unwrap();
    assert_eq!(target["reason"], "DeletionByTaintManager");
    assert_eq!(all[0].metadata.deletion_grace_period_seconds, Some(30), "it may end in peace");
    world.pass(20 * SECOND).await;
    assert_eq!(leaving(&world.pods().await), ["at-once"]);
    world.pass(15 * SECOND).await;
    world.pods_when("its time is over", |pods| leaving(pods) == ["at-once", "later"]).await;
    world.create(bound("newcomer", "n1", json!([]))).await;
    world
        .pods_when("pods that come later", |pods| leaving(pods) == ["at-once", "later", "newcomer"])
        .await;
}

#[tokio::test]
async fn a_pod_stays_if_the_taint_is_removed_before_its_time() {
    let world = World::with_nodes(&["n1"]).await;
    let toleration =
        json!([{ "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 30 }]);
    world.create(bound("patient", "n1", toleration)).await;
    let _running = world.start(vec![Arc::new(TaintEvictions::new(options()))]);
    let taints = json!([{ "key": "gone", "effect": "NoExecute" }]);
    world.set_taints("n1", taints.clone()).await;
    world.pass(20 * SECOND).await;
    world.set_taints("n1", json!([])).await;
    let message = "Cancelling deletion of Pod shop/patient";
    world.event_when("it is told", |event| event.body["message"] == message).await;
    world.pass(20 * SECOND).await;
    assert_eq!(leaving(&world.pods().await), [""; 0]);
    world.set_taints("n1", taints).await;
    world.pass(20 * SECOND).await;
    assert_eq!(leaving(&world.pods().await), [""; 0], "its time starts anew");
    world.pass(15 * SECOND).await;
    world.pods_when("it is over now", |pods| leaving(pods) == ["patient"]).await;
}

#[tokio::test]
async fn pods_stay_for_a_while_on_a_node_that_is_not_ready() {
    let world = World::with_nodes(&["n1"]).await;
    world.create(bound("web", "n1", json!([]))).await;
    let nodes = crate::node::Nodes::new(options());
    let _running = world.start(vec![Arc::new(nodes), Arc::new(TaintEvictions::new(options()))]);
    let mut node = world.objects.get(&nodes::kind(), &ObjectKey::cluster("n1")).await.unwrap();
    node.body["status"]["conditions"][0]["status"] = json!("False");
    world.objects.update_status(node).await.unwrap();
    world.object_when("/Node", "n1", |node| !taints::evicting(node).is_empty()).await;
    for _ in 0..5 {
        world.renew("n1").await;
        world.pass(3 * SECOND).await;
    }
    assert_eq!(leaving(&world.pods().await), [""; 0]);
    world.renew("n1").await;
    world.pass(10 * SECOND).await;
    world.pods_when("it leaves", |pods| leaving(pods) == ["web"]).await;
}
