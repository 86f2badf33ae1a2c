//! Computes the addresses on which a proxy listens, and the pods behind each, from Services,
//! EndpointSlices, nodes and host ports. Pure.

mod former;
mod live;
mod pods;

#[allow(deprecated, reason = "kept for compatibility")]
pub use former::ServiceTable;
pub(crate) use live::{Changed, LiveTable};
pub use pods::ServicePods;

use crate::host_ports::{HostPort, HostPorts};
use crate::policy::Ranges;
use quorate_kinds::k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use quorate_kinds::{EndpointSlice, Node, Pod, Service};
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Typed};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

/// Label of an EndpointSlice that names its Service.
pub const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// Label of simulated nodes, which exist only as objects.
pub(crate) const SIMULATED_LABEL: &str = "quorate.dev/simulated";

/// Default timeout of client affinity in seconds: three hours, as in Kubernetes.
const AFFINITY: i32 = 10_800;

/// A transport protocol that a proxy forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Protocol {
    /// Connections.
    Tcp,
    /// Datagrams.
    Udp,
}

impl Protocol {
    /// The protocol of a port; TCP if none is given, `None` for any other protocol.
    pub(crate) fn of(name: Option<&str>) -> Option<Self> {
        match name.unwrap_or("TCP") {
            "TCP" => Some(Self::Tcp),
            "UDP" => Some(Self::Udp),
            _ => None,
        }
    }

    /// Its IP protocol number.
    #[must_use]
    pub fn number(self) -> u8 {
        match self {
            Self::Tcp => 6,
            Self::Udp => 17,
        }
    }
}

/// An address on which a proxy listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Frontend {
    /// Transport protocol.
    pub protocol: Protocol,
    /// IP address and port.
    pub address: SocketAddr,
}

/// The pods behind a frontend, and who may reach them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backing {
    /// The ready pods or, if none is ready, terminating pods that still serve, as in Kubernetes.
    pub pods: BTreeSet<SocketAddr>,
    /// The timeout of client affinity (`sessionAffinity: ClientIP`); `None` without affinity.
    pub affinity: Option<Duration>,
    /// The clients that may connect (`loadBalancerSourceRanges`), besides this machine itself;
    /// `None` for all.
    pub sources: Option<Ranges>,
    /// Whether the frontend is at the Service's own address, and not at one of the machine.
    pub(crate) is_cluster_ip: bool,
    /// Whether this is the Service of the API. Its clients should not notice a server that has
    /// failed, and only the proxy tries another one.
    pub(crate) is_api: bool,
}

/// Everything that the proxy of one machine serves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProxyTable {
    /// The pods behind each frontend.
    pub frontends: BTreeMap<Frontend, Backing>,
}

impl ProxyTable {
    /// Reads the table from a snapshot. `here` returns whether this machine has an address: node
    /// ports and load balancers are served on the addresses of this machine's nodes.
    #[must_use]
    pub fn read(snapshot: &Snapshot, here: &dyn Fn(IpAddr) -> bool) -> Self {
        Self::with_ports(snapshot, here, &HostPorts::of(snapshot))
    }

    pub(crate) fn with_ports(
        snapshot: &Snapshot,
        here: &dyn Fn(IpAddr) -> bool,
        ports: &HostPorts,
    ) -> Self {
        let (slices, nodes) = (ServicePods::read(snapshot), nodes(snapshot, here));
        let services = by_age(snapshot).into_iter();
        let services = services.flat_map(|service| of_service(&service, &slices, here, &nodes));
        let ports = ports.iter().flat_map(|port| of_port(port, here, &nodes));
        let mut frontends = BTreeMap::new();
        for (frontend, backing) in services.chain(ports) {
            // If two Services want the same address of a node, the older one keeps it.
            frontends.entry(frontend).or_insert(backing);
        }
        Self { frontends }
    }
}

/// Whether a snapshot has all kinds that the table depends on. Nodes in separate processes receive
/// them one by one.
pub(crate) fn is_listed(snapshot: &Snapshot) -> bool {
    let kinds =
        [Service::group_kind(), EndpointSlice::group_kind(), Node::group_kind(), Pod::group_kind()];
    kinds.iter().all(|kind| snapshot.is_listed(kind))
}

/// All Services, the oldest first. Those created in the same second are sorted by key.
fn by_age(snapshot: &Snapshot) -> Vec<Typed<Service>> {
    let mut services: Vec<Typed<Service>> = snapshot.list::<Service>().collect();
    services.sort_by(|a, b| a.metadata().creation_timestamp.cmp(&b.metadata().creation_timestamp));
    services
}

/// The frontends of a Service, with their backing.
fn of_service(
    service: &Typed<Service>,
    slices: &ServicePods,
    here: &dyn Fn(IpAddr) -> bool,
    nodes: &Nodes,
) -> Vec<(Frontend, Backing)> {
    let (key, mut all) = (service.object.key(), Vec::new());
    let Some(spec) = &service.spec else { return all };
    let cluster_ip = spec.cluster_ip.as_ref().and_then(|ip| ip.parse::<IpAddr>().ok());
    let is_api = key.name == "kubernetes" && key.namespace.as_deref() == Some("default");
    for port in spec.ports.iter().flatten() {
        for ServiceFrontend { frontend, local, balanced } in frontends_of(spec, port, here, nodes) {
            let pods = slices.pods(&key, port, local.then_some(nodes));
            let sources = if balanced { sources(spec) } else { None };
            let is_cluster_ip = cluster_ip == Some(frontend.address.ip());
            all.push((
                frontend,
                Backing { pods, affinity: affinity(spec), sources, is_cluster_ip, is_api },
            ));
        }
    }
    all
}

