//! Computes the addresses on which a proxy listens, and the pods behind each, from Services,
//! EndpointSlices, nodes and host ports. Pure.
//!
//! What the [`ProxyGate`] refuses is left out, and so are the ports of a Service beyond its budget.

pub(crate) mod gate;
mod hints;
mod host_network;
mod host_ports;
mod live;
mod pods;

pub use crate::frontend::{Frontend, Protocol};
pub use crate::objects::SERVICE_LABEL;
pub(crate) use live::{Changed, LiveTable};
pub use pods::ServicePods;

use crate::load_balancer::{is_balancer, published};
use crate::objects::{api, gateway, is_proxied};
use crate::policy::Ranges;
use gate::{Here, ProxyGate, is_localhost};
use host_ports::{HostPort, HostPorts};
use quorate_kinds::gate::Refusal;
use quorate_kinds::idling::Idling;
use quorate_kinds::k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use quorate_kinds::{EndpointSlice, Node, Pod, Service};
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Typed};
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// Default timeout of client affinity in seconds: three hours, as in Kubernetes.
const AFFINITY: i32 = 10_800;
/// The older form of `loadBalancerSourceRanges`, which counts if that field is empty.
const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// The most addresses with ports on which one machine listens for a Service. Each takes a socket.
pub(crate) const MAX_FRONTENDS: usize = 4096;
/// The most endpoints and source ranges that these may have together.
pub(crate) const MAX_ENTRIES: usize = 1 << 18;

/// What is left out of a Service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Omission {
    /// One of its `externalIPs`, or of the addresses in its status.
    #[error("The external IP {0} is not served: it {1}")]
    Address(IpAddr, Refusal),
    /// One of its endpoints.
    #[error("The endpoint {0} gets no connections: it {1}")]
    Endpoint(IpAddr, Refusal),
    /// One of its ports, at the addresses of the machine.
    #[error(
        "The port {0} of the machines is reserved for the cluster's own programs, or its Ingress"
    )]
    Reserved(u16),
    /// Its last ports.
    #[error(
        "Not all ports are served: a Service may have {MAX_FRONTENDS} pairs of address and port on a \
         machine, with {MAX_ENTRIES} endpoints together"
    )]
    Ports,
}

impl Omission {
    /// The reason of an event about it.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::Address(..) | Self::Reserved(_) => "AddressRefused",
            Self::Endpoint(..) => "EndpointRefused",
            Self::Ports => "TooLarge",
        }
    }
}

/// Who gets an address and port that several objects want: the first of these, and of two Services the older one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Servers have allocated it.
    ClusterIp,
    NodePort,
    /// A load balancer or an external IP, in a namespace that is trusted with the machines.
    Chosen,
    HostPort,
    /// A load balancer or a host port at another address than the node's, which it has not named.
    Secondary,
    /// A load balancer or an external IP in a confined namespace.
    Confined,
}

/// How an object wants an address to be served.
type Wanted = (Frontend, Rank, Backing);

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
    pub(crate) idling: Option<IdlingService>,
}

impl Backing {
    /// Whether connections are refused, because there is no pod and none will be woken.
    pub(crate) fn rejects(&self) -> bool {
        self.pods.is_empty() && self.idling.is_none()
    }

    /// Whether the kernel could not do what the Service asks for.
    pub(crate) fn needs_proxy(&self) -> bool {
        self.is_api || self.idling.is_some() || self.affinity == Some(Duration::ZERO)
    }
}

