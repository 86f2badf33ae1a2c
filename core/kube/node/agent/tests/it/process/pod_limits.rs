//! The limits of a pod hold for its processes together.

use super::damage::named;
use super::{LIMIT, Machine, end, may_mount};
use crate::world::{condition, key};
use quorate_agent::{Agent, StopMode, stop_pods};
use quorate_kinds::PodStatus;
use quorate_test_support::{Need, eventually, require};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};

const IDLE: &str = "exec sleep 600";

async fn start() -> Option<(Machine, Agent)> {
    let machine = Machine::new().await?;
    let can = machine.options().executors[0].capabilities();
    require(Need::Platform("writable cgroups"), can.limits_cpu && can.limits_memory)?;
    may_mount()?;
    let agent = machine.agent().await;
    Some((machine, agent))
}

fn shell(name: &str, script: &str) -> Value {
    json!({"name": name, "image": "file:///bin/sh", "command": ["/bin/sh", "-c", script]})
}

fn resources(cpu: &str, memory: &str) -> Value {
    json!({"requests": {"cpu": "10m", "memory": "1Mi"}, "limits": {"cpu": cpu, "memory": memory}})
}

/// A pod whose init container leaves 48 MiB in a volume in memory.
fn filled() -> Value {
    let mut init = shell("fill", "head -c 50331648 /dev/zero >/mnt/file");
    init["volumeMounts"] = json!([{"name": "memory", "mountPath": "/mnt"}]);
    let volume = json!({"name": "memory", "emptyDir": {"medium": "Memory"}});
    json!({"restartPolicy": "Never", "initContainers": [init], "volumes": [volume]})
}

/// The groups of a pod, one for each hierarchy.
fn groups(uid: &str) -> Vec<PathBuf> {
    named(Path::new("/sys/fs/cgroup"), uid, 8)
}

/// The limits of a pod's group, in thousandths of a core and in MiB.
fn limits(uid: &str) -> (u64, u64) {
    let read = |files: [&str; 2]| -> u64 {
        let mut files = groups(uid).into_iter().flat_map(|dir| files.map(|file| dir.join(file)));
        let text = files.find_map(|file| fs::read_to_string(file).ok()).unwrap();
        text.split_whitespace().next().unwrap().parse().unwrap()
    };
    let (cpu, memory) = (["cpu.max", "cpu.cfs_quota_us"], ["memory.max", "memory.limit_in_bytes"]);
    (read(cpu) / 100, read(memory) >> 20)
}

async fn edit(machine: &Machine, change: impl FnOnce(&mut Value)) {
    let mut pod = machine.objects.get(&GroupKind::new("", "Pod"), &key("web")).await.unwrap();
    pod.metadata.resource_version = None;
    change(&mut pod.body["spec"]);
    machine.objects.update(pod).await.unwrap();
}

async fn resize(machine: &Machine, cpu: &str, memory: &str) {
    edit(machine, |spec| spec["containers"][0]["resources"] = resources(cpu, memory)).await;
}

