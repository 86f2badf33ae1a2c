//! The metrics of kube-scheduler.

use crate::manifest::{on, pod, requesting, with};
use crate::world::{World, is_terminating, key};
use quorate_kinds::Pod;
use quorate_scheduler::{Permit, Plugin, PodView, Refusal, SchedulerProfile};
use serde_json::json;
use std::time::Duration;

/// The value of a series, which is named without the prefix `scheduler_`.
fn value(world: &World, series: &str) -> Option<f64> {
    let start = format!("scheduler_{series} ");
    world.metrics.to_string().lines().find_map(|line| line.strip_prefix(&start)?.parse().ok())
}

async fn shows(world: &World, series: &str, expected: u32) {
    world.until(|_| (value(world, series) == Some(expected.into())).then_some(())).await;
}

fn attempts(result: &str) -> String {
    format!(r#"schedule_attempts_total{{profile="default-scheduler",result="{result}"}}"#)
}

fn pending(queue: &str) -> String {
    format!(r#"pending_pods{{queue="{queue}"}}"#)
}

#[tokio::test]
async fn every_bound_pod_is_counted_once() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    world.create_many(20, |name| pod(name, json!({ "priority": 0 }))).await;
    for series in [
        attempts("scheduled").as_str(),
        r#"scheduling_attempt_duration_seconds_count{profile="default-scheduler",result="scheduled"}"#,
        r#"framework_extension_point_duration_seconds_count{extension_point="Filter",profile="default-scheduler",status="Success"}"#,
        r#"framework_extension_point_duration_seconds_count{extension_point="Bind",profile="default-scheduler",status="Success"}"#,
        r#"queue_incoming_pods_total{event="PodAdd",queue="active"}"#,
        r#"pod_scheduling_attempts_bucket{le="1"}"#,
        r#"pod_scheduling_sli_duration_seconds_count{attempts="1"}"#,
        "scheduling_algorithm_duration_seconds_count",
    ] {
        shows(&world, series, 20).await;
    }
    shows(&world, &pending("active"), 0).await;
    shows(&world, &attempts("unschedulable"), 0).await;
}

#[tokio::test]
async fn a_pod_that_waits_for_room_is_timed_from_its_first_attempt() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    world.create(on("a", requesting("old", "4"))).await;
    world.create(requesting("large", "4")).await;
    world.waits("large").await;
    shows(&world, &pending("unschedulable"), 1).await;
    shows(&world, &attempts("unschedulable"), 1).await;
    world.clock.advance(Duration::from_secs(60));
    world.end("old").await;
    shows(&world, &attempts("scheduled"), 1).await;
    shows(&world, &pending("unschedulable"), 0).await;
    shows(&world, "pod_scheduling_attempts_sum", 2).await;
    let waited = value(&world, r#"pod_scheduling_sli_duration_seconds_sum{attempts="2"}"#);
    assert!(waited >= Some(60.0), "{waited:?}");
}

#[tokio::test]
async fn gated_pods_are_pending_until_they_are_released_or_deleted() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    for name in ["released", "deleted"] {
        world
            .create(pod(name, json!({ "schedulingGates": [{ "name": "example.com/paid" }] })))
            .await;
    }
    shows(&world, &pending("gated"), 2).await;
    world.end("deleted").await;
    shows(&world, &pending("gated"), 1).await;
    world.clock.advance(Duration::from_secs(600));
    world
        .edit::<Pod>(&key("released"), |pod| {
            pod.body["spec"].as_object_mut().unwrap().remove("schedulingGates");
        })
        .await;
    shows(&world, &pending("gated"), 0).await;
    let series = r#"pod_scheduling_sli_duration_seconds_bucket{attempts="1",le="327.68"}"#;
    shows(&world, series, 1).await;
}

#[tokio::test]
async fn a_scheduler_that_has_stopped_has_no_pending_pods_and_keeps_its_counters() {
    let (world, scheduler) = World::single_node(SchedulerProfile::default()).await;
    world.create(requesting("huge", "99")).await;
    shows(&world, &pending("unschedulable"), 1).await;
    scheduler.stop().await;
    shows(&world, &pending("unschedulable"), 0).await;
    let _next = world.schedule(SchedulerProfile::default());
    shows(&world, &pending("unschedulable"), 1).await;
    shows(&world, &attempts("unschedulable"), 2).await;
}

#[tokio::test]
async fn the_victims_of_a_preemption_are_counted_once() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    for name in ["x", "y"] {
        world.create(on("a", requesting(name, "2"))).await;
    }
    world.create(with(requesting("urgent", "4"), json!({ "spec": { "priority": 9 } }))).await;
    world.until(|all| (is_terminating(all, "x") && is_terminating(all, "y")).then_some(())).await;
    // It is tried again while its victims terminate.
    world.touch("a").await;
    world.until(|_| (value(&world, "preemption_attempts_total") >= Some(2.0)).then_some(())).await;
    assert_eq!(value(&world, "preemption_victims_count"), Some(1.0));
    assert_eq!(value(&world, "preemption_victims_sum"), Some(2.0));
}

#[tokio::test]
async fn a_binding_that_cannot_be_written_is_an_error() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    world.lead(false);
    world.create(requesting("small", "1")).await;
    shows(&world, &attempts("error"), 1).await;
    world.lead(true);
    shows(&world, &attempts("scheduled"), 1).await;
}

#[derive(Debug)]
struct Deny;

impl Plugin for Deny {
    type State = ();

    fn name(&self) -> &'static str {
        "Deny"
    }

    fn permit(&self, (): &mut (), _: PodView<'_>, _: &str) -> Permit {
        Permit::Deny(Refusal("not today".to_owned()))
    }
}

#[tokio::test]
async fn a_pod_without_a_permit_is_unschedulable() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default().plugin(Deny)).await;
    world.create(requesting("small", "1")).await;
    shows(&world, &attempts("unschedulable"), 1).await;
    shows(&world, &pending("unschedulable"), 1).await;
    shows(&world, &attempts("scheduled"), 0).await;
}
