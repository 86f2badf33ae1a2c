//! Defaults of ingresses and network policies.

use crate::json::{child_or_new, fill, fill_empty, is_empty, items_mut};
use quorate_resources::Object;
use serde_json::json;

/// Adds an empty status to an ingress, before any controller reports one.
pub(crate) fn ingress(object: &mut Object) {
    fill(&mut object.body, "status", json!({ "loadBalancer": {} }));
}

/// A policy applies to ingress, and to egress if it has egress rules.
pub(crate) fn network_policy(object: &mut Object) {
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    let outgoing = spec.get("egress").is_some_and(|rules| !is_empty(rules));
    let types = if outgoing { json!(["Ingress", "Egress"]) } else { json!(["Ingress"]) };
    fill_empty(spec, "policyTypes", types);
    for direction in ["ingress", "egress"] {
        for rule in items_mut(spec, direction) {
            items_mut(rule, "ports").for_each(|port| fill_empty(port, "protocol", "TCP"));
        }
    }
}