/// A Service whose pods are scaled to zero when they are idle. Only the proxy sees when its
/// connections begin and end.
pub(crate) type IdlingService = Arc<(ObjectKey, Idling)>;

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
        let (slices, gate) = (ServicePods::read(snapshot), ProxyGate::read(snapshot, here));
        let services = by_age(snapshot).into_iter();
        let mut all: Vec<Wanted> =
            services.flat_map(|service| of_service(&service, &slices, &gate, here).0).collect();
        all.extend(HostPorts::of(snapshot).iter().flat_map(|port| of_port(port, &gate, here)));
        all.sort_by_key(|(_, rank, _)| *rank);
        let mut frontends = BTreeMap::new();
        for (frontend, _, backing) in all {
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

/// The frontends of a Service with their backing, and the first thing that is left out.
fn of_service(
    service: &Typed<Service>,
    slices: &ServicePods,
    gate: &ProxyGate,
    here: Here<'_>,
) -> (Vec<Wanted>, Option<Omission>) {
    let (key, mut all) = (service.object.key(), Vec::new());
    if !is_proxied(&service.object) {
        return (all, None);
    }
    let Some(spec) = service.spec.as_ref() else { return (all, None) };
    let (addresses, mut refused) = Addresses::of(service, spec, gate, here);
    let mut endpoints = slices.endpoints(service, gate, here);
    let is_confined = gate.is_confined(key.namespace.as_deref().unwrap_or_default());
    let (sources, affinity, is_api) = (sources(service), affinity(spec), key == api());
    let ports = spec.ports.iter().flatten();
    for (port, served) in ports.flat_map(|it| addresses.frontends(spec, it).map(move |at| (it, at)))
    {
        let number = served.frontend.address.port();
        let is_restricted = is_confined && matches!(served.rank, Rank::Chosen | Rank::Secondary);
        // Programs of the machine trust what answers at localhost.
        if is_confined
            && served.rank == Rank::Secondary
            && served.frontend.address.ip().is_loopback()
        {
            continue;
        }
        if is_restricted && gate.reserved.contains(number) {
            refused = refused.or(Some(Omission::Reserved(number)));
            continue;
        }
        let sources = sources.as_ref().filter(|_| served.balanced);
        let pods = endpoints.pods(port, served.local, sources.map_or(0, Ranges::count));
        let Some(pods) = pods.filter(|_| all.len() < MAX_FRONTENDS) else {
            return (all, Some(Omission::Ports));
        };
        let rank = if is_restricted { Rank::Confined } else { served.rank };
        let (sources, is_cluster_ip) = (sources.cloned(), rank == Rank::ClusterIp);
        let idling = endpoints.idling.clone();
        all.push((
            served.frontend,
            rank,
            Backing { pods, affinity, sources, is_cluster_ip, is_api, idling },
        ));
    }
    (all, refused.or(endpoints.refused))
}

/// The Service that is served at an address.
pub(crate) fn service_at(snapshot: &Snapshot, address: SocketAddr) -> Option<Typed<Service>> {
    let here = |ip: IpAddr| ip == address.ip();
    let gate = ProxyGate::read(snapshot, &here);
    let rank = |service: &Typed<Service>| {
        let spec = service.spec.as_ref()?;
        let (addresses, _) = Addresses::of(service, spec, &gate, &here);
        let mut all = spec.ports.iter().flatten().flat_map(|port| addresses.frontends(spec, port));
        all.find(|served| served.frontend.address == address).map(|served| served.rank)
    };
    let ranked = by_age(snapshot).into_iter().filter_map(|it| Some((rank(&it)?, it)));
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, service)| service)
}

/// The frontends of a host port: the address that it names, or otherwise those of node ports and
/// localhost, where programs on the machine expect it. Only a pod in a network on this machine has any.
fn of_port(port: &HostPort, gate: &ProxyGate, here: Here<'_>) -> Vec<Wanted> {
    let Some(node) = gate.nodes.get(&port.node) else { return Vec::new() };
    let subnet = gate.network_of(node);
    if !matches!((port.pod.ip(), subnet), (IpAddr::V4(ip), Some(subnet)) if subnet.contains(ip) && ip != gateway(subnet))
    {
        return Vec::new();
    }
    let usual = || {
        let mut all = gate.listening_addresses(node.address, &gate.machine);
        all.insert(Ipv4Addr::LOCALHOST.into());
        Vec::from_iter(all)
    };
    let may_claim = |ip: IpAddr| ip == node.address || is_localhost(ip) || gate.claim(ip).is_ok();
    let serve = |ip: IpAddr| {
        let frontend =
            Frontend { protocol: port.protocol, address: SocketAddr::new(ip, port.number) };
        let is_secondary = port.host.is_none() && ip != node.address && !is_localhost(ip);
        (
            frontend,
            if is_secondary { Rank::Secondary } else { Rank::HostPort },
            Backing { pods: BTreeSet::from([port.pod]), ..Backing::default() },
        )
    };
    let asked = port.host.map_or_else(usual, |it| vec![it.to_canonical()]).into_iter();
    asked.filter(|ip| may_claim(*ip) && here(*ip)).map(serve).collect()
}

/// A frontend of a Service's port.
struct ServiceFrontend {
    frontend: Frontend,
    rank: Rank,
    /// Whether only pods on this machine serve it.
    local: bool,
    /// Whether it acts as a load balancer.
    balanced: bool,
}

/// The addresses at which this machine may serve a Service.
#[derive(Default)]
struct Addresses {
    own: BTreeSet<IpAddr>,
    external: BTreeSet<IpAddr>,
    nodes: BTreeSet<IpAddr>,
    /// Those of a load balancer: of the nodes, or what another controller has published.
    balanced: BTreeSet<IpAddr>,
    /// The machine's other addresses of that load balancer.
    secondary: BTreeSet<IpAddr>,
}

