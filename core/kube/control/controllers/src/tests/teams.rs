//! What the valid objects of one namespace can do to the controllers, and to other namespaces.

use crate::objects::edit;
use crate::testing::{
    World, annotated, calls, config_map, job_template, key, kind, manifest, names_of, object,
    owned_by, pod, pods, replica_set, service, template, volume_claim, with_spec,
};
use crate::{ControllerOptions, all};
use quorate_reconcile::{Reconciler, Running};
use quorate_resources::{Object, OwnerReference, Propagation};
use quorate_types::{ObjectKey, Uid};
use serde_json::{Value, json};
use std::sync::Arc;

/// Starts one controller.
fn start(world: &World, name: &str) -> Running {
    let mut controllers: Vec<Arc<dyn Reconciler>> = all(ControllerOptions::default());
    controllers.retain(|controller| controller.name() == name);
    assert_eq!(controllers.len(), 1, "{name}");
    world.start(controllers)
}

/// The object in another namespace, with a reference to an owner that it cannot have.
fn foreign(mut object: Object, owner: &Object) -> Object {
    object.metadata.namespace = Some("default".to_owned());
    owned_by(object, owner)
}

#[tokio::test]
async fn a_pod_of_another_namespace_is_no_replica() {
    let world = World::new().await;
    let set = world.create(replica_set("web", 1)).await;
    world.create(foreign(pod("stranger", "web"), &set)).await;
    let _running = start(&world, "replicaset");
    world.wait("the set has a pod of its own", |snapshot| pods(snapshot).len() == 1).await;
}

#[tokio::test]
async fn a_deployment_has_no_replica_set_of_another_namespace() {
    let world = World::new().await;
    let web = world.create(crate::testing::deployment("web", 1)).await;
    world.create(foreign(replica_set("web", 1), &web)).await;
    let _running = start(&world, "deployment");
    world.wait("it has a set of its own", |all| names_of(all, "apps/ReplicaSet").len() == 1).await;
}

#[tokio::test]
async fn a_job_of_another_namespace_holds_up_no_cron_job() {
    let world = World::new().await;
    let job = json!({ "template": job_template("web:1") });
    let spec = json!({ "schedule": "* * * * *", "concurrencyPolicy": "Forbid", "jobTemplate": { "spec": job } });
    let cron = world.create(manifest("batch/v1", "CronJob", "report", spec)).await;
    world.create(foreign(manifest("batch/v1", "Job", "stranger", job), &cron)).await;
    world.clock.advance(std::time::Duration::from_secs(61));
    let _running = start(&world, "cronjob");
    world.wait("a job has started", |all| names_of(all, "batch/Job").len() == 1).await;
}

#[tokio::test]
async fn an_object_of_another_namespace_holds_up_no_deletion() {
    let world = World::new().await;
    let owner = world.create(config_map("owner")).await;
    let mut own = owned_by(config_map("own"), &owner);
    own.metadata.finalizers.push("example.com/wait".to_owned());
    world.create(own).await;
    let mut stranger = foreign(config_map("stranger"), &owner);
    stranger.metadata.finalizers.push("example.com/wait".to_owned());
    world.create(stranger).await;
    let _running = start(&world, "garbage");
    world.delete_as("/ConfigMap", Some("shop"), "owner", Propagation::Foreground).await;
    world.object_when("/ConfigMap", "own", |own| own.metadata.is_deleting()).await;
    world.edit("/ConfigMap", key("own"), |own| own.metadata.finalizers.clear()).await;
    world.gone("/ConfigMap", "owner").await;
}

#[tokio::test]
async fn references_to_many_missing_owners_are_removed_at_once() {
    let world = World::new().await;
    let owner = OwnerReference {
        controller: false,
        ..world.create(config_map("owner")).await.owner_reference()
    };
    let missing = |number: usize| OwnerReference {
        uid: Uid::from_stored(format!("missing-{number}")),
        ..owner.clone()
    };
    let mut map = config_map("map");
    map.metadata.owner_references = (0..1000).map(missing).chain([owner.clone()]).collect();
    world.create(map).await;
    let running = start(&world, "garbage");
    world.object_when("/ConfigMap", "map", |map| map.metadata.owner_references.len() == 1).await;
    assert!(calls(&running).values().sum::<u64>() < 50, "{:?}", calls(&running));
}

