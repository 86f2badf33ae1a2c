//! Pods that the node stops on its own: under resource pressure, and at shutdown.

use crate::world::{World, condition, key, owned_by, run_once, task, with_fields, with_main};
use quorate_agent::StopMode;
use quorate_executor::{Observed, Stop, Usage};
use quorate_seams::spawn;
use quorate_test_support::{Need, require};
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
use serde_json::json;
use std::time::Duration;

fn runs(world: &World, pod: &str) -> bool {
    let state = world.executor.state();
    let mut tasks = state.tasks.iter();
    tasks.any(|(task, observed)| {
        state.specs[task].pod_name == pod && matches!(observed, Observed::Running(_))
    })
}

/// Waits until the pod `greedy` is evicted because the node is low on a resource.
async fn evicts_greedy(world: &World, resource: &str) {
    let why = world.passing(world.evicted("greedy")).await.message.unwrap();
    assert!(why.contains(&format!("low on resource: {resource}")), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_low_on_memory_evicts_the_pod_that_exceeds_its_request() {
    let (world, _agent) = World::with_agent().await;
    let container =
        |memory: &str| with_main(json!({"resources": {"requests": {"memory": memory}}}));
    let modest = world.run_pod("modest", container("1Gi")).await;
    let greedy = world.run_pod("greedy", container("1Mi")).await;
    for pod in [&modest, &greedy] {
        let used = Usage { cpu_us: 1, memory_bytes: 100 << 20, pids: 1 };
        world.executor.state().usage.insert(pod.clone(), used);
    }
    world.pass(Duration::from_secs(30)).await;
    assert!(runs(&world, "greedy"), "there is enough");
    world.available(50_000);
    let status = world.passing(world.in_phase("greedy", "Failed")).await;
    assert_eq!(status.reason.as_deref(), Some("Evicted"));
    assert!(status.message.unwrap().contains("available: 50000Ki"));
    assert_eq!(condition(&world.running("modest").await, "Ready").as_deref(), Some("True"));
    world.passing(world.node_condition("MemoryPressure", "True")).await;
    world.available(4_000_000);
    world.pass(Duration::from_secs(400)).await;
    world.passing(world.node_condition("MemoryPressure", "False")).await;
    assert!(runs(&world, "modest"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_shutdown_ends_ordinary_pods_and_then_critical_ones() {
    let (world, agent) = World::with_agent().await;
    let web = world.run_simple_pod("web").await;
    let dns = world.run_pod("dns", with_fields(json!({"priority": 2_000_000_000}))).await;
    // The tasks do not end immediately.
    world.executor.state().stubborn = true;
    let (grace, critical_grace) = (Duration::from_secs(20), Duration::from_secs(10));
    let mode = StopMode::ShutDown { grace, critical_grace };
    let stopping = spawn(async move { agent.stop(mode).await });
    let asked = |pod| world.executor.state().stops.get(&task(pod, 0)).copied();
    world.eventually("the ordinary one is asked", || asked(&web).is_some()).await;
    let withdrawn = |status: &_| (condition(status, "Ready")? == "False").then_some(());
    world.status("web", "no longer sent requests", withdrawn).await;
    world.pass(Duration::from_secs(1)).await;
    assert_eq!(asked(&dns), None, "it still has work to do");
    world.executor.exit(&task(&web, 0), Some(0), None);
    world.pass_until("the critical one is asked", || asked(&dns).is_some()).await;
    assert_eq!(asked(&dns), Some(Stop::Graceful { grace: critical_grace }));
    world.executor.exit(&task(&dns, 0), Some(0), None);
    world.passing(stopping.join()).await.unwrap().unwrap();
    for pod in ["web", "dns"] {
        assert_eq!(world.in_phase(pod, "Failed").await.reason.as_deref(), Some("Terminated"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_fails_after_its_active_deadline() {
    let (world, agent) = World::with_agent().await;
    let spec =
        with_fields(json!({"activeDeadlineSeconds": 30, "terminationGracePeriodSeconds": 3}));
    let pod = world.run_pod("web", spec).await;
    world.pass(Duration::from_secs(20)).await;
    assert!(runs(&world, "web"), "it has ten more seconds");
    let status = world.passing(world.in_phase("web", "Failed")).await;
    assert_eq!(status.reason.as_deref(), Some("DeadlineExceeded"));
    let stop = world.executor.state().stops[&task(&pod, 0)];
    assert_eq!(stop, Stop::Graceful { grace: Duration::from_secs(3) });
    world.pass(Duration::from_secs(60)).await;
    assert_eq!(world.executor.state().starts.len(), 1, "whatever its restart policy says");
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    std::fs::remove_dir_all(world.dir.path().join("journal")).unwrap();
    let _agent = world.agent().await;
    world.pass(Duration::from_secs(60)).await;
    assert_eq!(world.executor.state().starts.len(), 1, "whatever its node has forgotten");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_over_its_size_limit_is_evicted_unless_critical() {
    let (world, _agent) = World::with_agent().await;
    let spec = |priority: i32| {
        let volumes = json!([{"name": "cache", "emptyDir": {"sizeLimit": "1Ki"}}]);
        with_fields(json!({"volumes": volumes, "priority": priority}))
    };
    let pods = [world.pod("web", spec(0)).await, world.pod("dns", spec(2_000_000_000)).await];
    for (pod, name) in pods.iter().zip(["web", "dns"]) {
        world.running(name).await;
        std::fs::write(world.pod_dir(pod).join("volumes/cache/file"), vec![1; 100_000]).unwrap();
    }
    world.passing(world.evicted("web")).await;
    // This is long enough to measure both pods again.
    world.pass(Duration::from_secs(70)).await;
    assert!(runs(&world, "dns"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_over_its_ephemeral_storage_limit_is_evicted() {
    let (world, _agent) = World::with_options(|it| it.measure_every = Duration::from_secs(1)).await;
    let may_write = |name: &str, bytes: &str| json!({"name": name, "image": "app", "resources": {"limits": {"ephemeral-storage": bytes}}});
    let containers = json!([may_write("main", "64Ki"), may_write("other", "1Mi")]);
    let spec = json!({"containers": containers, "volumes": [{"name": "data", "emptyDir": {}}]});
    let cases = [
        ("builder", "", 100_000, "Container main exceeded its"),
        ("talker", "logs/main-0.log", 100_000, "Container main exceeded its"),
        ("writer", "volumes/data/file", 2 << 20, "Pod ephemeral local storage usage exceeds"),
    ];
    for (name, file, bytes, wanted) in cases {
        let uid = world.run_pod(name, spec.clone()).await;
        if file.is_empty() {
            // It writes to its own file system.
            let written = u64::try_from(bytes).unwrap();
            world.executor.state().written.insert(task(&uid, 0), written);
        } else {
            let file = world.pod_dir(&uid).join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, vec![1; bytes]).unwrap();
        }
        let status = world.passing(world.evicted(name)).await;
        assert_eq!(condition(&status, "DisruptionTarget"), None, "it is its own fault");
        let why = status.message.unwrap();
        assert!(why.contains(wanted), "{why}");
    }
}

/// A small disk for a node, mounted as long as this value exists; `None` without the privilege to
/// mount.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn new() -> Option<Self> {
        let dir = tempfile::tempdir().unwrap();
        let mounted =
            mount("it", dir.path(), "tmpfs", MountFlags::empty(), c"size=64m,nr_inodes=2000");
        require(Need::Privilege("CAP_SYS_ADMIN, for mounts"), mounted).map(|()| Self(dir))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = unmount(self.0.path(), UnmountFlags::DETACH);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_pressure_evicts_the_largest_writer() {
    let Some(disk) = SmallDisk::new() else { return };
    let (world, _agent) = World::with_options(|it| it.dir = disk.0.path().to_owned()).await;
    let spec = with_fields(json!({"volumes": [{"name": "data", "emptyDir": {}}]}));
    let [greedy, modest] = world.run_pods(["greedy", "modest"], spec).await;
    for (pod, bytes) in [(greedy, 60 << 20), (modest, 1000)] {
        std::fs::write(world.pod_dir(&pod).join("volumes/data/file"), vec![1; bytes]).unwrap();
    }
    evicts_greedy(&world, "ephemeral-storage").await;
    world.pass(Duration::from_secs(60)).await;
    assert!(runs(&world, "modest"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lack_of_inodes_evicts_the_pod_with_most_files() {
    let Some(disk) = SmallDisk::new() else { return };
    let (world, _agent) = World::with_options(|it| it.dir = disk.0.path().to_owned()).await;
    let spec = with_fields(json!({"volumes": [{"name": "data", "emptyDir": {}}]}));
    let [greedy, _] = world.run_pods(["greedy", "modest"], spec).await;
    let volume = world.pod_dir(&greedy).join("volumes/data");
    for file in 0..rustix::fs::statvfs(&volume).unwrap().f_favail - 50 {
        std::fs::write(volume.join(file.to_string()), "").unwrap();
    }
    evicts_greedy(&world, "inodes. Threshold quantity: 100,").await;
    world.passing(world.node_condition("DiskPressure", "True")).await;
    world.pass(Duration::from_secs(60)).await;
    assert!(runs(&world, "modest"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn images_are_collected_before_their_disk_is_under_pressure() {
    let (world, _agent) = World::with_agent().await;
    let Some(disk) = SmallDisk::new() else { return };
    std::fs::write(disk.0.path().join("file"), vec![1; 56 << 20]).unwrap();
    world.executor.state().image_filesystem = Some(disk.0.path().to_owned());
    let is_asked = || world.executor.state().space_to_free.is_some_and(|bytes| bytes >> 20 == 4);
    world.pass_until("80 % of the disk may stay used", is_asked).await;
    world.node_condition("DiskPressure", "False").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_image_filesystem_loses_unused_images_and_then_the_largest_layer() {
    let (world, _agent) = World::with_agent().await;
    let Some(disk) = SmallDisk::new() else { return };
    let [greedy, _] = world.run_pods(["greedy", "modest"], with_main(json!({}))).await;
    let file = disk.0.path().join("file");
    std::fs::write(&file, vec![1; 60 << 20]).unwrap();
    {
        let mut executor = world.executor.state();
        executor.written.insert(task(&greedy, 0), 60 << 20);
        executor.unused_images.push(file.clone());
        executor.image_filesystem = Some(disk.0.path().to_owned());
    }
    world.pass_until("the image is removed", || !file.exists()).await;
    world.passing(world.node_condition("DiskPressure", "True")).await;
    world.pass(Duration::from_secs(30)).await;
    assert!(runs(&world, "greedy"), "removing the image was enough");
    std::fs::write(&file, vec![1; 60 << 20]).unwrap();
    evicts_greedy(&world, "ephemeral-storage").await;
    world.pass(Duration::from_secs(60)).await;
    assert!(runs(&world, "modest"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lack_of_process_ids_evicts_only_a_pod_that_has_many() {
    let (world, _agent) = World::with_agent().await;
    for (name, pids) in [("greedy", 9000), ("modest", 3)] {
        let pod = world.run_simple_pod(name).await;
        world.executor.state().usage.insert(pod, Usage { cpu_us: 1, memory_bytes: 1, pids });
    }
    world.threads(9900);
    evicts_greedy(&world, "pids. Threshold quantity: 500, available: 100.").await;
    world.passing(world.node_condition("PIDPressure", "True")).await;
    world.pass(Duration::from_secs(60)).await;
    assert!(runs(&world, "modest"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reboot_terminates_only_pods_that_a_controller_replaces() {
    let (world, agent) = World::with_agent().await;
    let web = world.pod_with("web", owned_by("ReplicaSet", "web"), with_main(json!({}))).await;
    world.running("web").await;
    let bare = world.run_pod("bare", with_fields(json!({"restartPolicy": "OnFailure"}))).await;
    let dns = world.run_pod("dns", with_fields(json!({"priority": 2_000_000_000}))).await;
    world.executor.state().stubborn = true;
    let (grace, critical_grace) = (Duration::from_secs(20), Duration::from_secs(10));
    let stopping =
        spawn(async move { agent.stop(StopMode::Reboot { grace, critical_grace }).await });
    let asked = |pod| world.executor.state().stops.get(&task(pod, 0)).copied();
    world.eventually("ordinary pods are asked", || asked(&web).and(asked(&bare)).is_some()).await;
    world.executor.exit(&task(&web, 0), Some(0), None);
    world.pass(Duration::from_secs(1)).await;
    assert_eq!((asked(&bare), asked(&dns)), (Some(Stop::Graceful { grace }), None));
    world.executor.exit(&task(&bare, 0), Some(0), None);
    world.pass_until("the critical one is asked", || asked(&dns).is_some()).await;
    world.executor.exit(&task(&dns, 0), Some(0), None);
    world.passing(stopping.join()).await.unwrap().unwrap();
    assert_eq!(world.executor.state().starts.len(), 3, "nothing has started again");
    let _agent = world.agent().await;
    for name in ["bare", "dns"] {
        world.passing(world.restarted(name, 1)).await;
    }
    assert_eq!(world.in_phase("web", "Failed").await.reason.as_deref(), Some("Terminated"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_grace_period_shields_no_pod_from_its_limits() {
    let (world, _agent) = World::with_agent().await;
    world.executor.state().stubborn = true;
    let mut spec = json!({
        "containers": [{"name": "main", "image": "app"}], "terminationGracePeriodSeconds": 999_999_999,
        "volumes": [{"name": "cache", "emptyDir": {"sizeLimit": "1Ki"}}],
    });
    let [deleted, forced] = world.run_pods(["deleted", "forced"], spec.clone()).await;
    spec["activeDeadlineSeconds"] = json!(30);
    let late = world.run_pod("late", spec).await;
    world.delete_pod("deleted").await;
    world.force_delete_pod(&key("forced")).await;
    world.pass_until("all terminate", || world.executor.state().stops.len() == 3).await;
    for pod in [deleted, late] {
        std::fs::write(world.pod_dir(&pod).join("volumes/cache/file"), vec![1; 100_000]).unwrap();
    }
    let are_killed = || !runs(&world, "deleted") && !runs(&world, "late");
    world.pass_until("the writers are killed", are_killed).await;
    let stop = world.executor.state().stops[&task(&forced, 0)];
    assert!(!matches!(stop, Stop::Graceful { grace } if grace.as_secs() > 30), "{stop:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_in_memory_are_held_to_the_limit_of_their_pod() {
    let (world, _agent) = World::with_agent().await;
    let volumes = ["a", "b"]
        .map(|name| json!({"name": name, "emptyDir": {"medium": "Memory", "sizeLimit": "4Gi"}}));
    let container =
        json!({"name": "main", "image": "app", "resources": {"limits": {"memory": "8Mi"}}});
    let pod = world.run_pod("web", json!({"containers": [container], "volumes": volumes})).await;
    let dir = world.pod_dir(&pod).join("volumes");
    let device = |name| rustix::fs::stat(dir.join(name)).unwrap().st_dev;
    let Some(()) =
        require(Need::Privilege("CAP_SYS_ADMIN, for mounts"), device("a") != device("."))
    else {
        return;
    };
    std::fs::write(dir.join("a/file"), vec![1; 9 << 20]).unwrap_err();
    for file in ["a/file", "b/file"] {
        std::fs::write(dir.join(file), vec![1; 5 << 20]).unwrap();
    }
    let message = world.passing(world.evicted("web")).await.message.unwrap();
    assert!(message.contains("memory limit 8Mi"), "{message}");
    world.pass_until("they are unmounted", || !dir.exists()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_whose_restarts_pile_up_shared_memory_is_evicted() {
    let (world, _agent) = World::with_agent().await;
    let container = json!({"resources": {"limits": {"memory": "8Mi"}}});
    let pod = world.run_pod("web", with_main(container)).await;
    world.executor.exit(&task(&pod, 0), Some(1), None);
    world.passing(world.restarted("web", 1)).await;
    world.executor.state().shared_memory.insert(pod, 9 << 20);
    let message = world.passing(world.evicted("web")).await.message.unwrap();
    assert!(message.starts_with("Usage of shared memory"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_evicted_pod_leaves_only_its_output_and_its_message() {
    let (world, _agent) = World::with_options(|it| it.measure_every = Duration::from_secs(1)).await;
    let main = json!({"resources": {"limits": {"ephemeral-storage": "4Mi"}}});
    let uid = world.run_pod("writer", with_main(main)).await;
    let dir = world.pod_dir(&uid);
    let files = ["logs/main-0.log", "termination/main-0", "hosts", "work/main/a", "tmp/tmp/a"];
    let files = files.map(|file| dir.join(file));
    for file in &files {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, vec![b'a'; 1_000_000]).unwrap();
    }
    world.passing(world.evicted("writer")).await;
    let sizes = || files.each_ref().map(|file| file.metadata().map_or(0, |it| it.len()));
    world.eventually("its files are freed", || sizes() == [1_000_000, 4096, 0, 0, 0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_pressure_frees_the_large_files_of_ended_pods() {
    let Some(disk) = SmallDisk::new() else { return };
    let (world, _agent) = World::with_options(|it| it.dir = disk.0.path().to_owned()).await;
    let mut logs = Vec::new();
    for (name, bytes) in [("modest", 1000), ("greedy", 60 << 20)] {
        let task = task(&world.run_pod(name, run_once()).await, 0);
        let log = world.executor.state().specs[&task].log_path.clone();
        world.executor.exit(&task, Some(0), None);
        world.in_phase(name, "Succeeded").await;
        std::fs::write(&log, vec![1; bytes]).unwrap();
        logs.push(log);
    }
    world.pass_until("the large log is gone", || !logs[1].exists()).await;
    assert!(logs[0].exists());
}
