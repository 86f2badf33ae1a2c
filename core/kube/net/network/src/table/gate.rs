//! Gives [`quorate_kinds::gate`] what the proxies of a machine know: the cluster's ranges, the namespaces that are
//! confined, and the nodes of this machine. Pure.
//!
//! A node writes its own addresses, so a Node object with an address of this machine need not be of this machine. It is
//! for certain if this machine also has the gateway of the subnet that servers have given to that node. While there is
//! such a node, no other counts.

use crate::ipam::cidrs::add_ranges;
use crate::objects::{api, api_address, cluster_ip, gateway, internal_ip, pod_subnet};
use crate::policy::PolicyTable;
use crate::reserved::ReservedPorts;
use crate::table::host_network::TunnelledHosts;
use crate::{DeclaredCidrs, NodePortAddresses, load_balancer};
use quorate_kinds::gate::{Gate, Refusal, Tenant};
use quorate_kinds::{Namespace, Node, Service};
use quorate_pod_network::{ClusterCidrs, Subnet};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// Returns whether this machine has an address.
pub(crate) type Here<'h> = &'h dyn Fn(IpAddr) -> bool;

/// What Namespaces, Ingresses and other nodes say. A node in a process of its own has them in another cache than its Services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tenants {
    pub(crate) declared: DeclaredCidrs,
    pub(crate) confined: BTreeSet<String>,
    pub(crate) reserved: ReservedPorts,
    pub(crate) hosts: TunnelledHosts,
}

impl Tenants {
    pub(crate) fn read(snapshot: &Snapshot) -> Self {
        let namespaces = snapshot.objects(&Namespace::group_kind());
        let confined = namespaces.filter(|namespace| Tenant::of(namespace).is_confined());
        let confined = confined.map(|namespace| namespace.metadata.name.clone()).collect();
        Self {
            declared: DeclaredCidrs::read(snapshot),
            confined,
            reserved: ReservedPorts::read(snapshot),
            hosts: TunnelledHosts::read(snapshot),
        }
    }

    /// Whether a change may affect the result of [`Self::read`].
    pub(crate) fn concerns(change: &CacheChange) -> bool {
        let is_confined =
            |it: &Option<Arc<Object>>| it.as_deref().is_some_and(|it| Tenant::of(it).is_confined());
        DeclaredCidrs::concerns(change)
            || ReservedPorts::concerns(change)
            || TunnelledHosts::concerns(change)
            || (change.kind == Namespace::group_kind()
                && is_confined(&change.old) != is_confined(&change.new))
    }
}

/// A node whose `InternalIP` this machine has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LocalNode {
    pub(crate) address: IpAddr,
    /// Its `podCIDR`, if this machine has the gateway of that, too.
    pub(crate) subnet: Option<Subnet>,
}

pub(crate) type LocalNodes = BTreeMap<String, LocalNode>;

impl LocalNode {
    pub(crate) fn of(node: &Object, here: Here<'_>) -> Option<Self> {
        let address = internal_ip(node).filter(|address| here(*address))?;
        Some(Self { address, subnet: pod_subnet(node).filter(|it| here(gateway(*it).into())) })
    }

    pub(crate) fn all(snapshot: &Snapshot, here: Here<'_>) -> LocalNodes {
        let nodes = snapshot.objects(&Node::group_kind());
        nodes.filter_map(|it| Some((it.metadata.name.clone(), Self::of(&it, here)?))).collect()
    }
}

/// Decides where the proxies of one machine listen and connect on behalf of a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyGate {
    gate: Gate,
    cidrs: Option<ClusterCidrs>,
    confined: BTreeSet<String>,
    pub(crate) reserved: ReservedPorts,
    pub(crate) nodes: LocalNodes,
    /// The zones of these nodes.
    pub(crate) zones: BTreeSet<String>,
    pub(crate) is_service_lb_off: bool,
    hosts: TunnelledHosts,
    /// The choice of each node whose pods have networks on this machine.
    selections: BTreeMap<String, NodePortAddresses>,
    /// The addresses of this machine, among which these choose.
    pub(crate) machine: BTreeSet<Ipv4Addr>,
}

impl ProxyGate {
    /// Reads it from a snapshot. `here` returns whether this machine has an address.
    #[must_use]
    pub fn read(snapshot: &Snapshot, here: &dyn Fn(IpAddr) -> bool) -> Self {
        let (tenants, nodes) = (Tenants::read(snapshot), LocalNode::all(snapshot, here));
        let cidrs = cidrs(snapshot, &tenants.declared, &nodes);
        Self::new(snapshot, cidrs, tenants, &nodes)
    }

