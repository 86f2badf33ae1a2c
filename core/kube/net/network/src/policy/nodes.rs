//! What policies take from Node objects.
//!
//! A node writes its own status and that of its pods, so addresses in them prove nothing. Its subnet does: servers give
//! no two nodes the same one.

use super::{CHECK_ADDRESS, Ranges};
use crate::DeclaredCidrs;
use crate::objects::{api_address, gateway, internal_ip, pod_subnet};
use quorate_kinds::Node;
use quorate_pod_network::{ClusterCidrs, Subnet};
use quorate_reconcile::Snapshot;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// The nodes of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Nodes {
    /// The cluster's ranges, if they are known and pods can have networks in them.
    cidrs: Option<ClusterCidrs>,
    /// The nodes with a subnet in these ranges, by its first address.
    subnets: BTreeMap<Ipv4Addr, Subnetwork>,
    /// All that they publish, and their gateways.
    pub(super) addresses: BTreeSet<Ipv4Addr>,
    /// Whether pods on a shared network count.
    with_loopback: bool,
}

/// A node with a subnet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Subnetwork {
    name: String,
    pub(super) subnet: Subnet,
    /// Those that it publishes, and its gateway.
    pub(super) addresses: BTreeSet<Ipv4Addr>,
    /// The address from which it checks its network.
    check: Option<Ipv4Addr>,
    internal_ip: Option<IpAddr>,
}

impl Nodes {
    pub(super) fn read(snapshot: &Snapshot) -> Self {
        let cidrs = DeclaredCidrs::read(snapshot).resolve(api_address(snapshot));
        let mut nodes = Self { cidrs: cidrs.filter(|it| !it.is_loopback()), ..Self::default() };
        for node in snapshot.list::<Node>() {
            let published = node.status.iter().flat_map(|status| &status.addresses).flatten();
            let mut addresses: BTreeSet<Ipv4Addr> =
                published.filter_map(|address| address.address.parse().ok()).collect();
            let subnet = pod_subnet(&node.object).filter(|it| nodes.is_for_pods(it.first()));
            addresses.extend(subnet.map(gateway));
            nodes.addresses.extend(&addresses);
            let Some(subnet) = subnet else { continue };
            let check = node.metadata().annotations.get(CHECK_ADDRESS);
            // A node cannot exempt the addresses of another one.
            let check = check.and_then(|it| it.parse().ok()).filter(|it| subnet.contains(*it));
            let name = node.metadata().name.clone();
            nodes.subnets.insert(
                subnet.first(),
                Subnetwork {
                    name,
                    subnet,
                    addresses,
                    check,
                    internal_ip: internal_ip(&node.object),
                },
            );
        }
        nodes
    }

    /// The same, for a table in which pods can have loopback addresses.
    pub(super) fn read_with_loopback(snapshot: &Snapshot) -> Self {
        Self { with_loopback: true, ..Self::read(snapshot) }
    }

    fn is_for_pods(&self, address: Ipv4Addr) -> bool {
        if address.is_loopback() {
            return self.with_loopback;
        }
        self.cidrs.as_ref().is_none_or(|cidrs| cidrs.is_pod(address))
    }

    /// The node in whose subnet an address is.
    pub(super) fn of(&self, address: Ipv4Addr) -> Option<&Subnetwork> {
        let (_, node) = self.subnets.range(..=address).next_back()?;
        node.subnet.contains(address).then_some(node)
    }

    /// Whether a pod can have an address. `node` is the name of its node, if the pod is bound to one.
    pub(super) fn may_have(&self, node: Option<&str>, address: Ipv4Addr) -> bool {
        let is_foreign = self.of(address).zip(node).is_some_and(|(owner, node)| owner.name != node);
        self.is_for_pods(address) && !is_foreign
    }

    /// The address by which policies know an endpoint: that of a machine, if it is reached through its tunnel.
    pub(super) fn behind(&self, endpoint: Ipv4Addr) -> Ipv4Addr {
        match self.subnets.get(&endpoint).and_then(|node| node.internal_ip) {
            Some(IpAddr::V4(machine)) => machine,
            _ => endpoint,
        }
    }

    /// The endpoints that have one of these peers [behind](Self::behind) them.
    pub(super) fn leading_to(&self, peers: &Ranges) -> Ranges {
        let tunnels = self.subnets.keys().copied();
        let allowed: Ranges =
            tunnels.clone().filter(|it| peers.contains(self.behind(*it))).collect();
        peers.without(&tunnels.collect()).union(&allowed)
    }

    pub(super) fn gateways(&self) -> impl Iterator<Item = Ipv4Addr> + '_ {
        self.subnets.values().map(|node| gateway(node.subnet))
    }

    pub(super) fn tunnel_addresses(&self) -> impl Iterator<Item = (Ipv4Addr, Ipv4Addr)> + '_ {
        self.subnets.iter().flat_map(|(first, node)| node.addresses.iter().map(|it| (*it, *first)))
    }

    /// Whether an address is [unknown](Self::unknown) unless a pod has it.
    pub(super) fn is_assignable(&self, address: Ipv4Addr) -> bool {
        self.of(address)
            .is_some_and(|node| address > gateway(node.subnet) && node.check != Some(address))
    }

    /// The addresses that nodes have for pods, except those of these pods and of the nodes' checks.
    pub(super) fn unknown(&self, pods: impl Iterator<Item = Ipv4Addr>) -> Ranges {
        let known: Ranges = pods.chain(self.subnets.values().filter_map(|it| it.check)).collect();
        // The first two addresses are those of the network and of the node itself.
        let of = |node: &Subnetwork| (node.subnet.first().to_bits() + 2, node.subnet.last().into());
        Ranges::of(self.subnets.values().map(of)).without(&known)
    }
}
