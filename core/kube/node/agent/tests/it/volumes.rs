//! Volumes as containers see them.

use crate::world::{NODE, World, key, message, object, task};
use quorate_agent::{Agent, StopMode};
use quorate_executor::{TaskId, TaskMount};
use quorate_reconcile::Snapshot;
use quorate_resources::{DeleteOptions, Object};
use quorate_seams::timeout;
use quorate_test_support::hung_mount::{HungMount, with_own_mounts};
use quorate_types::{GroupKind, ObjectKey, Uid};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

fn pod(volumes: Value) -> Value {
    let names = volumes.as_array().unwrap().iter().map(|volume| volume["name"].clone());
    let mounts: Vec<Value> = names
        .map(|name| json!({"name": name, "mountPath": format!("/in/{}", name.as_str().unwrap())}))
        .collect();
    json!({"containers": [{"name": "main", "image": "app", "volumeMounts": mounts}], "volumes": volumes})
}

/// Binds a claim to a volume, as the controller does.
async fn bind(world: &World, claim: &str, volume: &str) {
    let kind = GroupKind::new("", "PersistentVolumeClaim");
    let edit = |mut claim: Object, part: &str, field: &str, value: &str| {
        let part = claim.body.entry(part).or_insert_with(|| json!({}));
        part[field] = value.into();
        claim
    };
    let found = world.objects.get(&kind, &key(claim)).await.unwrap();
    let named = world.objects.update(edit(found, "spec", "volumeName", volume)).await.unwrap();
    world.objects.update_status(edit(named, "status", "phase", "Bound")).await.unwrap();
}

async fn add_label(world: &World, pod: &str) {
    let mut pod = world.stored_pod(pod).await;
    pod.metadata.labels.insert("tier".to_owned(), "gold".to_owned());
    pod.metadata.resource_version = None;
    world.objects.update(pod).await.unwrap();
}

/// A node whose pods may mount a directory.
async fn with_host_path() -> (World, tempfile::TempDir, Agent) {
    let given = tempfile::tempdir().unwrap();
    let (world, agent) = World::with_options(|it| it.host_paths.push(given.path().into())).await;
    (world, given, agent)
}

/// How the latest run of a pod has a volume mounted.
fn mount(world: &World, pod: &Uid, volume: &str) -> TaskMount {
    let (state, at) = (world.executor.state(), Path::new("/in").join(volume));
    let latest = state.specs.values().rfind(|spec| spec.id.pod == *pod).unwrap();
    latest.mounts.iter().find(|mount| mount.task_path == at).unwrap().clone()
}

