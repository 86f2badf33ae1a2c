//! The status of simulated pods, as an agent would report it.

use quorate_resources::Object;
use serde_json::{Value, json};
use std::net::Ipv4Addr;

/// The pod's addresses and that of its node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PodAddresses {
    pub(crate) pod: Option<Ipv4Addr>,
    pub(crate) host: Option<Ipv4Addr>,
}

/// The status of a pod whose containers all run and are ready.
pub(crate) fn running(pod: &Object, place: PodAddresses, now: &str) -> Value {
    let state = json!({ "running": { "startedAt": now } });
    let mut status = json!({
        "phase": "Running", "startTime": now,
        "conditions": conditions(true, "", now),
        "containerStatuses": containers(pod, true, &state),
        "observedGeneration": pod.metadata.generation.unwrap_or(1),
    });
    for (address, field, list) in
        [(place.pod, "podIP", "podIPs"), (place.host, "hostIP", "hostIPs")]
    {
        if let Some(address) = address {
            status[field] = json!(address);
            status[list] = json!([{ "ip": address }]);
        }
    }
    status
}

/// The status of a running pod whose spec has changed. Every resize succeeds at once.
pub(crate) fn updated(pod: &Object) -> Value {
    let state = json!({ "running": { "startedAt": pod.pointer("/status/startTime") } });
    json!({
        "containerStatuses": containers(pod, true, &state),
        "observedGeneration": pod.metadata.generation,
    })
}

/// The status of a pod whose containers have all exited with this code.
pub(crate) fn ended(pod: &Object, code: i32, now: &str) -> Value {
    let (phase, reason) = if code == 0 { ("Succeeded", "Completed") } else { ("Failed", "Error") };
    let state = json!({ "terminated": {
        "exitCode": code, "reason": reason, "finishedAt": now,
        "startedAt": pod.pointer("/status/startTime"),
    } });
    json!({
        "phase": phase,
        "conditions": conditions(false, if code == 0 { "PodCompleted" } else { "PodFailed" }, now),
        "containerStatuses": containers(pod, false, &state),
    })
}

/// The conditions that an agent sets.
fn conditions(ready: bool, reason: &str, now: &str) -> Value {
    let condition = |kind: &str, holds: bool| {
        let mut condition = json!({
            "type": kind, "status": if holds { "True" } else { "False" }, "lastTransitionTime": now,
        });
        if !holds {
            condition["reason"] = json!(reason);
        }
        condition
    };
    json!([
        condition("PodScheduled", true),
        condition("Initialized", true),
        condition("ContainersReady", ready),
        condition("Ready", ready),
    ])
}

fn containers(pod: &Object, ready: bool, state: &Value) -> Vec<Value> {
    let containers = pod.pointer("/spec/containers").and_then(Value::as_array);
    let status = |container: &Value| {
        let name = container["name"].as_str().unwrap_or_default();
        let image = container["image"].as_str().unwrap_or_default();
        let resources = container["resources"].as_object().cloned().unwrap_or_default();
        let mut status = json!({
            "name": name, "image": image, "imageID": image, "containerID": format!("simulated://{name}"),
            "ready": ready, "started": ready, "restartCount": 0, "state": state,
            "resources": resources,
        });
        if let Some(requests) = resources.get("requests") {
            status["allocatedResources"] = requests.clone();
        }
        status
    };
    containers.into_iter().flatten().map(status).collect()
}
