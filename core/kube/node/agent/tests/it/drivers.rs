//! Volumes of a CSI driver: the calls that it receives, and what pods see.

use crate::volumes::with_claim;
use crate::world::{NODE, World, object, task};
use quorate_agent::Agent;
use quorate_agent::csi::{
    NodeExpandVolumeRequest, NodeGetInfoResponse, NodePublishVolumeRequest, NodeStageVolumeRequest,
    NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest, Result, VolumeDriver,
};
use quorate_reconcile::Snapshot;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use serde_json::json;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const RACK: &str = "shared.example.com/rack";

/// A driver whose volumes are directories on storage that all nodes share.
#[derive(Debug)]
struct SharedStorage {
    root: tempfile::TempDir,
    calls: Mutex<Vec<String>>,
    /// Volumes cannot be unpublished.
    stuck: AtomicBool,
    /// The driver does not work yet.
    asleep: AtomicBool,
    /// The driver panics in `node_publish_volume`.
    buggy: AtomicBool,
    /// Volumes can be neither expanded nor unstaged.
    degraded: AtomicBool,
}

impl SharedStorage {
    fn new() -> Arc<Self> {
        let (calls, stuck, asleep, buggy) = Default::default();
        Arc::new(Self {
            root: tempfile::tempdir().unwrap(),
            calls,
            stuck,
            asleep,
            buggy,
            degraded: false.into(),
        })
    }

    fn check_health(&self) -> Result<()> {
        if self.degraded.load(Ordering::Relaxed) {
            Err("the storage is degraded".into())
        } else {
            Ok(())
        }
    }

    fn count(&self, call: &str) -> usize {
        self.calls.lock().iter().filter(|known| known.starts_with(call)).count()
    }

    fn called(&self, call: &str, volume: &str) {
        self.calls.lock().push(format!("{call} {volume}"));
    }
}

/// Treats an operation that was done before as a success.
fn unless(done: ErrorKind, outcome: io::Result<()>) -> Result<()> {
    match outcome {
        Err(error) if error.kind() != done => Err(error.into()),
        _ => Ok(()),
    }
}

#[quorate_macros::async_impl]
impl VolumeDriver for SharedStorage {
    fn name(&self) -> &str {
        "shared.example.com"
    }

    async fn node_get_info(&self) -> Result<NodeGetInfoResponse> {
        if self.asleep.load(Ordering::Relaxed) {
            return Err("the server has not started".into());
        }
        Ok(NodeGetInfoResponse::new("n-1").topology(RACK, "a").max_volumes_per_node(12))
    }

    async fn node_stage_volume(&self, request: NodeStageVolumeRequest) -> Result<()> {
        self.called("stage", &request.volume_id);
        fs::create_dir_all(self.root.path().join(request.volume_id))?;
        let owner = &request.secrets["owner"];
        Ok(fs::write(request.staging_target_path.join("owner"), owner)?)
    }

    async fn node_publish_volume(&self, request: NodePublishVolumeRequest) -> Result<()> {
        self.called("publish", &request.volume_id);
        assert!(!self.buggy.load(Ordering::Relaxed), "the driver has a bug");
        let volume = self.root.path().join(request.volume_id);
        unless(ErrorKind::AlreadyExists, symlink(volume, request.target_path))
    }

    async fn node_unpublish_volume(&self, request: NodeUnpublishVolumeRequest) -> Result<()> {
        self.called("unpublish", &request.volume_id);
        if self.stuck.load(Ordering::Relaxed) {
            return Err("the server is busy".into());
        }
        unless(ErrorKind::NotFound, fs::remove_file(request.target_path))
    }

    async fn node_unstage_volume(&self, request: NodeUnstageVolumeRequest) -> Result<()> {
        self.called("unstage", &request.volume_id);
        self.check_health()?;
        let owner = request.staging_target_path.join("owner");
        unless(ErrorKind::NotFound, fs::remove_file(owner))
    }

    async fn node_expand_volume(&self, request: NodeExpandVolumeRequest) -> Result<()> {
        self.called(&format!("expand to {}", request.required_bytes), &request.volume_id);
        self.check_health()
    }
}

/// Creates a claim and a driver's volume with the same name, bound to each other.
async fn claimed(world: &World, driver: &str, name: &str) {
    let (size, modes) = (json!({"storage": "1Gi"}), json!(["ReadWriteMany"]));
    let owner = json!({"namespace": "shop", "name": "owner"});
    let source = json!({"driver": driver, "volumeHandle": name, "nodeStageSecretRef": owner});
    let claim = json!({"namespace": "shop", "name": name});
    let spec = json!({"accessModes": modes, "capacity": size, "csi": source, "claimRef": claim});
    world.create(object("PersistentVolume", name, json!({"spec": spec}))).await;
    let spec = json!({"accessModes": modes, "resources": {"requests": size}, "volumeName": name});
    let claim = object("PersistentVolumeClaim", name, json!({"spec": spec}));
    let mut claim = world.create(claim).await;
    let status = json!({"phase": "Bound", "capacity": size});
    claim.body.insert("status".to_owned(), status);
    world.objects.update_status(claim).await.unwrap();
}

