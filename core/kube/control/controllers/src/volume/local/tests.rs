use super::*;
use crate::objects::field::text;
use crate::testing::{World, key, object, pod_with_claim, volume_claim, with_spec, with_uid};
use crate::volume::{Protection, Volumes};
use quorate_kinds::StorageClass;

const CLAIM: &str = "/PersistentVolumeClaim";
const VOLUME: &str = "/PersistentVolume";

/// Waits until the claim is bound; returns its volume.
async fn volume_of(world: &World, claim: &str) -> Arc<Object> {
    let is_bound = |object: &Object| text(object, "/status/phase") == "Bound";
    let claim = world.object_when(CLAIM, claim, is_bound).await;
    world.object_when(VOLUME, text(&claim, "/spec/volumeName"), is_bound).await
}

/// The controllers with two nodes and the claim `data`.
async fn world() -> (World, quorate_reconcile::Running) {
    let world = World::with_nodes(&["n1", "n2"]).await;
    // Agents label their nodes; a node created by hand may lack the label.
    world.label("/Node", ObjectKey::cluster("n2"), "kubernetes.io/hostname", "n2").await;
    let running = world.start(vec![
        Arc::new(Volumes),
        Arc::new(Protection),
        Arc::new(LocalProvisioner),
        Arc::new(LocalClass),
    ]);
    world.create(volume_claim("data", "1Gi")).await;
    (world, running)
}

#[tokio::test]
async fn a_claim_has_its_volume_on_the_selected_node_until_it_is_deleted() {
    let (world, _running) = world().await;
    world.create(pod_with_claim("web", "data")).await;
    world.object_when(CLAIM, "data", |it| quorate_kinds::storage_class(it) == Some("local")).await;
    world.annotate(CLAIM, key("data"), SELECTED_NODE, "n2").await;
    let volume = volume_of(&world, "data").await;
    let spec = &volume.body["spec"];
    let name = &volume.metadata.name;
    assert_eq!(spec["local"]["path"], format!("volumes/{name}"));
    assert_eq!(spec["capacity"]["storage"], "1Gi");
    assert_eq!(spec["storageClassName"], "local");
    let term = "/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/0";
    let here = json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": ["n2"] });
    assert_eq!(volume.pointer(term), Some(&here));

    world.set_spec(CLAIM, "data", &["resources", "requests", "storage"], json!("3Gi")).await;
    let grown = |status: &Value| status["capacity"]["storage"] == "3Gi";
    world.status_when(CLAIM, "data", grown).await;

    world.delete(CLAIM, Some("shop"), "data").await;
    // Only the node has to remove the directory.
    let waits = |it: &Object| it.metadata.is_deleting() && it.metadata.finalizers == [ON_NODE];
    world.object_when(VOLUME, name, waits).await;
    world.delete("/Node", None, "n2").await;
    world.gone(VOLUME, name).await;
}

#[tokio::test]
async fn a_pod_with_a_node_name_has_its_volume_there() {
    let (world, _running) = world().await;
    world.create(with_spec(pod_with_claim("web", "data"), &json!({ "nodeName": "n1" }))).await;
    let volume = volume_of(&world, "data").await;
    let snapshot = world.settled().await;
    let volume = snapshot.get::<PersistentVolume>(&volume.key()).unwrap();
    let reached = snapshot.list::<Node>().filter(|node| fit::is_reachable(&volume, node));
    let names: Vec<String> = reached.map(|node| node.object.metadata.name.clone()).collect();
    assert_eq!(names, ["n1"]);
}

#[tokio::test]
async fn a_claim_whose_selected_node_is_gone_is_given_back_to_the_scheduler() {
    let (world, _running) = world().await;
    world.annotate(CLAIM, key("data"), SELECTED_NODE, "n9").await;
    let has = |claim: &Object, name: &str| claim.metadata.annotations.contains_key(name);
    world.object_when(CLAIM, "data", |it| has(it, PROVISIONER) && !has(it, SELECTED_NODE)).await;
    world.annotate(CLAIM, key("data"), SELECTED_NODE, "n1").await;
    volume_of(&world, "data").await;
}

#[test]
fn unsupported_modes_and_selectors_are_rejected() {
    let class = object(json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": { "name": "local" },
        "provisioner": PROVISIONER_NAME, "reclaimPolicy": "Retain",
    }));
    let class = Typed::<StorageClass>::decode(class).unwrap();
    let node = Typed::<Node>::decode(crate::testing::node("n1", &json!({}))).unwrap();
    let made = |field: &str, value: Value| {
        let claim =
            with_spec(with_uid(volume_claim("data", "1Gi"), "u1"), &json!({ field: value }));
        volume::make(&Typed::decode(claim).unwrap(), &class, &node).map_err(|it| it.to_string())
    };
    let volume = made("accessModes", json!(["ReadWriteOncePod"])).unwrap();
    assert_eq!(volume.body["spec"]["persistentVolumeReclaimPolicy"], "Retain");
    for (field, value, reason) in [
        ("accessModes", json!(["ReadWriteMany"]), "not ReadWriteMany"),
        ("volumeMode", json!("Block"), "must be Filesystem"),
        ("dataSource", json!({ "kind": "PersistentVolumeClaim", "name": "a" }), "nor dataSource"),
        ("selector", json!({ "matchLabels": { "a": "b" } }), "neither selector"),
    ] {
        let error = made(field, value).unwrap_err();
        assert!(error.contains(reason), "{field}: {error}");
    }
}