    pub(crate) fn new(
        snapshot: &Snapshot,
        cidrs: Option<ClusterCidrs>,
        Tenants { confined, reserved, hosts, .. }: Tenants,
        candidates: &LocalNodes,
    ) -> Self {
        let mut this = Self {
            gate: Gate::default(),
            cidrs,
            confined,
            reserved,
            nodes: candidates.clone(),
            zones: BTreeSet::new(),
            is_service_lb_off: load_balancer::is_off(snapshot),
            hosts,
            selections: BTreeMap::new(),
            machine: BTreeSet::new(),
        };
        if candidates.values().any(|node| this.network_of(node).is_some()) {
            let certain = candidates.iter().filter(|(_, node)| this.network_of(node).is_some());
            this.nodes = certain.map(|(name, node)| (name.clone(), *node)).collect();
        }
        if let Some(cidrs) = &this.cidrs {
            add_ranges(&mut this.gate, cidrs);
        }
        for (name, node) in &this.nodes {
            // The user may have given its pods other addresses than those of the cluster.
            if let Some(subnet) = node.subnet.filter(|it| it.prefix() >= 16) {
                this.gate.add_pod_range(subnet.first().into(), subnet.prefix());
            }
            if let Some(object) = snapshot.object(&Node::group_kind(), &ObjectKey::cluster(name)) {
                this.gate.add_node(&object);
                this.zones.extend(object.metadata.labels.get(ZONE_LABEL).cloned());
                if this.network_of(node).is_some() {
                    this.selections.insert(name.clone(), NodePortAddresses::of(&object));
                }
            }
        }
        this
    }

    /// Whether a change of a Namespace, a ServiceCIDR or an Ingress may affect the result of [`Self::read`]. Those
    /// of nodes and Services may, too.
    #[must_use]
    pub fn concerns(change: &CacheChange) -> bool {
        Tenants::concerns(change)
    }

    /// Also keeps every namespace from the pods of others that these policies isolate: for a proxy that does not check
    /// the policies for each client.
    #[must_use]
    pub fn isolating(mut self, policies: &PolicyTable) -> Self {
        for (address, pod) in policies.isolated() {
            self.gate.add_pod(pod.namespace.as_deref().unwrap_or_default(), address.into());
            self.gate.isolate(address.into());
        }
        self
    }

    /// Whether a node is one of this machine.
    #[must_use]
    pub fn is_here(&self, node: &str) -> bool {
        self.nodes.contains_key(node)
    }

    /// Whether [`Self::listening_addresses`] depends on the addresses of the machine.
    #[must_use]
    pub fn follows_machine(&self) -> bool {
        self.selections.values().any(NodePortAddresses::has_ranges)
    }

    /// Where the node with the address `primary` answers clients, on a machine with these addresses.
    #[must_use]
    pub fn listening_addresses(
        &self,
        primary: IpAddr,
        machine: &BTreeSet<Ipv4Addr>,
    ) -> BTreeSet<IpAddr> {
        let mut nodes = self.nodes.iter().filter(|(_, node)| node.address == primary);
        match nodes.find_map(|(name, _)| self.selections.get(name)) {
            Some(selection) => selection.select(primary, machine),
            None => BTreeSet::from([primary]),
        }
    }

    /// Where to connect to reach a pod of a node. A machine without pod networks has no tunnels.
    pub(crate) fn route(&self, pod: IpAddr, node: &str, here: Here<'_>) -> IpAddr {
        if self.selections.is_empty() { pod } else { self.hosts.route(pod, node, here) }
    }

    pub(crate) fn cidrs(&self) -> Option<&ClusterCidrs> {
        self.cidrs.as_ref()
    }

    pub(crate) fn is_confined(&self, namespace: &str) -> bool {
        self.confined.contains(namespace)
    }

    /// The subnet in which the pods of a node have networks of their own on this machine.
    pub(crate) fn network_of(&self, node: &LocalNode) -> Option<Subnet> {
        let cidrs = self.cidrs.as_ref().filter(|cidrs| !cidrs.is_loopback())?;
        node.subnet.filter(|subnet| cidrs.is_pod(subnet.first()))
    }

    /// Whether a proxy may connect to an endpoint of a Service, which may name its node.
    pub(crate) fn connect(
        &self,
        service: &ObjectKey,
        (endpoint, node): (IpAddr, Option<&str>),
        here: Here<'_>,
    ) -> Result<(), Refusal> {
        let namespace = service.namespace.as_deref().unwrap_or_default();
        // What another node says of its own loopback is not meant for that of this machine.
        let is_foreign = node.is_some_and(|node| !self.is_here(node)) && is_localhost(endpoint);
        // The API's endpoints are the servers, whatever the namespace `default` enforces.
        let tenant = match is_foreign || (self.is_confined(namespace) && *service != api()) {
            true => Tenant::confined(namespace),
            false => Tenant::privileged(namespace),
        };
        self.gate.connect(tenant, endpoint, here)
    }

    pub(crate) fn claim(&self, address: IpAddr) -> Result<(), Refusal> {
        self.gate.claim(address)
    }
}

/// The ranges of the cluster. Default ones follow from the address of a Service, which no node can write, and only
/// without any from the subnets of nodes.
pub(crate) fn cidrs(
    snapshot: &Snapshot,
    declared: &DeclaredCidrs,
    nodes: &LocalNodes,
) -> Option<ClusterCidrs> {
    let services = snapshot.objects(&Service::group_kind()).filter_map(|it| cluster_ip(&it));
    let subnets = nodes.values().filter_map(|node| Some(node.subnet?.first()));
    declared.resolve(api_address(snapshot).into_iter().chain(services).chain(subnets))
}

/// Whether it is a loopback address at which programs of the machine listen, and which no cluster has.
pub(crate) fn is_localhost(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => matches!(address.octets(), [127, 0, ..]),
        IpAddr::V6(address) => address.is_loopback(),
    }
}
