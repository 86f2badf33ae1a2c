//! Which new pods a node accepts.

use crate::world::{NODE, World, key, owned_by, task, with_fields, with_main};
use quorate_agent::{AgentOptions, NodeResources, StopMode};
use quorate_executor::Sysctl;
use quorate_reconcile::Snapshot;
use quorate_types::{GroupKind, ObjectKey};
use serde_json::{Value, json};
use std::io::ErrorKind;

fn requesting(name: &str, amount: &str) -> Value {
    let list = json!({ name: amount });
    with_main(json!({ "resources": { "requests": list, "limits": list } }))
}

fn with_port() -> Value {
    with_main(json!({ "ports": [{ "containerPort": 80, "hostPort": 8080 }] }))
}

fn with_sysctl(name: &str) -> Value {
    with_fields(json!({ "securityContext": { "sysctls": [{ "name": name, "value": "1" }] } }))
}

/// The reason and the message with which a new pod fails.
async fn rejection(world: &World, name: &str, spec: Value) -> String {
    let uid = world.pod(name, spec).await;
    let status = world.in_phase(name, "Failed").await;
    assert_eq!((status.container_statuses, status.pod_ip), (None, None));
    assert!(!world.executor.state().specs.contains_key(&task(&uid, 0)));
    let message = status.message.unwrap();
    format!("{}: {}", status.reason.unwrap(), message.strip_prefix("Pod was rejected: ").unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_does_not_fit_fails_with_the_reason_of_a_kubelet() {
    let world = World::new().await;
    let _agent = world.small_agent("2").await;
    world.pod("large", requesting("cpu", "1500m")).await;
    world.run_pod("door", with_port()).await;
    world.node_condition("Ready", "True").await;
    let elsewhere = json!({ "matchFields": [{ "key": "metadata.name", "operator": "In", "values": ["other"] }] });
    let required = json!({ "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": [elsewhere] } });
    let cases = [
        (
            requesting("cpu", "1"),
            "OutOfcpu: Node didn't have enough resource: cpu, requested: 1000, used: 1500, capacity: 2000",
        ),
        (
            requesting("memory", "2Gi"),
            "OutOfmemory: Node didn't have enough resource: memory, requested: 2147483648,",
        ),
        (with_port(), "NodePorts: Predicate NodePorts failed: node(s) didn't have free ports"),
        (
            with_fields(json!({ "nodeSelector": { "disk": "ssd" } })),
            "NodeAffinity: Predicate NodeAffinity failed",
        ),
        (with_fields(json!({ "affinity": { "nodeAffinity": required } })), "NodeAffinity: "),
        (with_fields(json!({ "os": { "name": "windows" } })), "PodOSNotSupported: "),
        (
            with_sysctl("kernel.msgmax"),
            "SysctlForbidden: forbidden sysctl: \"kernel.msgmax\" not allowlisted",
        ),
    ];
    for (at, (spec, expected)) in cases.into_iter().enumerate() {
        let found = rejection(&world, &format!("pod-{at}"), spec).await;
        assert!(found.starts_with(expected), "{found}");
    }
    assert!(world.event("OutOfcpu").await.starts_with("Node didn't have enough"));
    world.run_pod("last", requesting("cpu", "500m")).await;
    assert!(rejection(&world, "more", with_fields(json!({}))).await.starts_with("OutOfpods: "));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_scheduler_sees_as_free_is_free() {
    let world = World::new().await;
    let _agent = world.small_agent("1").await;
    let mut whole = requesting("cpu", "1");
    whole["restartPolicy"] = "Never".into();
    let ends = world.run_pod("ends", whole.clone()).await;
    world.executor.exit(&task(&ends, 0), Some(0), None);
    world.in_phase("ends", "Succeeded").await;
    world.run_pod("forced", whole.clone()).await;
    // Its container outlives its object.
    world.executor.state().stubborn = true;
    world.force_delete_pod(&key("forced")).await;
    world.run_pod("next", whole).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_smaller_node_keeps_its_pods_and_takes_those_of_daemon_sets() {
    let world = World::new().await;
    let agent = world.small_agent("2").await;
    let uid = world.run_pod("large", requesting("cpu", "2")).await;
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    std::fs::remove_dir_all(world.dir.path().join("journal")).unwrap();
    let _agent = world.small_agent("1").await;
    let found = rejection(&world, "small", requesting("cpu", "100m")).await;
    assert!(found.ends_with("requested: 100, used: 2000, capacity: 1000"), "{found}");
    world.pod_with("daemon", owned_by("DaemonSet", "logs"), requesting("cpu", "100m")).await;
    world.running("daemon").await;
    world.running("large").await;
    assert!(!world.executor.state().stops.contains_key(&task(&uid, 0)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn allowed_sysctls_reach_the_executor() {
    let world = World::new().await;
    let allowing = |pattern: &str| AgentOptions {
        allowed_unsafe_sysctls: vec![pattern.to_owned()],
        ..world.options()
    };
    let error = world.try_agent(allowing("vm.*")).await.unwrap_err().to_string();
    assert!(error.contains("\"vm.*\" is not known to be namespaced"), "{error}");
    let _agent = world.agent_with(allowing("kernel.msg*")).await;
    for (name, sysctl) in [("safe", "kernel.shm_rmid_forced"), ("allowed", "kernel.msgmax")] {
        let uid = world.run_pod(name, with_sysctl(sysctl)).await;
        assert_eq!(
            world.executor.state().specs[&task(&uid, 0)].sysctls,
            [Sysctl::new(sysctl, "1")]
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn extended_resources_in_the_capacity_are_allocatable_until_they_are_removed() {
    let world = World::new().await;
    let (kind, node) = (GroupKind::new("", "Node"), ObjectKey::cluster(NODE));
    let allocatable = async |expected: &[&str]| {
        let has = |snapshot: &Snapshot| {
            let node = snapshot.object(&kind, &node)?;
            let names = node.pointer("/status/allocatable")?.as_object()?.keys();
            let names = names.filter_map(|name| name.strip_prefix("example.com/"));
            names.eq(expected.iter().copied()).then_some(())
        };
        world.passing(world.until("it is allocatable", has)).await;
    };
    let set_capacity = async |amount: Option<&str>| {
        let mut object = world.objects.get(&kind, &node).await.unwrap();
        object.metadata.resource_version = None;
        let capacity = object.body["status"]["capacity"].as_object_mut().unwrap();
        capacity.remove("example.com/dongle");
        capacity.extend(amount.map(|amount| ("example.com/dongle".to_owned(), amount.into())));
        world.objects.update_status(object).await.unwrap();
    };
    let offered = NodeResources::default().offer("example.com/gpu", "1".parse().unwrap());
    let agent = world.agent_with(AgentOptions { resources: offered, ..world.options() }).await;
    allocatable(&["gpu"]).await;
    set_capacity(Some("4")).await;
    allocatable(&["dongle", "gpu"]).await;
    let found = rejection(&world, "greedy", requesting("example.com/dongle", "5")).await;
    assert!(found.starts_with("OutOfexample.com/dongle: "), "{found}");
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    let _agent = world.agent().await;
    allocatable(&["dongle"]).await;
    set_capacity(None).await;
    allocatable(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_daemon_pods_of_a_confined_namespace_have_to_fit() {
    let world = World::new().await;
    for (name, cpu) in [("small", "600m"), ("large", "1100m")] {
        world.pod_with(name, owned_by("DaemonSet", "logs"), requesting("cpu", cpu)).await;
    }
    world.confine().await;
    let _agent = world.small_agent("1").await;
    world.running("small").await;
    assert_eq!(world.in_phase("large", "Failed").await.reason.unwrap(), "OutOfcpu");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_waits_until_the_limits_of_its_pod_are_set() {
    let (world, _agent) = World::with_agent().await;
    world.executor.state().pod_limit_error = Some(ErrorKind::ReadOnlyFilesystem);
    let uid = world.pod("limited", requesting("cpu", "10m")).await;
    let why = world.passing(world.waiting("limited", "CreatePodSandboxError")).await;
    assert!(why.contains("setting the pod's limits: read-only"), "{why}");
    assert!(!world.executor.state().specs.contains_key(&task(&uid, 0)));
    let requests = json!({ "resources": { "requests": { "cpu": "10m" } } });
    world.pod("unlimited", with_main(requests)).await;
    world.passing(world.running("unlimited")).await;
    // Former limits hold.
    world.executor.state().pod_limit_error = Some(ErrorKind::OutOfMemory);
    world.passing(world.running("limited")).await;
}
