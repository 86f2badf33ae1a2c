//! The Node object and the lease.

mod unsynced;

use crate::world::{NODE, World, object};
use quorate_agent::{Agent, AgentOptions, Error, LeaseState, NodeResources};
use quorate_kinds::k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use quorate_kinds::{Lease, Node};
use quorate_network::{ClusterRange, NodeAddresses};
use quorate_reconcile::Snapshot;
use quorate_resources::Object;
use quorate_types::{GroupKind, ObjectKey, Quantity};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

fn lease_key() -> ObjectKey {
    ObjectKey::namespaced("kube-node-lease", NODE)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_registers_itself_and_renews_its_lease_without_touching_its_object() {
    let (world, agent) = World::with_agent().await;
    let lease = world.until("leased", |snapshot| snapshot.get::<Lease>(&lease_key())).await;
    let node = world.until("registered", |snapshot| {
        snapshot.get::<Node>(&ObjectKey::cluster(NODE)).filter(|node| node.value.status.is_some())
    });
    let node = node.await;
    let labels = node.metadata().labels.clone();
    assert_eq!(labels["kubernetes.io/hostname"], NODE);
    assert_eq!(labels["quorate.dev/runtime-fake"], "true");
    let status = node.value.status.as_ref().unwrap();
    assert_eq!(status.conditions.as_ref().unwrap()[0].status, "True");
    assert_eq!(status.allocatable.as_ref().unwrap()["pods"].0, "110");
    assert_eq!(node.value.spec.as_ref().unwrap().pod_cidr.as_deref(), Some("127.10.0.0/24"));
    let first = lease.value.spec.as_ref().unwrap().renew_time.clone().unwrap();
    world.eventually("held", || agent.status().lease == LeaseState::Held).await;
    let renewed = async |before: Option<MicroTime>| {
        let renewed = world.until("renewed", |snapshot| {
            let lease = snapshot.get::<Lease>(&lease_key())?;
            let spec = lease.value.spec.clone()?;
            (spec.renew_time > before).then_some(spec)
        });
        let spec = world.passing(renewed).await;
        let node = world.cache.snapshot().get::<Node>(&ObjectKey::cluster(NODE)).unwrap();
        (spec, node.metadata().resource_version)
    };
    // By then, the Node object contains everything about the machine.
    let (lease, before) = renewed(Some(first)).await;
    assert_eq!(lease.lease_duration_seconds, Some(40));
    assert_eq!(lease.holder_identity.as_deref(), Some(NODE));
    let (_, after) = renewed(lease.renew_time).await;
    assert_eq!(before, after);
    let lease = world.cache.snapshot().get::<Lease>(&lease_key()).unwrap();
    let [owner] = &lease.metadata().owner_references[..] else { panic!("{lease:?}") };
    assert_eq!((Some(&owner.uid), owner.controller), (node.metadata().uid.as_ref(), false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_reports_extended_and_reserved_resources() {
    let world = World::new().await;
    let quantity = |text: &str| text.parse::<Quantity>().unwrap();
    let options = world.options();
    let resources = NodeResources::default()
        .offer("cpu", quantity("4"))
        .offer("memory", quantity("8Gi"))
        .offer("pods", quantity("20"))
        .reserve("memory", quantity("1Gi"))
        .offer("example.com/gpu", quantity("2"));
    let _agent = world.agent_with(AgentOptions { resources, ..options }).await;
    let status = world.until("registered", |snapshot| {
        snapshot.get::<Node>(&ObjectKey::cluster(NODE))?.value.status.clone()
    });
    let status = status.await;
    let read = |list: serde_json::Value| -> BTreeMap<String, Quantity> {
        serde_json::from_value(list).unwrap()
    };
    let told = serde_json::to_value(&status).unwrap();
    let (all, left) = (read(told["capacity"].clone()), read(told["allocatable"].clone()));
    assert_eq!((all["memory"], left["memory"]), (quantity("8Gi"), quantity("7Gi")));
    assert_eq!((left["cpu"], left["pods"]), (quantity("4"), quantity("20")));
    assert_eq!((all["example.com/gpu"], left["example.com/gpu"]), (quantity("2"), quantity("2")));
    let conditions = status.conditions.unwrap();
    let told: Vec<(&str, &str)> =
        conditions.iter().map(|one| (one.type_.as_str(), one.status.as_str())).collect();
    for pressure in ["MemoryPressure", "DiskPressure", "PIDPressure"] {
        assert!(told.iter().any(|(type_, _)| *type_ == pressure), "{told:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_declared_dead_declares_itself_ready_again() {
    let (world, _agent) = World::with_agent().await;
    let with_readiness = async |wanted: &str| {
        let found = |all: &Snapshot| {
            all.object(&GroupKind::new("", "Node"), &ObjectKey::cluster(NODE))
                .filter(|it| it.pointer("/status/conditions/0/status") == Some(&json!(wanted)))
        };
        world.until(&format!("Ready is {wanted}"), found).await
    };
    let mut dead = Arc::unwrap_or_clone(with_readiness("True").await);
    dead.body["status"]["conditions"][0]["status"] = "Unknown".into();
    dead.metadata.resource_version = None;
    world.objects.update_status(dead).await.unwrap();
    with_readiness("Unknown").await;
    world.passing(with_readiness("True")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_node_keeps_its_range_if_that_is_free_and_gets_another_if_not() {
    let world = World::new().await;
    let admission = Arc::new(NodeAddresses::new(ClusterRange::new(10)));
    let objects = world.objects.clone().with_admission(admission);
    let start = async || {
        let mut options = world.options();
        options.pod_addresses = "127.10.1.0/24".parse().unwrap();
        options.has_assigned_pod_addresses = true;
        Agent::start(objects.clone(), world.cache.clone(), options).await.unwrap()
    };
    let (kind, key) = (GroupKind::new("", "Node"), ObjectKey::cluster(NODE));
    let range = |snapshot: &Snapshot| {
        let node = snapshot.get::<Node>(&key).filter(|node| node.value.status.is_some())?;
        node.value.spec.as_ref()?.pod_cidr.clone()
    };
    let agent = start().await;
    let former = world.until("registered", range).await;
    assert_eq!(former, "127.10.1.0/24");
    agent.stop(quorate_agent::StopMode::LeaveTasks).await.unwrap();
    assert!(objects.delete(&kind, &key, Default::default()).await.unwrap().is_removed());
    let other = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "other"},
        "spec": {"podCIDR": former}});
    objects.create(Object::from_value(other).unwrap()).await.unwrap();
    let _agent = start().await;
    let again = world.until("registered again", |all| range(all).filter(|it| *it != former));
    assert!(world.passing(again).await.starts_with("127.10."));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_takes_its_object_back_from_a_clone_and_reports_it() {
    let world = World::new().await;
    // Events of nodes are in this namespace.
    world.create(object("Namespace", "default", json!({}))).await;
    let agent = world.agent().await;
    world.eventually("registered", || agent.status().lease == LeaseState::Held).await;
    let (kind, key) = (GroupKind::new("", "Node"), ObjectKey::cluster(NODE));
    let mut node = world.objects.get(&kind, &key).await.unwrap();
    let own = node.body["status"]["addresses"].clone();
    node.body["status"]["addresses"][0]["address"] = "192.0.2.9".into();
    node.metadata.resource_version = None;
    world.objects.update_status(node).await.unwrap();
    let corrected = world.until("corrected and reported", |snapshot| {
        let mut events = snapshot.objects(&GroupKind::new("", "Event"));
        let event = events.find(|event| event.body["reason"] == "DuplicateNodeName")?;
        (snapshot.object(&kind, &key)?.body["status"]["addresses"] == own).then_some(event)
    });
    let message = world.passing(corrected).await.body["message"].to_string();
    assert!(message.contains("192.0.2.9") && message.contains("another name"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_names_the_largest_images_that_it_has() {
    let world = World::new().await;
    world.executor.state().images = (1..60).map(|at| (format!("image:{at}"), at)).collect();
    let _agent = world.agent().await;
    let images = |snapshot: &Snapshot| {
        snapshot.get::<Node>(&ObjectKey::cluster(NODE))?.value.status.clone()?.images
    };
    let shown = world.passing(world.until("its images are shown", images)).await;
    assert_eq!(shown.len(), 50);
    assert_eq!(shown[0].names.as_deref(), Some(&["image:59".to_owned()][..]));
    assert_eq!(shown[0].size_bytes, Some(59));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_update_of_node_conditions_is_retried() {
    let (world, _agent) = World::with_faults().await;
    world.node_condition("MemoryPressure", "False").await;
    world.control_plane.refuse(Some(("Node", NODE)));
    world.available(50_000);
    // The agent checks every ten seconds.
    world.pass(Duration::from_secs(30)).await;
    world.control_plane.refuse(None);
    world.passing(world.node_condition("MemoryPressure", "True")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn warn_records_an_event_with_the_node_as_source() {
    let (world, agent) = World::with_agent().await;
    let spec = json!({"ports": [{"port": 80}]});
    let service = world.create(object("Service", "web", json!({"spec": spec}))).await;
    agent.warn(&service, "AddressUnavailable", "Cannot listen".to_owned());
    let event = world.event_that("warns", |it| it.body["reason"] == "AddressUnavailable").await;
    assert_eq!(event.body["involvedObject"]["uid"], service.metadata.uid.unwrap().as_str());
    assert_eq!(event.body["source"]["host"], NODE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_with_which_no_agent_could_work_are_refused_by_name() {
    let world = World::new().await;
    let options = || world.options();
    for (wanted, options) in [
        ("node_name", AgentOptions { node_name: "Node_1".into(), ..options() }),
        ("executors", AgentOptions { executors: Vec::new(), ..options() }),
        ("executors", options().executor(world.executor.clone())),
        ("lease_duration", AgentOptions { lease_duration: options().heartbeat, ..options() }),
    ] {
        match world.try_agent(options).await {
            Err(Error::Option { option, .. }) => assert_eq!(option, wanted),
            other => panic!("{wanted}: {other:?}"),
        }
    }
}

#[tokio::test]
async fn only_a_new_node_is_marked_for_all_addresses_even_without_pod_networks() {
    for is_new in [true, false] {
        let world = World::new().await;
        if !is_new {
            std::fs::create_dir(world.dir.path().join("journal")).unwrap();
        }
        let _agent = world.agent().await;
        assert_eq!(world.dir.path().join("nodeports-on-all-addresses").exists(), is_new);
    }
}