fn mounted(world: &World, pod: &Uid, volume: &str) -> PathBuf {
    mount(world, pod, volume).unchecked_path().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_is_waited_for_and_a_running_container_sees_a_config_map_change() {
    let (world, _agent) = World::with_agent().await;
    let disk = tempfile::tempdir().unwrap();
    let size = json!({"storage": "1Gi"});
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": size}});
    world.create(object("PersistentVolumeClaim", "data", json!({"spec": claim}))).await;
    let settings = world.create(object("ConfigMap", "settings", json!({"data": {"text": "one"}})));
    let mut settings = settings.await;
    let volumes = json!([
        {"name": "data", "persistentVolumeClaim": {"claimName": "data"}},
        {"name": "settings", "configMap": {"name": "settings"}},
    ]);
    let uid = world.pod("web", pod(volumes)).await;
    let why = world.waiting("web", "CreateContainerConfigError").await;
    assert!(why.contains("volume \"data\": PersistentVolumeClaim \"data\" is not bound"), "{why}");

    let place = json!({"path": disk.path()});
    let volume = json!({"accessModes": ["ReadWriteOnce"], "capacity": size, "hostPath": place});
    world.create(object("PersistentVolume", "disk", json!({"spec": volume}))).await;
    bind(&world, "data", "disk").await;
    world.running("web").await;
    assert_eq!(mounted(&world, &uid, "data"), disk.path().canonicalize().unwrap());

    let text = mounted(&world, &uid, "settings").join("text");
    assert_eq!(fs::read_to_string(&text).unwrap(), "one");
    settings.body["data"]["text"] = "two".into();
    world.objects.update(settings).await.unwrap();
    world.eventually("changed", || fs::read_to_string(&text).is_ok_and(|text| text == "two")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ephemeral_volume_is_the_claim_that_its_pod_owns() {
    let (world, _agent) = World::with_agent().await;
    let (disk, size) = (tempfile::tempdir().unwrap(), json!({"storage": "1Gi"}));
    let place = json!({"path": disk.path()});
    let volume = json!({"accessModes": ["ReadWriteOnce"], "capacity": size, "hostPath": place});
    world.create(object("PersistentVolume", "disk", json!({"spec": volume}))).await;
    let claim =
        json!({"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": size}}});
    world.create(object("PersistentVolumeClaim", "web-data", claim.clone())).await;
    bind(&world, "web-data", "disk").await;
    let volumes = json!([{"name": "data", "ephemeral": {"volumeClaimTemplate": claim}}]);
    let uid = world.pod("web", pod(volumes)).await;
    world.waiting("web", "CreateContainerConfigError").await;

    let kind = GroupKind::new("", "PersistentVolumeClaim");
    let mut claim = world.objects.get(&kind, &key("web-data")).await.unwrap();
    let owner =
        json!([{"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": uid, "controller": true}]);
    claim.metadata.owner_references = serde_json::from_value(owner).unwrap();
    world.objects.update(claim).await.unwrap();
    world.running("web").await;
    assert_eq!(mounted(&world, &uid, "data"), disk.path().canonicalize().unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_are_updated_after_an_agent_restart() {
    let (world, agent) = World::with_agent().await;
    let settings = object("ConfigMap", "settings", json!({"data": {"text": "one"}}));
    let mut settings = world.create(settings).await;
    let volumes = json!([{"name": "settings", "configMap": {"name": "settings"}}]);
    let uid = world.run_pod("web", pod(volumes)).await;
    let text = mounted(&world, &uid, "settings").join("text");
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    settings.body["data"]["text"] = "two".into();
    world.objects.update(settings).await.unwrap();
    let is_known = |snapshot: &Snapshot| {
        let known = snapshot.object(&GroupKind::new("", "ConfigMap"), &key("settings"))?;
        (known.body["data"]["text"] == "two").then_some(())
    };
    world.until("the change is known", is_known).await;
    let _agent = world.agent().await;
    world.eventually("changed", || fs::read_to_string(&text).is_ok_and(|text| text == "two")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_runs_again_although_its_config_map_is_gone() {
    let (world, _agent) = World::with_agent().await;
    for name in ["gone", "kept"] {
        world.create(object("ConfigMap", name, json!({"data": {"text": "one"}}))).await;
    }
    let volumes = ["gone", "kept"].map(|name| json!({"name": name, "configMap": {"name": name}}));
    let uid = world.run_pod("web", pod(json!(volumes))).await;
    let kind = GroupKind::new("", "ConfigMap");
    let deleted = world.objects.delete(&kind, &key("gone"), DeleteOptions::default()).await;
    assert!(deleted.unwrap().is_removed());
    let is_gone =
        |snapshot: &Snapshot| snapshot.object(&kind, &key("gone")).is_none().then_some(());
    world.until("the node knows that", is_gone).await;
    let mut kept = world.objects.get(&kind, &key("kept")).await.unwrap();
    kept.body["data"]["text"] = "two".into();
    world.objects.update(kept).await.unwrap();
    world.executor.exit(&task(&uid, 0), Some(1), None);
    world.passing(world.restarted("web", 1)).await;
    let text =
        |name| fs::read_to_string(mounted(&world, &uid, name).join("text")).unwrap_or_default();
    assert_eq!(text("gone"), "one");
    world.eventually("the other one is updated", || text("kept") == "two").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_container_sees_new_labels_of_its_pod() {
    let (world, _agent) = World::with_agent().await;
    let labels = json!({"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}});
    let volumes = json!([{"name": "info", "downwardAPI": {"items": [labels]}}]);
    let uid = world.run_pod("web", pod(volumes)).await;
    let file = mounted(&world, &uid, "info").join("labels");
    assert_eq!(fs::read_to_string(&file).unwrap(), "app=\"web\"\n");
    add_label(&world, "web").await;
    let is_shown = || fs::read_to_string(&file).is_ok_and(|text| text.contains("tier=\"gold\""));
    world.eventually("its containers see that", is_shown).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_mount_only_allowed_host_paths() {
    let (world, given, _agent) = with_host_path().await;
    let host = |path: &Path| json!([{"name": "host", "hostPath": {"path": path, "type": "DirectoryOrCreate"}}]);
    world.pod("other", pod(host(Path::new("/etc")))).await;
    let why = world.waiting("other", "CreateContainerConfigError").await;
    assert!(why.contains("this node allows only"), "{why}");
    let uid = world.run_pod("web", pod(host(&given.path().join("new")))).await;
    assert!(mounted(&world, &uid, "host").ends_with("new"));
    assert!(!mount(&world, &uid, "host").read_only);
}

/// A pod with the file `silent`. Before that is opened, a directory with the pod's name is created.
fn with_silent(given: &Path, name: &str) -> Value {
    pod(json!([
        {"name": "begun", "hostPath": {"path": given.join(name), "type": "DirectoryOrCreate"}},
        {"name": "silent", "hostPath": {"path": given.join("silent"), "type": "FileOrCreate"}},
    ]))
}

#[test]
fn a_path_that_does_not_respond_holds_up_only_the_pods_that_use_it() {
    with_own_mounts(async {
        let (world, given, _agent) = with_host_path().await;
        let (silent, begun) = (given.path().join("silent"), given.path().join("stuck"));
        fs::write(&silent, "").unwrap();
        let _hung = HungMount::over(&silent);
        world.pod("stuck", with_silent(given.path(), "stuck")).await;
        world.eventually("its volumes are being opened", || begun.exists()).await;
        world.pod("web", pod(json!([{"name": "scratch", "emptyDir": {}}]))).await;
        let runs = timeout(&*world.real, Duration::from_secs(50), world.running("web")).await;
        assert!(runs.is_some(), "it waits for the other pod");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fifo_is_not_opened_as_a_file() {
    let (world, given, _agent) = with_host_path().await;
    assert!(Command::new("mkfifo").arg(given.path().join("silent")).status().unwrap().success());
    world.pod("stuck", with_silent(given.path(), "stuck")).await;
    let why = world.waiting("stuck", "CreateContainerConfigError").await;
    assert!(why.contains("is not a file"), "{why}");
}

#[test]
fn a_path_that_does_not_respond_keeps_no_pod_from_going_and_no_agent_from_stopping() {
    with_own_mounts(async {
        let (world, given, agent) = with_host_path().await;
        let begun = |pod: &str| given.path().join(pod);
        world.run_pod("running", with_silent(given.path(), "running")).await;
        let _hung = HungMount::over(&given.path().join("silent"));
        // New labels make the agent update the volumes.
        fs::remove_dir(begun("running")).unwrap();
        add_label(&world, "running").await;
        for name in ["starting", "left"] {
            world.pod(name, with_silent(given.path(), name)).await;
        }
        for name in ["running", "starting", "left"] {
            world.eventually("its volumes are being opened", || begun(name).exists()).await;
        }
        let ends = async {
            for name in ["running", "starting"] {
                world.remove_pod(name).await;
            }
            agent.stop(StopMode::LeaveTasks).await
        };
        let ended = timeout(&*world.real, Duration::from_secs(50), ends).await;
        assert!(matches!(ended, Some(Ok(()))), "{ended:?}");
    });
}

/// Creates a volume as the local provisioner does, and a claim that is bound to it.
async fn provisioned(world: &World, node: &str) {
    world.node_condition("Ready", "True").await;
    let size = json!({"storage": "1Gi"});
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": size}});
    world.create(object("PersistentVolumeClaim", "data", json!({"spec": claim}))).await;
    let here = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
    let terms = json!([{"matchExpressions": [here]}]);
    let mut volume = object(
        "PersistentVolume",
        "pvc-1",
        json!({"spec": {
            "accessModes": ["ReadWriteOnce"], "capacity": size,
            "local": {"path": "volumes/pvc-1"}, "persistentVolumeReclaimPolicy": "Delete",
            "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
        }}),
    );
    volume["metadata"]["finalizers"] = json!(["quorate.dev/local-volume"]);
    world.create(volume).await;
    bind(world, "data", "pvc-1").await;
}

pub(crate) fn with_claim(name: &str) -> Value {
    pod(json!([{"name": "data", "persistentVolumeClaim": {"claimName": name}}]))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_local_volume_is_made_for_its_first_pod_and_removed_with_its_object() {
    let (world, _agent) = World::with_agent().await;
    provisioned(&world, NODE).await;
    let uid = world.run_pod("web", with_claim("data")).await;
    let directory = world.dir.path().join("volumes/pvc-1");
    assert_eq!(mounted(&world, &uid, "data"), directory.canonicalize().unwrap());
    assert!(!mount(&world, &uid, "data").read_only);
    fs::write(directory.join("file"), "x").unwrap();
    world.remove_pod("web").await;
    assert!(directory.join("file").exists(), "it outlives the pod");
    let (kind, key) = (GroupKind::new("", "PersistentVolume"), ObjectKey::cluster("pvc-1"));
    let deleted = world.objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
    assert!(!deleted.is_removed(), "the node has yet to remove the directory");
    let gone = |snapshot: &Snapshot| snapshot.object(&kind, &key).is_none().then_some(());
    world.until("the volume is gone", gone).await;
    assert!(!directory.exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_does_not_start_where_its_volume_is_not() {
    let (world, _agent) = World::with_agent().await;
    provisioned(&world, "node-2").await;
    world.pod("web", with_claim("data")).await;
    let why = world.waiting("web", "CreateContainerConfigError").await;
    assert!(why.contains("cannot be reached from node \"node-1\""), "{why}");
    world.event_that("says so", |it| message(it).contains("NodeAffinity check failed")).await;
    assert!(!world.dir.path().join("volumes/pvc-1").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_variable_comes_from_a_file_that_an_init_container_has_written() {
    let (world, _agent) = World::with_agent().await;
    let from = |name: &str, optional: bool| {
        let selector = json!({"volumeName": "v", "path": "env", "key": name, "optional": optional});
        json!({"name": name, "valueFrom": {"fileKeyRef": selector}})
    };
    let env = json!([from("HOST", false), from("PORT", true), {"name": "URL", "value": "http://$(HOST)"}]);
    let mounts = json!([{"name": "v", "mountPath": "/in/v"}]);
    let spec = json!({
        "initContainers": [{"name": "init", "image": "app", "volumeMounts": mounts}],
        "containers": [{"name": "main", "image": "app", "env": env}],
        "volumes": [{"name": "v", "emptyDir": {}}],
    });
    let uid = world.pod("web", spec).await;
    let init = TaskId { name: "init".into(), ..task(&uid, 0) };
    world.eventually("the init container runs", || world.runs(&init)).await;
    fs::write(mounted(&world, &uid, "v").join("env"), "HOST='db'\n").unwrap();
    world.executor.exit(&init, Some(0), None);
    world.running("web").await;
    let env = world.executor.state().specs[&task(&uid, 0)].env.clone();
    let value = |name: &str| env.iter().find(|it| it.0 == name).map(|it| it.1.as_str());
    assert_eq!(["HOST", "PORT", "URL"].map(value), [Some("db"), None, Some("http://db")]);
}
