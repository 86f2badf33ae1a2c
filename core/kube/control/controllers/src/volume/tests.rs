use super::*;
use crate::objects::field::text;
use crate::testing::{
    World, find, key, kind, object, pod_with_claim, volume_claim, with_spec, with_uid,
};

const CLAIM: &str = "/PersistentVolumeClaim";
const VOLUME: &str = "/PersistentVolume";

fn volume(name: &str, size: &str, class: &str) -> Object {
    object(json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": name },
        "spec": {
            "capacity": { "storage": size }, "accessModes": ["ReadWriteOnce"],
            "storageClassName": class, "hostPath": { "path": format!("/data/{name}") },
        },
    }))
}

fn claim(name: &str, size: &str, class: &str) -> Object {
    with_spec(volume_claim(name, size), &json!({ "storageClassName": class }))
}

fn free(volume: &mut Object) {
    volume.body["spec"].as_object_mut().unwrap().remove("claimRef");
}

fn typed<K: Kind>(object: Object) -> Typed<K> {
    Typed::decode(object).unwrap()
}

#[test]
fn a_claim_binds_the_smallest_matching_volume() {
    let cases = [
        ("1Gi", "", Some("small")),
        ("2Gi", "", Some("large")),
        ("9Gi", "", None),
        ("1Gi", "fast", Some("fast")),
        ("1Gi", "slow", None),
    ];
    let volumes = || {
        let all = [("large", "5Gi", ""), ("small", "1Gi", ""), ("fast", "8Gi", "fast")];
        all.into_iter().map(|(name, size, class)| typed(volume(name, size, class)))
    };
    for (size, class, expected) in cases {
        let found = fit::choose(&typed(claim("data", size, class)), volumes());
        let found = found.map(|volume| volume.object.metadata.name.clone());
        assert_eq!(found.as_deref(), expected, "{size} {class}");
    }
}

#[test]
fn a_prebound_volume_binds_only_its_claim() {
    let reference = json!({ "namespace": "shop", "name": "data" });
    let kept = with_spec(volume("kept", "5Gi", ""), &json!({ "claimRef": reference }));
    let all = || [kept.clone(), volume("small", "1Gi", "")].into_iter().map(typed);
    let name =
        |claim: Object| fit::choose(&typed(claim), all()).unwrap().object.metadata.name.clone();
    assert_eq!(name(claim("data", "1Gi", "")), "kept");
    assert_eq!(name(claim("other", "1Gi", "")), "small");
}

#[tokio::test]
async fn claims_and_volumes_are_bound_and_released() {
    let (world, _running) = World::running(Volumes).await;
    world.create(claim("data", "1Gi", "")).await;
    let phase = async |of: &str, name: &str, expected: &str| {
        world.object_when(of, name, |it| text(it, "/status/phase") == expected).await
    };
    phase(CLAIM, "data", "Pending").await;
    world.create(volume("disk", "2Gi", "")).await;
    let taken = phase(CLAIM, "data", "Bound").await;
    assert_eq!(taken.pointer("/spec/volumeName"), Some(&json!("disk")));
    assert_eq!(taken.pointer("/status/capacity/storage"), Some(&json!("2Gi")));
    let volume = phase(VOLUME, "disk", "Bound").await;
    assert_eq!(volume.pointer("/spec/claimRef/name"), Some(&json!("data")));
    world.delete(CLAIM, Some("shop"), "data").await;
    phase(VOLUME, "disk", "Released").await;
    world.create(claim("next", "1Gi", "")).await;
    phase(CLAIM, "next", "Pending").await;
    // An administrator makes the volume available again.
    world.edit(VOLUME, ObjectKey::cluster("disk"), free).await;
    phase(CLAIM, "next", "Bound").await;
}

fn storage_class(name: &str, mode: &str, by_default: bool) -> Object {
    object(json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": { "name": name, "annotations": { (class::IS_DEFAULT): by_default.to_string() } },
        "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": mode,
    }))
}

#[tokio::test]
async fn wait_for_first_consumer_leaves_the_claim_to_the_scheduler() {
    let (world, _running) = World::running(Volumes).await;
    world.create(storage_class("late", "WaitForFirstConsumer", false)).await;
    world.create(volume("disk", "2Gi", "late")).await;
    world.create(claim("data", "1Gi", "late")).await;
    world.event("WaitForFirstConsumer").await;
    world.create(pod_with_claim("web", "data")).await;
    world.event("WaitForPodScheduled").await;
    let waiting = world.objects.get(&kind(CLAIM), &key("data")).await.unwrap();
    assert_eq!(waiting.pointer("/spec/volumeName"), None);
    // The scheduler reserves the volume; the controller completes the binding.
    let claim = json!({ "namespace": "shop", "name": "data" });
    let reserve = |disk: &mut Object| edit::set_field(disk, &["spec", "claimRef"], claim.clone());
    world.edit(VOLUME, ObjectKey::cluster("disk"), reserve).await;
    world.status_when(CLAIM, "data", |status| status["phase"] == "Bound").await;
}

#[tokio::test]
async fn a_claim_that_names_its_volume_says_why_it_waits() {
    let (world, _running) = World::running(Volumes).await;
    let told = async |words: &str| {
        world.event_when(words, |event| text(event, "/message").contains(words)).await;
    };
    world.create(with_spec(claim("data", "1Gi", ""), &json!({ "volumeName": "disk" }))).await;
    told("waiting for volume \"disk\" to be created").await;
    let former = json!({ "namespace": "shop", "name": "data", "uid": "former" });
    world.create(with_spec(volume("disk", "1Gi", ""), &json!({ "claimRef": former }))).await;
    told("already bound to a different claim").await;

    world.edit(VOLUME, ObjectKey::cluster("disk"), free).await;
    world.status_when(CLAIM, "data", |status| status["phase"] == "Bound").await;
}

