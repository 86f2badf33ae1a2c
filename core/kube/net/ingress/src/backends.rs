//! Finds the backends of an Ingress that cannot work, from their Services. Pure.
//!
//! Invariant: a change of a Service concerns only the Ingresses that name it, and only if its ports have changed.

use crate::config::Config;
use crate::rules::{Port, Problems};
use crate::upstream::ports;
use quorate_kinds::Service;
use quorate_kinds::k8s_openapi::api::core::v1::ServicePort;
use quorate_kinds::k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::Kind;
use quorate_types::ObjectKey;
use std::collections::BTreeSet;

const BACKEND_PROTOCOL: &str = "nginx.ingress.kubernetes.io/backend-protocol";
/// Values of `appProtocol`, and first words of the names of ports, that stand for TLS.
const TLS_NAMES: [&str; 4] = ["https", "grpcs", "tls", "kubernetes.io/wss"];
/// The usual numbers of ports with TLS.
const TLS_PORTS: [i32; 3] = [443, 8443, 9443];

/// What is wrong with the backends of an Ingress. Each reason is given for the first backend that it applies to.
pub(crate) fn problems(config: &Config, snapshot: &Snapshot, ingress: &ObjectKey) -> Problems {
    let mut problems = Problems::new();
    let Some(rules) = config.ingresses.part(ingress) else { return problems };
    let has_protocol = rules.source.metadata.annotations.contains_key(BACKEND_PROTOCOL);
    for backend in rules.backends().collect::<BTreeSet<_>>() {
        let name = &backend.service.name;
        let mut report = |reason: &'static str, message: String| {
            problems.entry(reason).or_insert(message);
        };
        let Some(service) = snapshot.get::<Service>(&backend.service) else {
            let remedy = "create it in the namespace of the Ingress, or correct the name";
            report("NoService", format!("Service {name:?} does not exist: {remedy}"));
            continue;
        };
        if service.spec.as_ref().and_then(|spec| spec.type_.as_deref()) == Some("ExternalName") {
            let remedy = "use a Service with a selector, or with an EndpointSlice of your own";
            let message = format!("Service {name:?} has the type ExternalName: {remedy}");
            report("ExternalNameService", message);
            continue;
        }
        let wanted = match &backend.port {
            Port::Name(name) => format!("{name:?}"),
            Port::Number(number) => number.to_string(),
        };
        let Some(port) = ports(&service).get(&backend.port).copied() else {
            let remedy = "give the name or the `port` of one of its ports, not the `targetPort`";
            report("NoServicePort", format!("Service {name:?} has no port {wanted}: {remedy}"));
            continue;
        };
        if !has_protocol && suggests_tls(port) {
            let message = format!(
                "The port {wanted} of Service {name:?} seems to expect TLS, but gets plain HTTP: set the annotation \
                 {BACKEND_PROTOCOL} to HTTPS, or to HTTP if that is right"
            );
            report("BackendExpectsTLS", message);
        }
    }
    problems
}

/// Whether the protocol, a name or the pod's port number says that the pods speak TLS.
fn suggests_tls(port: &ServicePort) -> bool {
    if let Some(protocol) = &port.app_protocol {
        return TLS_NAMES.iter().any(|name| protocol.eq_ignore_ascii_case(name));
    }
    let is_tls_name = |name: &str| TLS_NAMES.contains(&name.split('-').next().unwrap_or(name));
    let is_tls_target = match &port.target_port {
        Some(IntOrString::String(name)) => is_tls_name(name),
        Some(IntOrString::Int(number)) => TLS_PORTS.contains(number),
        None => TLS_PORTS.contains(&port.port),
    };
    is_tls_target || port.name.as_deref().is_some_and(is_tls_name)
}

/// The Ingresses whose [`problems`] may differ after a change.
pub(crate) fn affected(config: &Config, change: &CacheChange) -> Vec<ObjectKey> {
    let Some(users) = config.references().services.get(&change.key) else { return Vec::new() };
    if change.kind != Service::group_kind() {
        return Vec::new();
    }
    if let (Some(old), Some(new)) = (&change.old, &change.new)
        && ["/spec/ports", "/spec/type"].iter().all(|path| old.pointer(path) == new.pointer(path))
    {
        return Vec::new();
    }
    users.keys().flat_map(|port| users.get(port)).map(|rank| rank.ingress.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn tls_is_recognized_by_protocol_name_or_target() {
        for (port, expected) in [
            (json!({ "port": 80, "appProtocol": "HTTPS" }), true),
            (json!({ "port": 80, "name": "https-web", "targetPort": 8080 }), true),
            (json!({ "port": 80, "targetPort": "https" }), true),
            (json!({ "port": 80, "targetPort": 8443 }), true),
            (json!({ "port": 443 }), true),
            (json!({ "port": 443, "targetPort": 8080 }), false),
            (json!({ "port": 443, "name": "https", "appProtocol": "http" }), false),
            (json!({ "port": 80, "name": "http" }), false),
        ] {
            let read: ServicePort = serde_json::from_value(port.clone()).unwrap();
            assert_eq!(suggests_tls(&read), expected, "{port}");
        }
    }
}
