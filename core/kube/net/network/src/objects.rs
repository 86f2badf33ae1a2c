//! The labels and addresses that all parts read from Services and nodes. Pure.

use quorate_kinds::Service;
use quorate_pod_network::Subnet;
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use serde_json::Value;
use std::net::{IpAddr, Ipv4Addr};

/// Label of an EndpointSlice that names its Service.
pub const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// Label of simulated nodes, which exist only as objects.
pub(crate) const SIMULATED_LABEL: &str = "quorate.dev/simulated";
/// Labels of a Service that kube-proxy leaves to another proxy, or to nobody.
const NOT_PROXIED: [&str; 2] =
    ["service.kubernetes.io/service-proxy-name", "service.kubernetes.io/headless"];

/// Whether the proxies of the nodes serve a Service.
pub(crate) fn is_proxied(service: &Object) -> bool {
    !NOT_PROXIED.iter().any(|label| service.metadata.labels.contains_key(*label))
}

/// The Service of the API.
pub(crate) fn api() -> ObjectKey {
    ObjectKey::namespaced("default", "kubernetes")
}

pub(crate) fn api_address(snapshot: &Snapshot) -> Option<Ipv4Addr> {
    cluster_ip(&*snapshot.object(&Service::group_kind(), &api())?)
}

pub(crate) fn cluster_ip(service: &Object) -> Option<Ipv4Addr> {
    service.pointer("/spec/clusterIP")?.as_str()?.parse().ok()
}

/// The first `InternalIP` of a node.
pub(crate) fn internal_ip(node: &Object) -> Option<IpAddr> {
    let addresses = node.pointer("/status/addresses")?.as_array()?.iter();
    let mut internal = addresses.filter(|address| address["type"] == "InternalIP");
    internal.find_map(|address| address["address"].as_str()?.parse().ok())
}

/// The `podCIDR` of a node. Servers allocate it by the address that is written, which therefore has to be its first.
pub(crate) fn pod_subnet(node: &Object) -> Option<Subnet> {
    let text = node.pointer("/spec/podCIDR").and_then(Value::as_str)?;
    text.parse::<Subnet>().ok().filter(|it| it.prefix() <= 30 && it.to_string() == text)
}

/// A node's own address in a subnet from [`pod_subnet`].
pub(crate) fn gateway(subnet: Subnet) -> Ipv4Addr {
    Ipv4Addr::from_bits(subnet.first().to_bits() + 1)
}
