//! Defaults of services and endpoint slices.

use crate::json::{Fields, child_mut, child_or_new, fill, fill_empty, is_empty, items_mut};
use quorate_resources::Object;
use serde_json::{Value, json};

/// How long requests of a client go to the same pod with `sessionAffinity: ClientIP`, in seconds.
const AFFINITY_SECONDS: i64 = 10_800;

pub(crate) fn service(object: &mut Object) {
    fill(&mut object.body, "status", json!({ "loadBalancer": {} }));
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill_empty(spec, "type", "ClusterIP");
    affinity(spec);
    for port in items_mut(spec, "ports") {
        fill_empty(port, "protocol", "TCP");
        let number = port.get("port").cloned().unwrap_or(Value::Null);
        fill_empty(port, "targetPort", number);
    }
    let kind = spec.get("type").and_then(Value::as_str).unwrap_or_default().to_owned();
    if kind == "ExternalName" {
        spec.remove("internalTrafficPolicy");
    } else {
        fill(spec, "internalTrafficPolicy", "Cluster");
    }
    if let Some(address) = spec.get("clusterIP").filter(|address| !is_empty(address)).cloned() {
        fill_empty(spec, "clusterIPs", json!([address]));
    }
    let has_addresses =
        kind == "ClusterIP" && spec.get("externalIPs").is_some_and(|list| !is_empty(list));
    if matches!(kind.as_str(), "NodePort" | "LoadBalancer") || has_addresses {
        fill_empty(spec, "externalTrafficPolicy", "Cluster");
    }
    if kind == "LoadBalancer" {
        fill(spec, "allocateLoadBalancerNodePorts", true);
        let status = child_mut(&mut object.body, "status");
        let balancer = status.and_then(|status| child_mut(status, "loadBalancer"));
        for address in balancer.into_iter().flat_map(|balancer| items_mut(balancer, "ingress")) {
            if address.get("ip").is_some_and(|ip| !is_empty(ip)) {
                fill(address, "ipMode", "VIP");
            }
        }
    }
}

fn affinity(spec: &mut Fields) {
    fill_empty(spec, "sessionAffinity", "None");
    match spec.get("sessionAffinity").and_then(Value::as_str) {
        Some("ClientIP") => {}
        Some("None") => return drop(spec.remove("sessionAffinityConfig")),
        _ => return,
    }
    let client = child_or_new(spec, "sessionAffinityConfig")
        .and_then(|config| child_or_new(config, "clientIP"));
    if let Some(client) = client {
        fill(client, "timeoutSeconds", AFFINITY_SECONDS);
    }
}

pub(crate) fn endpoints(object: &mut Object) {
    for subset in items_mut(&mut object.body, "subsets") {
        for port in items_mut(subset, "ports") {
            fill_empty(port, "protocol", "TCP");
        }
    }
}

pub(crate) fn endpoint_slice(object: &mut Object) {
    for endpoint in items_mut(&mut object.body, "endpoints") {
        super::drop_disabled(endpoint, &["deprecatedTopology"]);
    }
    for port in items_mut(&mut object.body, "ports") {
        fill(port, "name", "");
        fill(port, "protocol", "TCP");
    }
}
