use super::*;
use crate::testing::{World, config_map, deployment, find, key, pod, pod_on, service};
use quorate_resources::Change;
use quorate_store::{Store, Txn};
use serde_json::json;

fn namespace(finalizers: &serde_json::Value, deleting: bool) -> Arc<Object> {
    let mut object = crate::testing::object(json!({
        "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" },
        "spec": { "finalizers": finalizers },
    }));
    object.metadata.deletion_timestamp = deleting.then(|| "2026-01-01T00:00:00Z".to_owned());
    Arc::new(object)
}

/// All objects in a namespace.
fn contents(snapshot: &Snapshot, namespace: &str) -> Vec<Arc<Object>> {
    snapshot.kinds().flat_map(|kind| snapshot.objects_in(kind, namespace)).collect()
}

#[test]
fn only_a_namespace_that_is_being_deleted_is_emptied() {
    assert!(plan::is_waiting(&namespace(&json!(["kubernetes"]), true)));
    assert!(!plan::is_waiting(&namespace(&json!(["kubernetes"]), false)));
    assert!(!plan::is_waiting(&namespace(&json!(["someone/else"]), true)), "ours is done");
}

#[test]
fn only_our_own_finalizer_is_taken_off() {
    let namespace = namespace(&json!(["kubernetes", "someone/else"]), true);
    let Change::Update { object, .. } = plan::remove_finalizer(&namespace) else {
        panic!("an update")
    };
    assert_eq!(object.pointer("/spec/finalizers"), Some(&json!(["someone/else"])));
}

#[tokio::test]
async fn a_deleted_namespace_takes_its_pods_with_it_and_then_everything_else() {
    let objects =
        [deployment("web", 0), service("web"), pod_on("running", "n1"), pod("unbound", "web")];
    let (world, _running) = World::new().await.run(Namespaces, objects).await;
    world.delete("/Namespace", None, "shop").await;
    let terminates = |pods: &[Arc<Object>]| pods.len() == 1 && pods[0].metadata.is_deleting();
    world.pods_when("the running pod terminates", terminates).await;

    assert_eq!(contents(&world.settled().await, "shop").len(), 3, "all else waits for the pod");
    world.confirm_end("running").await;
    world.gone("/Namespace", "shop").await;
    let all = world.store.range(RangeRequest::prefix("/registry/")).await.unwrap();
    let left: Vec<String> =
        all.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()).collect();
    assert!(left.iter().all(|key| !key.contains("shop")), "{left:?}");
}

#[tokio::test]
async fn an_unreadable_object_blocks_namespace_deletion() {
    let world = World::new().await;
    world.store.txn(Txn::put("/registry/core/configmaps/shop/bad", "{")).await.unwrap();
    let (world, _running) = world.run(Namespaces, [service("web")]).await;
    world.delete("/Namespace", None, "shop").await;
    world.wait("it is empty to the eye", |s| contents(s, "shop").is_empty()).await;
    world.pass(Duration::from_secs(5)).await;
    assert!(find(&world.settled().await, "/Namespace", "shop").is_some());
}

fn condition(snapshot: &Snapshot, kind: &str) -> Option<(String, String)> {
    let namespace = find(snapshot, "/Namespace", "shop")?;
    let found = crate::objects::condition::holding(namespace.body.get("status")?, kind)?.clone();
    let text = |field: &str| found[field].as_str().unwrap().to_owned();
    Some((text("reason"), text("message")))
}

#[tokio::test]
async fn conditions_name_the_remaining_content_and_finalizers() {
    let mut held = service("held");
    held.metadata.finalizers.push("example.com/cleanup".to_owned());
    let (world, _running) = World::new().await.run(Namespaces, [held, service("free")]).await;
    world.delete("/Namespace", None, "shop").await;
    let (reason, message) =
        world.until("it says so", |s| condition(s, "NamespaceContentRemaining")).await;
    assert_eq!(reason, "SomeResourcesRemain");
    assert_eq!(message, "Some resources are remaining: services. has 1 resource instances");
    let told = world.until("it says so", |s| condition(s, "NamespaceFinalizersRemaining")).await;
    let words = "finalizers remaining: example.com/cleanup in 1 resource instances";
    assert!(told.1.ends_with(words), "{}", told.1);
    world.edit("/Service", key("held"), |held| held.metadata.finalizers.clear()).await;

    world.gone("/Namespace", "shop").await;
}

#[tokio::test]
async fn many_objects_are_deleted_in_few_reconciles() {
    let world = World::new().await;
    let create = |at: usize| vec![Change::Create(config_map(&format!("m{at}")))];
    let made = world.objects.commit_each((0..5000).map(create).collect()).await.unwrap();
    assert!(made.iter().all(Result::is_ok));
    world.settled().await;
    let running = world.start(vec![Arc::new(Namespaces)]);
    world.delete("/Namespace", None, "shop").await;

    world.gone("/Namespace", "shop").await;
    let calls = crate::testing::calls(&running)["namespace"];
    assert!(calls < 20, "{calls} calls for 5000 objects");
}
