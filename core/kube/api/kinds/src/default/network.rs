//! Defaults of ingresses and network policies.

use crate::json::{child_mut, child_or_new, fill, fill_empty, is_empty, items_mut};
use quorate_resources::Object;
use serde_json::json;

/// Adds an empty status to an ingress, before any controller reports one.
pub(crate) fn ingress(object: &mut Object) {
    fill(&mut object.body, "status", json!({ "loadBalancer": {} }));
}

pub(crate) fn ingress_class(object: &mut Object) {
    let spec = child_mut(&mut object.body, "spec");
    if let Some(parameters) = spec.and_then(|spec| child_mut(spec, "parameters")) {
        fill(parameters, "scope", "Cluster");
    }
}

/// A policy applies to ingress, and to egress if it has egress rules.
pub(crate) fn network_policy(object: &mut Object) {
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    let outgoing = spec.get("egress").is_some_and(|rules| !is_empty(rules));
    let types = if outgoing { json!(["Ingress", "Egress"]) } else { json!(["Ingress"]) };
    fill_empty(spec, "policyTypes", types);
    for direction in ["ingress", "egress"] {
        for rule in items_mut(spec, direction) {
            items_mut(rule, "ports").for_each(|port| fill(port, "protocol", "TCP"));
        }
    }
}