/// The Service that is served at an address.
pub(crate) fn service_at(snapshot: &Snapshot, address: SocketAddr) -> Option<Typed<Service>> {
    let here = |ip: IpAddr| ip == address.ip();
    let nodes = nodes(snapshot, &here);
    let is_there = |service: &Typed<Service>| {
        let Some(spec) = &service.spec else { return false };
        let ports = spec.ports.iter().flatten();
        let mut all = ports.flat_map(|port| frontends_of(spec, port, &here, &nodes));
        all.any(|served| served.frontend.address == address)
    };
    by_age(snapshot).into_iter().find(is_there)
}

/// The frontends of a host port: the address that it names, or otherwise the node's address and
/// localhost, where programs on the machine expect it.
fn of_port(
    port: &HostPort,
    here: &dyn Fn(IpAddr) -> bool,
    nodes: &Nodes,
) -> Vec<(Frontend, Backing)> {
    let Some(node) = nodes.get(&port.node).filter(|_| !port.shares_network(here)) else {
        return Vec::new();
    };
    let asked = port.host.map_or_else(|| vec![*node, Ipv4Addr::LOCALHOST.into()], |it| vec![it]);
    let serve = |ip: IpAddr| {
        let frontend =
            Frontend { protocol: port.protocol, address: SocketAddr::new(ip, port.number) };
        (frontend, Backing { pods: BTreeSet::from([port.pod]), ..Backing::default() })
    };
    asked.into_iter().filter(|ip| here(*ip)).map(serve).collect()
}

/// The addresses of this machine's nodes, by name.
type Nodes = BTreeMap<String, IpAddr>;

fn nodes(snapshot: &Snapshot, here: &dyn Fn(IpAddr) -> bool) -> Nodes {
    let nodes = snapshot.list::<Node>();
    let nodes = nodes.filter_map(|node| Some((node.metadata().name.clone(), internal(&node)?)));
    nodes.filter(|(_, ip)| here(*ip)).collect()
}

/// The internal address of a node.
fn internal(node: &Node) -> Option<IpAddr> {
    let addresses = node.status.as_ref()?.addresses.iter().flatten();
    let mut internal = addresses.filter(|address| address.type_ == "InternalIP");
    internal.find_map(|address| address.address.parse().ok())
}

/// A frontend of a Service's port.
struct ServiceFrontend {
    frontend: Frontend,
    /// Whether only pods on this machine serve it.
    local: bool,
    /// Whether it acts as a load balancer.
    balanced: bool,
}

fn frontends_of(
    spec: &ServiceSpec,
    port: &ServicePort,
    here: &dyn Fn(IpAddr) -> bool,
    nodes: &Nodes,
) -> Vec<ServiceFrontend> {
    let Some(protocol) = Protocol::of(port.protocol.as_deref()) else { return Vec::new() };
    let kind = spec.type_.as_deref().unwrap_or("ClusterIP");
    if kind == "ExternalName" {
        return Vec::new();
    }
    let valid = |number: i32| u16::try_from(number).ok().filter(|number| *number > 0);
    let is_local = |policy: &Option<String>| policy.as_deref() == Some("Local");
    let (inner, outer) =
        (is_local(&spec.internal_traffic_policy), is_local(&spec.external_traffic_policy));
    let own = spec.cluster_ip.iter().filter_map(|ip| ip.parse().ok()).map(|ip| (ip, inner));
    let foreign = spec.external_ips.iter().flatten().filter_map(|ip| ip.parse().ok());
    let foreign = foreign.filter(|ip| here(*ip)).map(|ip| (ip, outer));
    let served = |ip, number, local, balanced| {
        let address = SocketAddr::new(ip, number);
        ServiceFrontend { frontend: Frontend { protocol, address }, local, balanced }
    };
    let mut found = Vec::new();
    if let Some(number) = valid(port.port) {
        found.extend(own.chain(foreign).map(|(ip, local)| served(ip, number, local, false)));
    }
    // Services with a class belong to other controllers.
    let balances = kind == "LoadBalancer" && spec.load_balancer_class.is_none();
    let balanced = balances.then_some(port.port);
    let opened = matches!(kind, "NodePort" | "LoadBalancer").then_some(port.node_port).flatten();
    for (number, balanced) in [(balanced, true), (opened, false)] {
        if let Some(number) = number.and_then(valid) {
            found.extend(nodes.values().map(|ip| served(*ip, number, outer, balanced)));
        }
    }
    found
}

/// The clients that a load balancer admits. Anything other than an IPv4 range admits nobody.
fn sources(spec: &ServiceSpec) -> Option<Ranges> {
    let ranges = spec.load_balancer_source_ranges.as_ref().filter(|ranges| !ranges.is_empty())?;
    Some(Ranges::of(ranges.iter().filter_map(|range| Ranges::parse(range.trim()))))
}

fn affinity(spec: &ServiceSpec) -> Option<Duration> {
    let asked = spec.session_affinity.as_deref() == Some("ClientIP");
    let config = spec.session_affinity_config.as_ref().and_then(|it| it.client_ip.as_ref());
    let seconds = config.and_then(|config| config.timeout_seconds).unwrap_or(AFFINITY);
    asked.then(|| Duration::from_secs(u64::try_from(seconds).unwrap_or(0)))
}

#[cfg(test)]
mod tests;
