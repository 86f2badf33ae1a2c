//! Derives endpoints, and the slices that they are in, from a service and its pods.

use super::slice::Group;
use crate::objects::{canonical, edit, nodes, pods};
use crate::workload::template;
use quorate_kinds::k8s_openapi::api::core::v1::ServicePort;
use quorate_kinds::{EndpointSlice, IntOrString, Service};
use quorate_reconcile::Snapshot;
use quorate_resources::{Object, Typed};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The label with the name of a slice's service.
pub(super) const SERVICE_NAME: &str = "kubernetes.io/service-name";
/// The label with the name of the component that manages a slice.
pub(super) const MANAGED_BY: &str = "endpointslice.kubernetes.io/managed-by";
/// The label of slices whose service has no cluster IP.
const HEADLESS: &str = "service.kubernetes.io/headless";
/// The value of the managed-by label for this controller.
pub(super) const MANAGER: &str = "endpointslice-controller.k8s.io";

/// A pod as an endpoint of a service.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Backend {
    /// Name of the pod.
    pub(super) name: String,
    /// Namespace of the pod.
    pub(super) namespace: String,
    /// Uid of the pod.
    pub(super) uid: String,
    /// Its address.
    pub(super) address: String,
    /// The node it runs on.
    pub(super) node: Option<String>,
    /// The zone of that node.
    pub(super) zone: Option<String>,
    /// Its host name and subdomain, if it has both.
    pub(super) hostname: Option<(String, String)>,
    /// Whether it is ready.
    pub(super) serving: bool,
    /// Whether it is being deleted.
    pub(super) terminating: bool,
    /// Its named ports: the number for each name and protocol.
    pub(super) ports: BTreeMap<(String, String), i32>,
}

/// The endpoint of a pod; `None` if it has no address or has ended.
pub(super) fn backend(snapshot: &Snapshot, pod: &Object) -> Option<Backend> {
    let text = |pointer: &str| pod.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
    let address = text("/status/podIP").filter(|address| !address.is_empty())?;
    let metadata = &pod.metadata;
    let containers = pods::lasting_containers(pod);
    let ports = containers.filter_map(|container| container["ports"].as_array()).flatten();
    let named = ports.filter_map(|port| {
        let name = port["name"].as_str()?.to_owned();
        let protocol = port["protocol"].as_str().unwrap_or("TCP").to_owned();
        Some(((name, protocol), i32::try_from(port["containerPort"].as_i64()?).ok()?))
    });
    (!pods::is_terminal(pod)).then(|| Backend {
        name: metadata.name.clone(),
        namespace: metadata.namespace.clone().unwrap_or_default(),
        uid: metadata.uid.as_ref().map(ToString::to_string).unwrap_or_default(),
        address,
        node: pods::node(pod).map(str::to_owned),
        zone: pods::node(pod).and_then(|node| nodes::zone(snapshot, node)),
        hostname: text("/spec/hostname").zip(text("/spec/subdomain")),
        serving: pods::is_ready(snapshot, pod),
        terminating: metadata.is_deleting(),
        ports: named.collect(),
    })
}

/// The group of the slices that a pod fits into.
pub(super) fn group(service: &Typed<Service>, backend: &Backend) -> Group {
    let family = if backend.address.contains(':') { "IPv6" } else { "IPv4" };
    let ports = ports(service).iter().filter_map(|port| resolve(port, backend)).collect();
    Group { family: family.to_owned(), ports }
}

/// The group for the slice of a service without endpoints.
pub(super) fn no_endpoints() -> Group {
    Group { family: "IPv4".to_owned(), ports: json!([]) }
}

pub(super) fn ports(service: &Typed<Service>) -> &[ServicePort] {
    service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default()
}

fn resolve(port: &ServicePort, backend: &Backend) -> Option<Value> {
    let protocol = port.protocol.as_deref().unwrap_or("TCP");
    let number = match &port.target_port {
        None | Some(IntOrString::Int(0)) => port.port,
        Some(IntOrString::Int(number)) => *number,
        Some(IntOrString::String(name)) => *backend.ports.get(&(name.clone(), protocol.into()))?,
    };
    let name = port.name.as_deref().unwrap_or_default();
    let mut value = json!({ "name": name, "protocol": protocol, "port": number });
    if let Some(protocol) = &port.app_protocol {
        edit::set(&mut value, &["appProtocol"], json!(protocol));
    }
    Some(value)
}

/// The endpoint of a pod.
pub(super) fn endpoint(service: &Typed<Service>, backend: &Backend) -> Value {
    let spec = service.spec.as_ref();
    let not_ready_too = spec.and_then(|spec| spec.publish_not_ready_addresses).unwrap_or(false);
    let ready = not_ready_too || (backend.serving && !backend.terminating);
    let mut value = json!({
        "addresses": [backend.address],
        "conditions": {
            "ready": ready,
            "serving": backend.serving,
            "terminating": backend.terminating,
        },
        "targetRef": {
            "kind": "Pod",
            "namespace": backend.namespace,
            "name": backend.name,
            "uid": backend.uid,
        },
    });
    for (field, name) in [("nodeName", &backend.node), ("zone", &backend.zone)] {
        if let Some(name) = name {
            edit::set(&mut value, &[field], json!(name));
        }
    }
    if let Some((name, subdomain)) = &backend.hostname
        && *subdomain == service.object.metadata.name
    {
        edit::set(&mut value, &["hostname"], json!(name));
    }
    if ready && let Some(hints) = hints(service, backend) {
        edit::set(&mut value, &["hints"], hints);
    }
    value
}

/// Whose connections should go to a pod, according to the service's `trafficDistribution`.
fn hints(service: &Typed<Service>, backend: &Backend) -> Option<Value> {
    let node = match service.spec.as_ref()?.traffic_distribution.as_deref()? {
        "PreferSameNode" => backend.node.as_ref(),
        "PreferSameZone" | "PreferClose" => None,
        _ => return None,
    };
    let mut hints = None;
    for (field, name) in [("forNodes", node), ("forZones", backend.zone.as_ref())] {
        if let Some(name) = name {
            edit::set(hints.get_or_insert_with(|| json!({})), &[field], json!([{ "name": name }]));
        }
    }
    hints
}

/// The name of a slice. It is derived from the slice's immutable fields, and from a number if
/// several slices have the same.
pub(super) fn name(service: &Object, family: &str, ports: &Value, number: usize) -> String {
    let identity = match number {
        0 => json!([service.metadata.uid, family, ports]),
        number => json!([service.metadata.uid, family, ports, number]),
    };
    let suffix = canonical::short_name(canonical::hash(&identity), 5);
    let prefix: String = service.metadata.name.chars().take(247).collect();
    format!("{}-{suffix}", prefix.trim_end_matches(['-', '.']))
}

/// A slice of a service.
pub(super) fn object(
    service: &Object,
    name: String,
    family: &str,
    ports: &Value,
    endpoints: &[Value],
) -> Object {
    let mut labels = service.metadata.labels.clone();
    labels.insert(SERVICE_NAME.to_owned(), service.metadata.name.clone());
    labels.insert(MANAGED_BY.to_owned(), MANAGER.to_owned());
    if service.pointer("/spec/clusterIP").is_some_and(|address| address == "None") {
        labels.insert(HEADLESS.to_owned(), String::new());
    }
    let body = json!({ "addressType": family, "endpoints": endpoints, "ports": ports });
    let mut slice = template::dependent::<EndpointSlice>(service, name);
    (slice.metadata.labels, slice.body) = (labels, edit::fields(body));
    slice
}