async fn agent(world: &World, driver: &Arc<SharedStorage>) -> Agent {
    let mut options = world.options();
    options.volume_drivers.push(driver.clone());
    world.agent_with(options).await
}

/// Also creates the claim `one`, and the Secret that the driver needs to stage a volume.
async fn agent_with_claim(world: &World, driver: &Arc<SharedStorage>) -> Agent {
    let agent = agent(world, driver).await;
    world.create(object("Secret", "owner", json!({"data": {"owner": "bWU="}}))).await;
    claimed(world, "shared.example.com", "one").await;
    agent
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_is_staged_once_and_unstaged_after_its_last_pod() {
    let (world, driver) = (World::new().await, SharedStorage::new());
    let root_path = driver.root.path().canonicalize().unwrap();
    let first = agent_with_claim(&world, &driver).await;
    let calls = || std::mem::take(&mut *driver.calls.lock());

    for pod in ["a", "b"] {
        let uid = world.run_pod(pod, with_claim("one")).await;
        let mounts = world.executor.state().specs[&task(&uid, 0)].mounts.clone();
        assert_eq!(mounts[0].unchecked_path(), root_path.join("one"));
        assert!(!mounts[0].read_only);
    }
    assert_eq!(calls(), ["stage one", "publish one", "publish one"]);
    fs::write(root_path.join("one/file"), "kept").unwrap();

    let kind = GroupKind::new("", "PersistentVolume");
    let mut volume = world.objects.get(&kind, &ObjectKey::cluster("one")).await.unwrap();
    volume.body["spec"]["capacity"]["storage"] = "2Gi".into();
    world.objects.update(volume).await.unwrap();
    let grown = || driver.calls.lock().iter().any(|call| call == "expand to 2147483648 one");
    world.eventually("the driver is told that the volume has grown", grown).await;
    assert_eq!(calls().len(), 1, "once for the node");

    world.remove_pod("a").await;
    assert_eq!(calls(), ["unpublish one"]);
    // The next agent knows which volumes the first one has published.
    drop(first);
    let _second = agent(&world, &driver).await;
    world.remove_pod("b").await;
    let mut calls = calls();
    calls.retain(|call| call.starts_with("un"));
    assert_eq!(calls, ["unpublish one", "unstage one"]);
    assert_eq!(fs::read_to_string(root_path.join("one/file")).unwrap(), "kept");
    for dir in ["csi/pods", "csi/pv"] {
        assert_eq!(fs::read_dir(world.dir.path().join(dir)).unwrap().count(), 0, "{dir}");
    }
    let node = world.objects.get(&GroupKind::new("", "Node"), &ObjectKey::cluster(NODE)).await;
    let metadata = node.unwrap().metadata;
    assert_eq!(metadata.labels[RACK], "a");
    let known = &metadata.annotations["csi.volume.kubernetes.io/nodeid"];
    assert_eq!(known, r#"{"shared.example.com":"n-1"}"#);
    let limits =
        world.until("the scheduler knows how many volumes the node can have", |snapshot| {
            snapshot.object(&GroupKind::new("storage.k8s.io", "CSINode"), &ObjectKey::cluster(NODE))
        });
    let limits = limits.await;
    let wanted = json!([{"name": "shared.example.com", "nodeID": "n-1", "topologyKeys": [RACK],
        "allocatable": {"count": 12}}]);
    assert_eq!(limits.body["spec"]["drivers"], wanted);
    assert_eq!(limits.metadata.owner_references[0].uid, metadata.uid.unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_waits_for_a_driver_that_is_not_there() {
    let (world, driver) = (World::new().await, SharedStorage::new());
    let _agent = agent(&world, &driver).await;
    claimed(&world, "other.example.com", "one").await;
    world.pod("web", with_claim("one")).await;
    let why = world.waiting("web", "CreateContainerConfigError").await;
    assert!(why.contains("driver other.example.com is not on this node"), "{why}");
    assert!(why.contains("shared.example.com"), "{why}");
    // A driver that exists but fails reports why.
    claimed(&world, "shared.example.com", "two").await;
    world.pod("late", with_claim("two")).await;
    let why = world.waiting("late", "CreateContainerConfigError").await;
    assert!(why.contains("volume \"data\": Secret shop/owner"), "{why}");
    world.remove_pod("late").await;
    let mut twice = world.options();
    twice.volume_drivers = vec![driver.clone(), driver];
    let error = world.try_agent(twice).await.unwrap_err().to_string();
    assert!(error.contains("shared.example.com is given twice"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_unpublish_is_reported_and_backs_off() {
    let (world, driver) = (World::new().await, SharedStorage::new());
    let _agent = agent_with_claim(&world, &driver).await;
    world.run_pod("web", with_claim("one")).await;
    driver.stuck.store(true, Ordering::Relaxed);
    world.delete_pod("web").await;
    let told = world.passing(world.event("FailedKillPod")).await;
    assert!(told.contains("NodeUnpublishVolume: the server is busy"), "{told}");
    let tries = || driver.calls.lock().iter().filter(|call| *call == "unpublish one").count();
    let before = tries();
    // In steps of 100 ms, each of which is long enough for another attempt.
    for _ in 0..30 {
        world.pass(Duration::from_secs(1)).await;
    }
    assert!(tries() - before < 20, "{} in half a minute", tries() - before);
    driver.stuck.store(false, Ordering::Relaxed);
    world.passing(world.gone("web")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_unpublish_blocks_no_other_volume_and_leaves_nothing() {
    let (world, driver) = (World::new().await, SharedStorage::new());
    let first = agent_with_claim(&world, &driver).await;
    let mut spec = with_claim("one");
    claimed(&world, "shared.example.com", "two").await;
    let second = json!({"name": "more", "persistentVolumeClaim": {"claimName": "two"}});
    spec["volumes"].as_array_mut().unwrap().push(second);
    let uid = world.run_pod("web", spec).await;
    driver.stuck.store(true, Ordering::Relaxed);
    world.delete_pod("web").await;
    let asked = |call: &str| driver.calls.lock().iter().any(|known| known == call);
    let both = || asked("unpublish one") && asked("unpublish two");
    world.pass_until("the driver is asked for both", both).await;
    driver.stuck.store(false, Ordering::Relaxed);
    world.passing(world.gone("web")).await;

    // A directory that a crash has left behind.
    let left = world.dir.path().join("csi/pods").join(uid.as_str());
    fs::create_dir_all(&left).unwrap();
    drop(first);
    let _second = agent(&world, &driver).await;
    world.pass_until("it is removed", || !left.exists()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_driver_still_publishes_its_topology() {
    let (world, driver) = (World::new().await, SharedStorage::new());
    driver.asleep.store(true, Ordering::Relaxed);
    let _agent = world.passing(agent(&world, &driver)).await;
    let labels = |snapshot: &Snapshot| {
        let node = snapshot.object(&GroupKind::new("", "Node"), &ObjectKey::cluster(NODE))?;
        Some(node.metadata.labels.clone())
    };
    assert!(!world.until("the node is there", labels).await.contains_key(RACK));
    driver.asleep.store(false, Ordering::Relaxed);
    let rack = |snapshot: &Snapshot| labels(snapshot)?.get(RACK).cloned();
    assert_eq!(world.passing(world.until("the driver has said it", rack)).await, "a");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_driver_that_panics_keeps_a_pod_waiting_until_it_does_not() {
    let (world, driver) = (World::new().await, SharedStorage::new());
    driver.buggy.store(true, Ordering::Relaxed);
    let agent = agent_with_claim(&world, &driver).await;
    world.pod("web", with_claim("one")).await;
    let why = world.waiting("web", "CreateContainerConfigError").await;
    assert!(why.contains("panicked in NodePublishVolume: the driver has a bug"), "{why}");
    driver.buggy.store(false, Ordering::Relaxed);
    world.passing(world.running("web")).await;
    assert!(agent.panics()[&("shared.example.com".to_owned(), "NodePublishVolume")] > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_expansion_and_unstaging_hold_up_no_pod_and_are_retried() {
    let world = World::new().await;
    let driver = SharedStorage::new();
    let first = agent_with_claim(&world, &driver).await;
    let uid = world.run_pod("web", with_claim("one")).await;
    driver.degraded.store(true, Ordering::Relaxed);
    let kind = GroupKind::new("", "PersistentVolume");
    let mut volume = world.objects.get(&kind, &ObjectKey::cluster("one")).await.unwrap();
    volume.body["spec"]["capacity"]["storage"] = "2Gi".into();
    world.objects.update(volume).await.unwrap();
    let told = world.passing(world.event("VolumeResizeFailed")).await;
    assert!(told.contains("the storage is degraded"), "{told}");
    world.executor.exit(&task(&uid, 0), Some(1), None);
    world.passing(world.restarted("web", 1)).await;
    world.pass_until("expansion is tried again", || driver.count("expand") > 1).await;

    // The events of nodes are kept there.
    world.create(object("Namespace", "default", json!({}))).await;
    world.passing(world.remove_pod("web")).await;
    world.passing(world.event("FailedUnstageVolume")).await;
    world.pass_until("unstaging is tried again", || driver.count("unstage") > 1).await;
    world.crash(first).await;
    driver.degraded.store(false, Ordering::Relaxed);
    let staged = world.dir.path().join("csi/pv/one");
    assert!(staged.exists());
    let _second = agent(&world, &driver).await;
    world.pass_until("the next agent unstages it", || !staged.exists()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mounted_volume_is_published_again_once_its_driver_asks_for_that() {
    let world = World::new().await;
    let driver = SharedStorage::new();
    let _agent = agent_with_claim(&world, &driver).await;
    let uid = world.run_pod("web", with_claim("one")).await;
    let object = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver",
        "metadata": {"name": "shared.example.com"}, "spec": {"requiresRepublish": true},
    });
    world.create(object).await;
    driver.buggy.store(true, Ordering::Relaxed);
    world.passing(world.event("FailedMount")).await;
    assert!(driver.count("publish") > 1 && world.runs(&task(&uid, 0)));
    assert_eq!([driver.count("stage"), driver.count("un")], [1, 0]);
}
