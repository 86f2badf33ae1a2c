use super::*;
use crate::testing::{World, key, kind, object, pod_with_claim, volume_claim, with_spec};
use crate::volume::{Protection, Volumes};
use quorate_kinds::StorageClass;

const CLAIM: &str = "/PersistentVolumeClaim";
const VOLUME: &str = "/PersistentVolume";

async fn select(world: &World, claim: &str, node: &str) {
    let select = |claim: &mut Object| {
        claim.metadata.annotations.insert(SELECTED_NODE.to_owned(), node.to_owned());
    };
    world.edit(CLAIM, key(claim), select).await;
}

/// Waits until the claim is bound; returns its volume.
async fn volume_of(world: &World, claim: &str) -> Arc<Object> {
    let find = |snapshot: &Snapshot| {
        let claim = snapshot.object(&kind(CLAIM), &key(claim))?;
        let name = claim.pointer("/spec/volumeName")?.as_str()?;
        let volume = snapshot.object(&kind(VOLUME), &ObjectKey::cluster(name))?;
        let bound = |object: &Object| object.pointer("/status/phase") == Some(&json!("Bound"));
        (bound(&claim) && bound(&volume)).then_some(volume)
    };
    world.until(&format!("{claim} is bound"), find).await
}

async fn world() -> (World, quorate_reconcile::Running) {
    let world = World::with_nodes(&["n1", "n2"]).await;
    // Agents label their nodes; a node created by hand may lack the label.
    let label = |node: &mut Object| {
        node.metadata.labels.insert("kubernetes.io/hostname".to_owned(), "n2".to_owned());
    };
    world.edit("/Node", ObjectKey::cluster("n2"), label).await;
    let running = world.start(vec![
        Arc::new(Volumes),
        Arc::new(Protection),
        Arc::new(LocalProvisioner),
        Arc::new(LocalClass),
    ]);
    (world, running)
}

#[tokio::test]
async fn a_claim_has_its_volume_on_the_selected_node_until_it_is_deleted() {
    let (world, _running) = world().await;
    world.create(volume_claim("data", "1Gi")).await;
    world.create(pod_with_claim("web", "data")).await;
    let classed = |snapshot: &Snapshot| {
        let claim = snapshot.object(&kind(CLAIM), &key("data"))?;
        (quorate_kinds::storage_class(&claim) == Some("local")).then_some(())
    };
    world.until("it has the default class", classed).await;
    select(&world, "data", "n2").await;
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
    let disk = volume.key();
    let left = |snapshot: &Snapshot| {
        let volume = snapshot.object(&kind(VOLUME), &disk)?;
        let waits = volume.metadata.is_deleting() && volume.metadata.finalizers == [ON_NODE];
        waits.then_some(())
    };
    world.until("only the node has to remove the directory", left).await;
    world.delete("/Node", None, "n2").await;
    let gone = |snapshot: &Snapshot| snapshot.object(&kind(VOLUME), &disk).is_none().then_some(());
    world.until("the node is gone, and the disk with it", gone).await;
}

#[tokio::test]
async fn a_pod_with_a_node_name_has_its_volume_there() {
    let (world, _running) = world().await;
    world.create(volume_claim("data", "1Gi")).await;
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
    world.create(volume_claim("data", "1Gi")).await;
    select(&world, "data", "n9").await;
    let free = |snapshot: &Snapshot| {
        let claim = snapshot.object(&kind(CLAIM), &key("data"))?;
        let annotations = &claim.metadata.annotations;
        (annotations.contains_key(PROVISIONER) && !annotations.contains_key(SELECTED_NODE))
            .then_some(())
    };
    world.until("no node is selected", free).await;
    select(&world, "data", "n1").await;
    volume_of(&world, "data").await;
}

#[test]
fn unsupported_modes_and_selectors_are_rejected() {
    let class = object(json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": { "name": "local" },
        "provisioner": PROVISIONER_NAME, "reclaimPolicy": "Retain",
    }));
    let class = Typed::<StorageClass>::decode(class).unwrap();
    let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "n1" } });
    let node = Typed::<Node>::decode(object(node)).unwrap();
    let made = |field: &str, value: Value| {
        let mut claim = volume_claim("data", "1Gi");
        claim.metadata.uid = Some(quorate_types::Uid::from_stored("u1"));
        edit::set_field(&mut claim, &["spec", field], value);
        volume::make(&Typed::decode(claim).unwrap(), &class, &node).map_err(|it| it.to_string())
    };
    let volume = made("accessModes", json!(["ReadWriteOncePod"])).unwrap();
    assert_eq!(volume.body["spec"]["persistentVolumeReclaimPolicy"], "Retain");
    for (field, value, reason) in [
        ("accessModes", json!(["ReadWriteMany"]), "not ReadWriteMany"),
        ("volumeMode", json!("Block"), "must be Filesystem"),
        ("selector", json!({ "matchLabels": { "a": "b" } }), "neither selector"),
    ] {
        let error = made(field, value).unwrap_err();
        assert!(error.contains(reason), "{field}: {error}");
    }
}
