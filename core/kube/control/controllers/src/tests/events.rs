//! Events that users see: they have the reasons that Kubernetes uses, and belong to the object that
//! the user looks at.

use crate::objects::edit;
use crate::objects::field::{replicas, text};
use crate::testing::{
    World, autoscaler_of, config_map, denying, deployment, is_false, job_template, manifest,
    owned_by, pod, service, template, with_spec,
};
use quorate_resources::Object;
use serde_json::{Value, json};
use std::sync::Arc;

/// Waits for an event about an object. Returns its type and message.
async fn event_about(world: &World, about: &Object, reason: &str) -> (String, String) {
    let what = format!("{reason} about {} {}", about.kind, about.key());
    let is_it = |event: &Object| {
        text(event, "/involvedObject/kind") == about.kind
            && text(event, "/involvedObject/name") == about.metadata.name
            && text(event, "/reason") == reason
    };
    let event = world.event_when(&what, is_it).await;
    (text(&event, "/type").to_owned(), text(&event, "/message").to_owned())
}

fn scaler(name: &str, target: &str) -> Object {
    let cpu =
        json!({ "name": "cpu", "target": { "type": "AverageValue", "averageValue": "100m" } });
    let spec = json!({ "metrics": [{ "type": "Resource", "resource": cpu }] });
    with_spec(autoscaler_of(name, target, 3), &spec)
}

fn budget(name: &str, app: &str) -> Object {
    let spec = json!({ "maxUnavailable": 1, "selector": { "matchLabels": { "app": app } } });
    manifest("policy/v1", "PodDisruptionBudget", name, spec)
}

/// All controllers in a world in which nothing can be created for objects called `refused`, and workloads called
/// `fixed` keep their number of replicas.
async fn start() -> (World, quorate_reconcile::Running) {
    let refusing = denying("not today", |new, old| {
        let made = ["ReplicaSet", "EndpointSlice", "Job"].contains(&new.kind.as_str());
        old.is_none() && made && new.metadata.name.starts_with("refused-")
    });
    let fixing = denying("its size is fixed", |new, old| {
        new.metadata.name == "fixed" && old.is_some_and(|old| replicas(old) != replicas(new))
    });
    World::with_nodes(&["n1"]).await.with_admission(refusing).with_admission(fixing).run_all()
}

#[tokio::test]
async fn failures_are_recorded_as_events_of_the_responsible_object() {
    let (world, _running) = start().await;
    world.create(pod("alone", "alone")).await;
    world.create(deployment("idle", 1)).await;
    world.create(deployment("fixed", 5)).await;
    let table = [
        (scaler("lost", "nobody"), "FailedGetScale", "Warning", "\"nobody\" not found"),
        (scaler("blind", "idle"), "FailedGetResourceMetric", "Warning", "pods might be unready"),
        (budget("free", "nothing"), "NoPods", "Normal", "No matching pods found"),
        (budget("naked", "alone"), "UnmanagedPods", "Warning", "found to be unmanaged"),
        (deployment("refused", 1), "ReplicaSetCreateError", "Warning", "not today"),
        (service("refused"), "FailedToUpdateEndpointSlices", "Warning", "not today"),
        (scaler("bound", "fixed"), "FailedRescale", "Warning", "its size is fixed"),
    ];
    for (object, reason, kind, words) in table {
        world.create(object.clone()).await;
        let (found, message) = event_about(&world, &object, reason).await;
        assert_eq!(found, kind, "{reason}");
        assert!(message.contains(words), "{reason}: {message}");
    }
    let condition = |status: &Value| is_false(status, "Progressing", "ReplicaSetCreateError");
    world.status_when("apps/Deployment", "refused", condition).await;
}

#[tokio::test]
async fn jobs_that_do_not_start_are_events_of_their_cron_job() {
    let (world, _running) = start().await;
    // The clock starts at the beginning of 2026.
    let table = [
        ("refused", json!({ "schedule": "* * * * *" }), "FailedCreate", "Error creating job"),
        (
            "late",
            json!({ "schedule": "0 0 1 6 *", "startingDeadlineSeconds": 60 }),
            "MissSchedule",
            "2025-06-01T00:00:00Z",
        ),
    ];
    for (name, spec, reason, words) in table {
        let template = job_template("job:1");
        let mut cron = manifest("batch/v1", "CronJob", name, spec);
        edit::set_field(&mut cron, &["spec", "jobTemplate", "spec", "template"], template);
        let cron = world.create(cron).await;
        let last = json!({ "lastScheduleTime": "2025-01-01T00:00:00Z" });
        world.set_status("batch/CronJob", cron.key(), last).await;
        let (kind, message) = event_about(&world, &cron, reason).await;
        assert_eq!(kind, "Warning");
        assert!(message.contains(words), "{reason}: {message}");
    }
}

#[tokio::test]
async fn replaced_pods_are_events_of_their_workload() {
    let (world, _running) = start().await;
    let selector = json!({ "matchLabels": { "app": "set" } });
    let spec = json!({ "selector": selector, "template": template("set", "set:1") });
    let table = [
        ("DaemonSet", "Failed", "FailedDaemonPod", "on node n1, will try to kill it"),
        ("DaemonSet", "Succeeded", "SucceededDaemonPod", "will try to delete it"),
        ("StatefulSet", "Failed", "RecreatingFailedPod", "is recreating failed Pod"),
        ("StatefulSet", "Succeeded", "RecreatingTerminatedPod", "is recreating terminated Pod"),
    ];
    for (workload, phase, reason, words) in table {
        let name = format!("{}-{}", workload.to_lowercase(), phase.to_lowercase());
        let set = world.create(manifest("apps/v1", workload, &name, spec.clone())).await;
        let uid = set.metadata.uid.as_ref();
        let own = |pod: &Arc<Object>| pod.metadata.controller().map(|owner| &owner.uid) == uid;
        let made = world.pods_when("its pod", |pods| pods.iter().any(own)).await;
        let made = made.into_iter().find(own).unwrap();
        world.set_pod_status(&made.metadata.name, json!({ "phase": phase })).await;
        let (_, message) = event_about(&world, &set, reason).await;
        assert!(message.contains(words), "{reason}: {message}");
    }
}

#[tokio::test]
async fn a_cross_namespace_owner_reference_gets_a_warning_event() {
    let (world, _running) = start().await;
    let mut owner = config_map("owner");
    owner.metadata.namespace = Some("default".to_owned());
    let owner = world.create(owner).await;
    let dependent = world.create(owned_by(config_map("dependent"), &owner)).await;
    let (kind, message) = event_about(&world, &dependent, "OwnerRefInvalidNamespace").await;
    assert_eq!(kind, "Warning");
    assert!(message.ends_with("does not exist in namespace \"shop\""), "{message}");
}
