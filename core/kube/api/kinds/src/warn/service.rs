//! Warnings about services: fields that the type does not use.

use super::Warnings;
use crate::json::At;
use quorate_resources::Object;

/// The former and the current name of an annotation.
const TOPOLOGY: (&str, &str) =
    ("service.kubernetes.io/topology-aware-hints", "service.kubernetes.io/topology-mode");

pub(super) fn service(object: &Object, found: &mut Warnings) {
    let spec = At::top(object, "spec");
    let (kind, name) = (spec.field("type").text(), spec.field("externalName"));
    let has_addresses = !spec.field("externalIPs").is_empty();
    if object.metadata.annotations.contains_key(TOPOLOGY.0) {
        let (former, present) = TOPOLOGY;
        found.push(format!("annotation {former} is deprecated, please use {present} instead"));
    }
    if kind == "ExternalName" && has_addresses {
        found.push("spec.externalIPs is ignored when spec.type is \"ExternalName\"".to_owned());
    }
    if kind != "ExternalName" && !name.is_empty() {
        found
            .push("spec.externalName is ignored when spec.type is not \"ExternalName\"".to_owned());
    }
    if spec.field("clusterIP").text() == "None" {
        if !spec.field("loadBalancerIP").is_empty() {
            found.push("spec.loadBalancerIP is ignored for headless services".to_owned());
        }
        if has_addresses {
            found.push("spec.externalIPs is ignored for headless services".to_owned());
        }
        if !matches!(spec.field("sessionAffinity").text(), "" | "None") {
            found.push("spec.SessionAffinity is ignored for headless services".to_owned());
        }
    }
}