#[tokio::test]
async fn a_claim_does_not_get_the_volume_of_another_namespace() {
    let world = World::new().await;
    let spec = json!({
        "capacity": { "storage": "1Gi" }, "accessModes": ["ReadWriteOnce"], "hostPath": { "path": "/data" },
        "claimRef": { "namespace": "default", "name": "data" },
    });
    let volume = json!({ "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": "theirs" }, "spec": spec });
    world.create(object(volume)).await;
    let claim = with_spec(volume_claim("data", "1Gi"), &json!({ "volumeName": "theirs" }));
    world.create(annotated(claim, "pv.kubernetes.io/bind-completed", "yes")).await;
    let _running = start(&world, "persistentvolume");
    world.event("ClaimMisbound").await;
    let volume = world.objects.get(&kind("/PersistentVolume"), &ObjectKey::cluster("theirs")).await;
    assert_eq!(volume.unwrap().pointer("/spec/claimRef/namespace"), Some(&json!("default")));
}

#[test]
fn a_large_template_makes_for_small_steps() {
    let mut set = replica_set("web", 500);
    assert!(crate::workload::batch::limit(&set) >= 500);
    let hosts = json!(vec![json!({ "ip": "192.0.2.1" }); 60_000]);
    edit::set_field(&mut set, &["spec", "template", "spec", "hostAliases"], hosts);
    assert_eq!(crate::workload::batch::limit(&set), 1);
}

#[tokio::test]
async fn claims_that_repeat_a_large_selector_are_refused_before_all_are_built() {
    let world = World::new().await;
    let labels: Value = (0..1000).map(|it| (format!("k{it:060}"), "v".repeat(63))).collect();
    let mut template = template("web", "web:1");
    template["metadata"]["labels"] = labels.clone();
    let spec = volume_claim("a", "1Gi").body["spec"].clone();
    let claim = |it: usize| json!({ "metadata": { "name": format!("c{it}") }, "spec": spec });
    let spec = json!({
        "replicas": i32::MAX, "podManagementPolicy": "Parallel", "selector": { "matchLabels": labels },
        "template": template, "volumeClaimTemplates": (0..200).map(claim).collect::<Value>(),
    });
    world.create(manifest("apps/v1", "StatefulSet", "db", spec)).await;
    let _running = start(&world, "statefulset");
    world.event("FailedCreate").await;
}

#[tokio::test]
async fn slices_that_would_repeat_too_much_of_a_service_are_not_made() {
    let world = World::new().await;
    let mut web = service("web");
    web.metadata.labels = (0..8000).map(|it| (format!("k{it:060}"), "v".repeat(63))).collect();
    world.create(web).await;
    for number in 1..=10 {
        let ports = json!([{ "name": "http", "containerPort": number }]);
        let containers = json!([{ "name": "main", "image": "web:1", "ports": ports }]);
        let name = format!("web-{number}");
        world.create(with_spec(pod(&name, "web"), &json!({ "containers": containers }))).await;
        world.set_pod_status(&name, crate::testing::running_status(&name)).await;
    }
    world.settled().await;
    let _running = start(&world, "endpointslice");
    world.event("FailedToUpdateEndpointSlices").await;
    assert_eq!(world.settled().await.objects(&kind("discovery.k8s.io/EndpointSlice")).count(), 0);
}

#[tokio::test]
async fn pods_get_no_copy_of_a_very_long_list_of_pull_secrets() {
    let plugin = crate::serviceaccount::ServiceAccountAdmission;
    let world = World::new().await.with_admission(Arc::new(plugin));
    let account = json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": "default", "namespace": "shop" },
        "imagePullSecrets": vec![json!({ "name": "a" }); 5000],
    });
    world.create(object(account)).await;
    world.refuses(pod("a", "web"), "imagePullSecrets").await;
}