#[tokio::test]
async fn a_claim_without_a_class_gets_the_default_one_and_an_empty_class_is_none() {
    let world = World::new().await;
    let objects = world.objects.clone().with_admission(Arc::new(DefaultStorageClass));
    let asked = |claim: &Object| quorate_kinds::storage_class(claim).map(str::to_owned);
    let early = objects.create(volume_claim("early", "1Gi")).await.unwrap();
    assert_eq!(asked(&early), None, "there is none yet");
    world.create(storage_class("old", "Immediate", true)).await;
    world.clock.advance(std::time::Duration::from_secs(2));
    world.create(storage_class("new", "Immediate", true)).await;
    world.create(storage_class("other", "Immediate", false)).await;
    let data = objects.create(volume_claim("data", "1Gi")).await.unwrap();
    assert_eq!(asked(&data).as_deref(), Some("new"), "the newest of several");
    let none = objects.create(claim("none", "1Gi", "")).await.unwrap();
    assert_eq!(asked(&none).as_deref(), Some(""));
    // Claims that were created before the class get it too.
    let _running = world.start(vec![Arc::new(Volumes)]);
    world.object_when(CLAIM, "early", |early| asked(early).as_deref() == Some("new")).await;
}

#[tokio::test]
async fn storage_objects_in_use_are_protected() {
    let world = World::new().await;
    let _running = world.start(vec![Arc::new(Volumes), Arc::new(Protection)]);
    world.create(volume("disk", "2Gi", "")).await;
    world.create(claim("data", "1Gi", "")).await;
    world.status_when(CLAIM, "data", |status| status["phase"] == "Bound").await;
    world.create(with_spec(pod_with_claim("web", "data"), &json!({ "nodeName": "n1" }))).await;
    world.object_when(CLAIM, "data", |it| it.metadata.finalizers == [names::CLAIM_IN_USE]).await;
    world.object_when(VOLUME, "disk", |it| it.metadata.finalizers == [names::VOLUME_IN_USE]).await;
    world.delete(VOLUME, None, "disk").await;
    world.delete(CLAIM, Some("shop"), "data").await;
    world.pass(std::time::Duration::from_secs(5)).await;
    let snapshot = world.settled().await;
    assert!(find(&snapshot, CLAIM, "data").unwrap().metadata.is_deleting());
    assert!(find(&snapshot, VOLUME, "disk").unwrap().metadata.is_deleting());
    world.confirm_end("web").await;
    world.gone(CLAIM, "data").await;
    world.gone(VOLUME, "disk").await;
}

#[tokio::test]
async fn a_claim_grows_if_its_class_allows_volume_expansion() {
    let world = World::new().await;
    let objects = world.objects.clone().with_admission(Arc::new(PersistentVolumeClaimResize));
    world.create(storage_class("fixed", "Immediate", false)).await;
    let mut elastic = storage_class("elastic", "Immediate", false);
    elastic.body.insert("allowVolumeExpansion".into(), json!(true));
    world.create(elastic).await;
    let size = ["spec", "resources", "requests", "storage"];
    for (class, grows) in [("", false), ("fixed", false), ("elastic", true)] {
        let mut data = world.create(claim(&format!("data-{class}x"), "1Gi", class)).await;
        edit::set_field(&mut data, &size, json!("2Gi"));
        let error = objects.update(data.clone()).await.unwrap_err().to_string();
        assert!(error.contains("for bound claims"), "{error}");
        data.body.insert("status".into(), json!({ "phase": "Bound" }));
        let mut bound = world.objects.update_status(data).await.unwrap();
        edit::set_field(&mut bound, &size, json!("2Gi"));
        assert_eq!(objects.update(bound).await.is_ok(), grows, "{class:?}");
    }
}

#[test]
fn a_released_volume_is_left_to_its_provisioner() {
    let mut disk = volume("disk", "1Gi", "");
    let mut data = with_uid(claim("data", "1Gi", ""), "u1");
    assert_eq!(phase::of(&disk, Some(&data)), Phase::Available);
    edit::set_field(&mut disk, &["spec", "claimRef"], reference(&data));
    assert_eq!(phase::of(&disk, Some(&data)), Phase::Binding);
    edit::set_field(&mut data, &["spec", "volumeName"], json!("disk"));
    assert_eq!(phase::of(&disk, Some(&data)), Phase::Bound);
    assert_eq!(phase::of(&disk, None), Phase::Released);
    edit::set_field(&mut disk, &["spec", "persistentVolumeReclaimPolicy"], json!("Delete"));
    assert_eq!(phase::of(&disk, None), Phase::Failed, "it was made by hand");
    edit::set_field(&mut data, &["spec", "volumeName"], json!("other"));
    assert_eq!(phase::of(&disk, Some(&data)), Phase::Unwanted);
    let free = phase::unbound(&disk);
    assert_eq!(
        free.pointer("/spec/claimRef/name"),
        Some(&json!("data")),
        "people have reserved it"
    );
    assert_eq!(phase::of(&free, Some(&data)), Phase::Available);
    disk.metadata.annotations.insert(names::PROVISIONED_BY.into(), "someone".into());
    assert_eq!(phase::of(&disk, Some(&data)), Phase::Released);
    assert_eq!(phase::of(&disk, None), Phase::Released);
}
