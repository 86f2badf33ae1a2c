//! What the valid pods of one namespace can do to the scheduler.

use crate::manifest::{affinity, node, on, pod};
use crate::world::{World, reason};
use quorate_scheduler::{ClusterState, Plugin, PodView, Refusal, SchedulerProfile};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};

/// After it has seen the pod `bad`, it panics once where the scheduler does not guard against plugins.
#[derive(Debug, Default)]
struct Trap(AtomicBool);

impl Plugin for Trap {
    type State = ();

    fn name(&self) -> &'static str {
        assert!(!self.0.swap(false, Ordering::Relaxed), "the trap has sprung");
        "Trap"
    }

    fn pre_filter(&self, (): &mut (), pod: PodView<'_>, _: &ClusterState) -> Result<(), Refusal> {
        self.0.store(pod.key.name == "bad", Ordering::Relaxed);
        Ok(())
    }
}

#[tokio::test]
async fn a_pod_at_which_the_scheduler_panics_is_set_aside() {
    let profile = SchedulerProfile::default().plugin(Trap::default());
    let (world, _scheduler) = World::single_node(profile).await;
    world.create(pod("bad", json!({}))).await;
    world.until(|snapshot| reason(snapshot, "bad").filter(|it| it.contains("set it aside"))).await;
    world.create(pod("good", json!({}))).await;
    world.bound("good").await;
}

#[tokio::test]
async fn thousands_of_terms_and_extreme_constraints_block_no_others() {
    let world = World::new(&[node("a", json!({}))]).await;
    let term = |it: usize| json!({ "labelSelector": {}, "topologyKey": format!("t{it}") });
    world.create(pod("terms", affinity("podAntiAffinity", (0..5000).map(term).collect()))).await;
    for (name, action, domains) in
        [("hard", "DoNotSchedule", json!(i32::MAX)), ("soft", "ScheduleAnyway", json!(null))]
    {
        let constraint = |key: &str| json!({ "topologyKey": key, "maxSkew": i32::MAX, "minDomains": domains, "whenUnsatisfiable": action });
        let constraints = json!([constraint("nowhere"), constraint("kubernetes.io/hostname")]);
        world.create(pod(name, json!({ "topologySpreadConstraints": constraints }))).await;
    }
    let _scheduler = world.schedule(SchedulerProfile::default());
    world.bound("terms").await;
    world.bound("soft").await;
    world.waits("hard").await;
    world.create(pod("good", json!({}))).await;
    world.bound("good").await;
}

#[tokio::test]
async fn pods_with_thousands_of_host_ports_are_told_apart() {
    let world = World::new(&[node("a", json!({}))]).await;
    let with_ports = |name: &str, numbers: std::ops::Range<u32>| {
        let ports: Value =
            numbers.map(|it| json!({ "containerPort": it, "hostPort": it })).collect();
        pod(name, json!({ "containers": [{ "name": "main", "image": "a", "ports": ports }] }))
    };
    world.create(on("a", with_ports("first", 1..5001))).await;
    world.create(with_ports("apart", 5001..10_001)).await;
    world.create(with_ports("clashing", 5000..5001)).await;
    let _scheduler = world.schedule(SchedulerProfile::default());
    world.bound("apart").await;
    assert!(world.waits("clashing").await.contains("free ports"));
}