async fn resized(machine: &Machine, memory: &str) {
    let is_done = |status: &PodStatus| {
        let has = json!(status)["containerStatuses"][0]["resources"]["limits"]["memory"] == memory;
        (has && condition(status, "PodResizeInProgress").is_none()).then_some(())
    };
    machine.status("web", is_done).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_memory_that_an_ended_container_has_left_counts_for_its_pod() {
    let Some((machine, _agent)) = start().await else { return };
    for (name, limit, reason) in [("roomy", "128Mi", "Completed"), ("tight", "80Mi", "OOMKilled")] {
        let mut pod = filled();
        pod["resources"] = json!({"limits": {"memory": limit}});
        let script = "exec dd if=/dev/zero of=/dev/null bs=48M count=1";
        machine.pod_with(name, script, json!({}), pod).await;
        assert_eq!(machine.status(name, end).await.0, reason);
        let (uid, pods) = (machine.uid(name), machine.dir.path().join("pods"));
        machine.delete(name).await;
        eventually("freed", async || groups(&uid).is_empty() && !pods.join(&uid).exists()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pods_group_has_its_debug_container_follows_resizes_and_goes_with_stop_pods() {
    let Some((machine, agent)) = start().await else { return };
    let mut sidecar = shell("side", IDLE);
    (sidecar["resources"], sidecar["restartPolicy"]) = (resources("200m", "16Mi"), json!("Always"));
    let main = json!({"resources": resources("400m", "64Mi")});
    machine.pod_with("web", IDLE, main, json!({"initContainers": [sidecar]})).await;
    machine.ready("web").await;
    let uid = machine.uid("web");
    assert_eq!(limits(&uid), (600, 80));

    edit(&machine, |spec| spec["ephemeralContainers"] = json!([shell("debug", IDLE)])).await;
    let debug = machine.status("web", |status| {
        status.ephemeral_container_statuses.as_ref()?.first()?.container_id.clone()
    });
    let process = debug.await.replace("process://", "/proc/");
    let own = fs::read_to_string(format!("{process}/cgroup")).unwrap();
    for controller in ["cpu", "memory"] {
        let first = own.lines().find(|line| line.split([':', ',']).any(|it| it == controller));
        assert!(first.unwrap_or(&own).contains(&format!("/{uid}_pod/")), "{own}");
    }
    let status = fs::read_to_string(format!("{process}/status")).unwrap();
    let reaper = status.lines().find_map(|line| line.strip_prefix("PPid:\t")).unwrap();
    assert!(!fs::read_to_string(format!("/proc/{reaper}/cgroup")).unwrap().contains(&uid));

    agent.kill();
    let agent = machine.agent().await;
    for (cpu, memory, whole) in [("700m", "128Mi", (900, 144)), ("100m", "32Mi", (300, 48))] {
        resize(&machine, cpu, memory).await;
        resized(&machine, memory).await;
        assert_eq!(limits(&uid), whole);
    }
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    stop_pods(&machine.options(), machine.objects.seams()).await.unwrap();
    assert!(groups(&uid).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_shrinks_only_once_it_has_freed_the_memory() {
    let Some((machine, _agent)) = start().await else { return };
    let script = format!("mkdir /mnt/ran || {IDLE}; head -c 50331648 /dev/zero >/mnt/file");
    let mounts = json!([{"name": "memory", "mountPath": "/mnt"}]);
    let main = json!({"resources": resources("500m", "96Mi"), "volumeMounts": mounts});
    // A critical pod, which is not evicted for its volume meanwhile.
    let pod = json!({"volumes": filled()["volumes"], "priorityClassName": "system-node-critical", "priority": 2_000_001_000});
    machine.pod_with("web", &script, main, pod).await;
    let restarted = machine.status("web", |status| {
        let main = status.container_statuses.as_ref()?.first()?;
        (main.ready && main.restart_count == 1).then_some(())
    });
    restarted.await;
    let uid = machine.uid("web");
    resize(&machine, "500m", "32Mi").await;
    let is_refused = |status: &PodStatus| json!(status).to_string().find("set pod memory limit");
    machine.status("web", is_refused).await;
    assert_eq!(limits(&uid), (500, 96));
    fs::remove_file(machine.dir.path().join(format!("pods/{uid}/volumes/memory/file"))).unwrap();
    resized(&machine, "32Mi").await;
    assert_eq!(limits(&uid), (500, 32));
    machine.delete("web").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_namespace_that_enforces_a_standard_limits_the_processes_of_each_container() {
    let (kind, shop) = (GroupKind::new("", "Namespace"), ObjectKey::cluster("shop"));
    for (level, label, expected) in [
        ("privileged", None, None),
        ("baseline", None, Some(4096)),
        ("restricted", Some("0"), Some(4096)),
        ("baseline", Some("20000"), Some(20_000)),
    ] {
        let Some(machine) = Machine::new().await else { return };
        let can = machine.options().executors[0].capabilities();
        let Some(()) = require(Need::Platform("a writable pids cgroup"), can.limits_pids) else {
            return;
        };
        machine.pod("web", IDLE).await;
        let mut namespace = machine.objects.get(&kind, &shop).await.unwrap();
        let labels = &mut namespace.metadata.labels;
        labels.insert("pod-security.kubernetes.io/enforce".into(), level.into());
        labels.extend(label.map(|it| ("quorate.dev/pids-limit".into(), it.into())));
        let version = machine.objects.update(namespace).await.unwrap().metadata.resource_version;
        let cached = machine.cache.until(&machine.clock, LIMIT, |all| {
            (all.object(&kind, &shop)?.metadata.resource_version == version).then_some(())
        });
        cached.await.unwrap();
        let _agent = machine.agent().await;
        machine.ready("web").await;
        let limit = groups(&format!("{}_main", machine.uid("web"))).iter().find_map(|task| {
            fs::read_to_string(task.join("pids.max")).ok()?.trim().parse::<u32>().ok()
        });
        machine.delete("web").await;
        assert_eq!(limit, expected, "{level} {label:?}");
    }
}
