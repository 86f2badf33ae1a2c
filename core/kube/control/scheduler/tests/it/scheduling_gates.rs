//! `SchedulingGates`, as documented under "Pod Scheduling Readiness".

use crate::manifest::{examine, node, pod};
use crate::world::{World, key, node_of, reason};
use quorate_kinds::Pod;
use quorate_scheduler::SchedulerProfile;
use serde_json::json;

const BLOCKED: &str = "Scheduling is blocked due to non-empty scheduling gates: example.com/paid";

#[test]
fn an_explanation_names_the_gates() {
    let gated = pod("new", json!({ "schedulingGates": [{ "name": "example.com/paid" }] }));
    let found = examine(&[node("a", json!({}))], &gated, &SchedulerProfile::default());
    assert_eq!(found.gated.as_deref(), Some(BLOCKED));
}

#[tokio::test]
async fn a_pod_is_scheduled_when_its_last_gate_is_gone() {
    let (world, _scheduler) = World::single_node(SchedulerProfile::default()).await;
    let gates = json!([{ "name": "example.com/paid" }]);
    world.create(pod("new", json!({ "schedulingGates": gates }))).await;
    // The pod is created with this condition. The scheduler adds the names of the gates.
    let named = format!("SchedulingGated: {BLOCKED}");
    world.until(|snapshot| reason(snapshot, "new").filter(|reason| *reason == named)).await;
    assert_eq!(node_of(&world.cache.snapshot(), "new"), None);
    world
        .edit::<Pod>(&key("new"), |pod| {
            pod.body["spec"].as_object_mut().unwrap().remove("schedulingGates");
        })
        .await;
    assert_eq!(world.bound("new").await, "a");
}