impl Addresses {
    /// Also returns the first external IP that may not be claimed.
    fn of(
        service: &Service,
        spec: &ServiceSpec,
        gate: &ProxyGate,
        here: Here<'_>,
    ) -> (Self, Option<Omission>) {
        let (mut all, mut refused) = (Self::default(), None);
        if spec.type_.as_deref() == Some("ExternalName") {
            return (all, None);
        }
        all.own.extend(spec.cluster_ip.as_ref().and_then(|ip| ip.parse::<IpAddr>().ok()));
        let primary: BTreeSet<IpAddr> = gate.nodes.values().map(|node| node.address).collect();
        all.nodes
            .extend(primary.iter().flat_map(|it| gate.listening_addresses(*it, &gate.machine)));
        let external = spec.external_ips.iter().flatten().filter_map(|ip| ip.parse().ok());
        for ip in external.map(|ip: IpAddr| ip.to_canonical()).collect::<BTreeSet<_>>() {
            match gate.claim(ip) {
                Ok(()) => all.external.extend(here(ip).then_some(ip)),
                Err(refusal) => refused = refused.or(Some(Omission::Address(ip, refusal))),
            }
        }
        if !is_balancer(service) {
            return (all, refused);
        }
        if spec.load_balancer_class.is_none() && !gate.is_service_lb_off {
            all.balanced = &all.nodes & &primary;
            all.secondary = &all.nodes - &primary;
            return (all, refused);
        }
        // The machine need not have such an address: the controller may only attract its packets.
        for ip in published(service) {
            match gate.claim(ip) {
                Ok(()) => drop(all.balanced.insert(ip)),
                Err(refusal) => refused = refused.or(Some(Omission::Address(ip, refusal))),
            }
        }
        (all, refused)
    }

    fn frontends<'a>(
        &'a self,
        spec: &ServiceSpec,
        port: &ServicePort,
    ) -> impl Iterator<Item = ServiceFrontend> + use<'a> {
        let kind = spec.type_.as_deref().unwrap_or("ClusterIP");
        let is_local = |policy: &Option<String>| policy.as_deref() == Some("Local");
        let (inner, outer) =
            (is_local(&spec.internal_traffic_policy), is_local(&spec.external_traffic_policy));
        let opened = port.node_port.filter(|_| matches!(kind, "NodePort" | "LoadBalancer"));
        let protocol = Protocol::of(port.protocol.as_deref());
        let all = [
            (&self.own, Some(port.port), Rank::ClusterIp, inner, false),
            (&self.external, Some(port.port), Rank::Chosen, outer, false),
            (&self.balanced, Some(port.port), Rank::Chosen, outer, true),
            (&self.secondary, Some(port.port), Rank::Secondary, outer, true),
            (&self.nodes, opened, Rank::NodePort, outer, false),
        ];
        all.into_iter().flat_map(move |(addresses, number, rank, local, balanced)| {
            let number = number.and_then(|it| u16::try_from(it).ok()).filter(|it| *it > 0);
            protocol.zip(number).into_iter().flat_map(move |(protocol, number)| {
                addresses.iter().map(move |ip| {
                    let frontend = Frontend { protocol, address: SocketAddr::new(*ip, number) };
                    ServiceFrontend { frontend, rank, local, balanced }
                })
            })
        })
    }
}

/// The clients that a load balancer admits. Anything other than an IPv4 range admits nobody.
fn sources(service: &Typed<Service>) -> Option<Ranges> {
    let field = service.spec.as_ref()?.load_balancer_source_ranges.iter().flatten();
    let mut ranges: Vec<&str> = field.map(String::as_str).collect();
    if ranges.is_empty() {
        let annotation = service.object.metadata.annotations.get(SOURCE_RANGES);
        ranges.extend(annotation.filter(|text| !text.trim().is_empty())?.split(','));
    }
    Some(Ranges::of(ranges.iter().filter_map(|range| Ranges::parse(range.trim()))))
}

fn affinity(spec: &ServiceSpec) -> Option<Duration> {
    let asked = spec.session_affinity.as_deref() == Some("ClientIP");
    let config = spec.session_affinity_config.as_ref().and_then(|it| it.client_ip.as_ref());
    let seconds = config.and_then(|config| config.timeout_seconds).unwrap_or(AFFINITY);
    asked.then(|| Duration::from_secs(u64::try_from(seconds).unwrap_or(0)))
}

#[cfg(test)]
mod team_tests;
#[cfg(test)]
mod tests;
