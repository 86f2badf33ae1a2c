//! Decodes a stored policy, which an earlier or a later release may have written.
//!
//! Invariant: what cannot be read is logged, and allows nothing.

use super::Ranges;
use super::peers::parse;
use super::read::{EGRESS, INGRESS};
use quorate_kinds::k8s_openapi::api::networking::v1::{NetworkPolicyPeer, NetworkPolicySpec};
use quorate_kinds::{LabelSelector, NetworkPolicy};
use quorate_resources::Object;
use serde_json::Value;
use std::fmt::Display;

pub(super) fn decode(object: &Object) -> NetworkPolicy {
    let log = |effect: &str, reason: &dyn Display| {
        tracing::error!("the NetworkPolicy {} {effect}, because {reason}", object.key());
    };
    let mut policy = object.decode::<NetworkPolicy>().unwrap_or_else(|error| {
        log("isolates its pods and allows nothing", &format_args!("it cannot be read: {error}"));
        isolating(object)
    });
    let Some(spec) = &mut policy.spec else { return policy };
    if parse(spec.pod_selector.as_ref()).is_none() {
        log("applies to no pod", &"its podSelector is invalid");
    }
    let from = spec.ingress.iter_mut().flatten().flat_map(|rule| &mut rule.from);
    let to = spec.egress.iter_mut().flatten().flat_map(|rule| &mut rule.to);
    for peer in from.chain(to).flatten().filter(|peer| !is_readable(peer)) {
        log("allows less than it says", &"a peer has an invalid selector or range");
        // Without one of its exceptions, a block would allow more. Without the peer, a rule might allow everything.
        if let Some(block) = &mut peer.ip_block {
            block.cidr.clear();
        }
    }
    policy
}

/// A policy without rules. Where the pods or the directions cannot be read, it has all.
fn isolating(object: &Object) -> NetworkPolicy {
    let field = |path: &str| object.pointer(path).cloned().unwrap_or(Value::Null);
    let pods = serde_json::from_value::<LabelSelector>(field("/spec/podSelector")).ok();
    let directions = serde_json::from_value(field("/spec/policyTypes"));
    let spec = NetworkPolicySpec {
        pod_selector: pods.filter(|pods| parse(Some(pods)).is_some()),
        policy_types: Some(directions.unwrap_or_else(|_| vec![INGRESS.into(), EGRESS.into()])),
        ..NetworkPolicySpec::default()
    };
    NetworkPolicy { spec: Some(spec), ..NetworkPolicy::default() }
}

fn is_readable(peer: &NetworkPolicyPeer) -> bool {
    let mut ranges =
        peer.ip_block.iter().flat_map(|it| it.except.iter().flatten().chain([&it.cidr]));
    // Pods have no IPv6, so such a range is rightly ignored.
    ranges.all(|range| range.contains(':') || Ranges::parse(range).is_some())
        && [&peer.pod_selector, &peer.namespace_selector]
            .iter()
            .all(|it| parse(it.as_ref()).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn spec_of(spec: &Value) -> Value {
        let object = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": { "name": "odd", "namespace": "shop" }, "spec": spec });
        json!(decode(&Object::from_value(object).unwrap()).spec)
    }

    #[test]
    fn what_cannot_be_read_allows_nothing() {
        let web = json!({ "matchLabels": { "app": "web" } });
        let readable = json!({ "podSelector": web, "policyTypes": ["Ingress"] });
        let mut broken = readable.clone();
        broken["ingress"] = json!(7);
        assert_eq!(spec_of(&broken), readable);
        assert_eq!(
            spec_of(&json!({ "podSelector": 7 })),
            json!({ "policyTypes": ["Ingress", "Egress"] })
        );

        let block = |cidr: &str| json!({ "egress": [{ "to": [{ "ipBlock": { "cidr": cidr, "except": ["10.01.0.0/16"] } }] }] });
        assert_eq!(spec_of(&block("10.0.0.0/8")), block(""));
    }
}
