//! Events that users see: they have the reasons that Kubernetes uses, and belong to the object that
//! the user looks at.

use crate::objects::edit;
use crate::testing::{
    DenyingAdmission, World, autoscaler_of, config_map, deployment, is_false, job_template, kind,
    manifest, pod, service, template, with_spec,
};
use crate::{ControllerOptions, all};
use quorate_macros::async_impl;
use quorate_resources::{Admission, Claims, Error, Object, Objects, Operation};
use serde_json::{Value, json};
use std::sync::Arc;

/// Waits for an event about an object. Returns its type and message.
async fn event_about(world: &World, about: &Object, reason: &str) -> (String, String) {
    let what = format!("{reason} about {} {}", about.kind, about.key());
    world
        .until(&what, |snapshot| {
            let mut events = snapshot.objects_in(&kind("/Event"), "shop");
            let event = events.find(|event| {
                let regarding = &event.body["involvedObject"];
                regarding["kind"] == about.kind.as_str()
                    && regarding["name"] == about.metadata.name.as_str()
                    && event.body["reason"] == reason
            })?;
            let text = |field: &str| event.body[field].as_str().unwrap().to_owned();
            Some((text("type"), text("message")))
        })
        .await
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

/// Rejects changes to the number of replicas of workloads called `fixed`.
#[derive(Debug)]
struct Fixed;

#[async_impl]
impl Admission for Fixed {
    fn name(&self) -> &'static str {
        "fixed"
    }

    async fn admit(
        &self,
        _: &Objects,
        _: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        let replicas = |object: &Object| object.pointer("/spec/replicas").cloned();
        let same = old.is_none_or(|old| replicas(old) == replicas(object));
        if same || object.metadata.name != "fixed" {
            return Ok(Claims::default());
        }
        Err(Error::denied(object, "its size is fixed"))
    }
}

/// A world in which nothing can be created for objects called `refused`.
async fn world() -> World {
    let mut world = World::new().await;
    let refused = |new: &Object, _| {
        let made = ["ReplicaSet", "EndpointSlice", "Job"].contains(&new.kind.as_str());
        made && new.metadata.name.starts_with("refused-")
    };
    let refusing = Arc::new(DenyingAdmission(refused, true.into()));
    world.objects = world.objects.clone().with_admission(refusing).with_admission(Arc::new(Fixed));
    world.node("n1").await;
    world
}

#[tokio::test]
async fn failures_are_recorded_as_events_of_the_responsible_object() {
    let world = world().await;
    let _running = world.start(all(ControllerOptions::default()));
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
    let world = world().await;
    let _running = world.start(all(ControllerOptions::default()));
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
        let mut cron = world.create(cron).await;
        let last = json!({ "lastScheduleTime": "2025-01-01T00:00:00Z" });
        cron.metadata.resource_version = None;
        cron.body.insert("status".to_owned(), last);
        world.objects.update_status(cron.clone()).await.unwrap();
        let (kind, message) = event_about(&world, &cron, reason).await;
        assert_eq!(kind, "Warning");
        assert!(message.contains(words), "{reason}: {message}");
    }
}

#[tokio::test]
async fn replaced_pods_are_events_of_their_workload() {
    let world = world().await;
    let _running = world.start(all(ControllerOptions::default()));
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
        let own = |pod: &Arc<Object>| {
            pod.metadata
                .controller()
                .is_some_and(|owner| Some(&owner.uid) == set.metadata.uid.as_ref())
        };
        let made = world.pods_when("its pod", |pods| pods.iter().any(own)).await;
        let made = made.into_iter().find(own).unwrap();
        world.set_pod_status(&made.metadata.name, json!({ "phase": phase })).await;
        let (_, message) = event_about(&world, &set, reason).await;
        assert!(message.contains(words), "{reason}: {message}");
    }
}

#[tokio::test]
async fn a_cross_namespace_owner_reference_gets_a_warning_event() {
    let world = world().await;
    let _running = world.start(all(ControllerOptions::default()));
    let mut owner = config_map("owner");
    owner.metadata.namespace = Some("default".to_owned());
    let owner = world.create(owner).await;
    let mut dependent = config_map("dependent");
    dependent.metadata.owner_references.push(owner.owner_reference());
    world.create(dependent.clone()).await;
    let (kind, message) = event_about(&world, &dependent, "OwnerRefInvalidNamespace").await;
    assert_eq!(kind, "Warning");
    assert!(message.ends_with("does not exist in namespace \"shop\""), "{message}");
}
