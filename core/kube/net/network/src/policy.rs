//! Which connections NetworkPolicies allow. Pure.
//!
//! ```text
//! policies, pods, namespaces ── PodPolicy of each selected pod ── rules of the kernel, in the pod's network
//!                                                              ├─ filters of the machine's rules for Services
//!                                                              └─ the service proxy, which asks `allows`
//! ```
//!
//! The semantics are those of Kubernetes: a pod that no policy selects for a direction is
//! unrestricted in that direction; a selected pod may do whatever any of these policies allows.
//! Both ends have to allow a connection. Connections between a pod and its own machine are
//! allowed, except for DNS and for a pod that may have no egress at all. The proxy checks the policies for the client on
//! whose behalf it connects: see [`Dialer`](crate::Dialer).
//!
//! Each namespace has a budget. Policies that exceed it still isolate their pods, but allow nothing.
//!
//! A pod starts before its address is published in its status. Until then, the proxy cannot tell
//! which policies select a client, and makes it wait. A node learns of a pod on another machine only
//! when it needs to ([`Audiences`]), and its proxies do not connect to that pod until then.

mod audience;
mod budget;
mod decode;
mod filters;
mod live;
mod namespace;
mod nodes;
mod peers;
mod policies;
mod ranges;
mod read;
mod report;
mod sockets;
mod sources;
mod view;
mod watch;

pub use audience::{Audience, Audiences};
pub(crate) use budget::MAX_RULES;
pub use ranges::Ranges;
pub use report::{CONDITION, PolicyReporter};
pub use sockets::{SocketPolicies, SocketPolicyWatch};
pub use view::{is_complete, view, view_of};
pub use watch::PolicyWatch;

use crate::DeclaredCidrs;
use crate::frontend::Protocol;
use crate::objects::{api, gateway};
use live::LiveTable;
use nodes::Nodes;
use quorate_kinds::Pod;
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Kind, Object};
use quorate_types::ObjectKey;
use rpds::RedBlackTreeMapSync;
use sources::Sources;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// The annotation of a Node object with the address from which the node checks the network of its pods. No policy
/// restricts that address.
pub const CHECK_ADDRESS: &str = "quorate.dev/network-check-address";

/// An allowed combination of peers and ports.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Allowed {
    /// The addresses at the other end; `None` for all.
    pub peers: Option<Arc<Ranges>>,
    /// The destination ports, as protocol, first and last port; `None` for all protocols and ports.
    pub ports: Option<Vec<(Protocol, u16, u16)>>,
}

/// The allowed connections of a pod in one direction; `None` if unrestricted.
pub type Direction = Option<Vec<Allowed>>;

/// The combined policies of one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PodPolicy {
    /// Allowed incoming connections.
    pub ingress: Direction,
    /// Allowed outgoing connections.
    pub egress: Direction,
    /// Whether its egress rules would let it reach the DNS server of a Kubernetes cluster.
    pub allows_dns: bool,
    /// A policy that exceeds the budget, so that the pod may do less than its policies say.
    pub too_large: Option<ObjectKey>,
}

/// The combined policies of all pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyTable {
    /// The pods that any policy selects.
    pods: RedBlackTreeMapSync<ObjectKey, Arc<PodPolicy>>,
    addresses: RedBlackTreeMapSync<Ipv4Addr, ObjectKey>,
    nodes: Arc<Nodes>,
    /// Addresses for pods that no known pod has. Empty if no policy restricts egress.
    unknown: Ranges,
    /// The same, but empty if no policy restricts ingress.
    unknown_endpoints: Ranges,
    /// Whether there are policies, even if they select no pods.
    any: bool,
    /// Whether the table is complete: a cache may still be waiting for its first data.
    whole: bool,
}

impl PolicyTable {
    /// Reads the policies from a snapshot. If there are none, no other objects are read.
    #[must_use]
    pub fn read(snapshot: &Snapshot) -> Self {
        let pods = snapshot.objects(&Pod::group_kind());
        LiveTable::new(snapshot, Sources::with_pods(snapshot, pods)).table
    }

    /// Whether a change may affect the table.
    #[must_use]
    pub fn concerns(&self, change: &CacheChange) -> bool {
        match (change.kind.group.as_str(), change.kind.kind.as_str()) {
            ("networking.k8s.io", "NetworkPolicy") => true,
            ("", "Namespace") if !self.whole => true,
            // Without policies, other objects do not matter.
            _ => self.any && concerns_peers(change),
        }
    }

    /// Whether all policies are known.
    pub(crate) fn is_whole(&self) -> bool {
        self.whole
    }

    /// Whether no pod is selected.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pods.is_empty()
    }

    /// The policy of a pod; `None` if no policy selects it.
    #[must_use]
    pub fn of(&self, pod: &ObjectKey) -> Option<&Arc<PodPolicy>> {
        self.pods.get(pod)
    }

    /// Whether a client may be a pod that has just started, so that its policies are not known yet.
    pub(crate) fn is_unknown(&self, client: IpAddr) -> bool {
        matches!(client, IpAddr::V4(client) if self.unknown.contains(client))
    }

    /// Whether an endpoint may be a pod on another machine whose policies are not known yet.
    pub(crate) fn is_unknown_endpoint(
        &self,
        endpoint: IpAddr,
        machine: impl FnOnce() -> Arc<BTreeSet<Ipv4Addr>>,
    ) -> bool {
        v4(endpoint).is_some_and(|pod| {
            self.unknown_endpoints.contains(pod) && self.is_elsewhere(&machine(), pod)
        })
    }

    /// All such addresses.
    pub(crate) fn unknown_endpoints(&self, machine: &BTreeSet<Ipv4Addr>) -> Ranges {
        let all = self.unknown_endpoints.bits();
        Ranges::of(all.filter(|(first, _)| self.is_elsewhere(machine, (*first).into())))
    }

    /// Whether there are policies.
    pub(crate) fn has_policies(&self) -> bool {
        self.any
    }

    /// Whether an address is in the subnet of a node, and not its gateway.
    pub(crate) fn is_pod(&self, address: IpAddr) -> bool {
        v4(address)
            .is_some_and(|it| self.nodes.of(it).is_some_and(|node| gateway(node.subnet) != it))
    }

    /// Each address that a node publishes, with the one that its machine's programs have in tunnels between nodes.
    pub fn tunnel_addresses(&self) -> impl Iterator<Item = (Ipv4Addr, Ipv4Addr)> + '_ {
        self.nodes.tunnel_addresses()
    }

    /// The addresses of nodes, as they publish them.
    #[must_use]
    pub fn nodes(&self) -> &BTreeSet<Ipv4Addr> {
        &self.nodes.addresses
    }

    /// The addresses from which the proxies of nodes connect to pods with restricted ingress.
    pub fn gateways(&self) -> impl Iterator<Item = Ipv4Addr> + '_ {
        self.nodes.gateways()
    }

    fn at(&self, address: Ipv4Addr) -> Option<&PodPolicy> {
        self.pods.get(self.addresses.get(&address)?).map(Arc::as_ref)
    }

    /// Whether the pod at an address has restricted ingress.
    pub(crate) fn is_isolated(&self, address: Ipv4Addr) -> bool {
        self.at(address).is_some_and(|policy| policy.ingress.is_some())
    }

    /// The pods with restricted ingress.
    pub(crate) fn isolated(&self) -> impl Iterator<Item = (Ipv4Addr, &ObjectKey)> {
        let all = self.addresses.iter().map(|(address, pod)| (*address, pod));
        all.filter(|(address, _)| self.is_isolated(*address))
    }

    /// Whether a pod is known to be on another machine than the one with these addresses.
    fn is_elsewhere(&self, machine: &BTreeSet<Ipv4Addr>, pod: Ipv4Addr) -> bool {
        self.nodes.of(pod).is_some_and(|node| !machine.contains(&gateway(node.subnet)))
    }

    /// A gateway among the addresses of a machine, if a pod is on another one.
    pub(crate) fn source(&self, machine: &BTreeSet<Ipv4Addr>, pod: Ipv4Addr) -> Option<Ipv4Addr> {
        let is_gateway =
            |it: &Ipv4Addr| self.nodes.of(*it).is_some_and(|node| gateway(node.subnet) == *it);
        machine.iter().copied().find(is_gateway).filter(|_| self.is_elsewhere(machine, pod))
    }

    /// Whether one address may connect to another one. A pod's own node is the one in whose subnet it is.
    #[must_use]
    pub fn allows(&self, from: IpAddr, to: SocketAddr, protocol: Protocol) -> bool {
        let own = |end: IpAddr| self.nodes.of(v4(end).filter(|it| self.at(*it).is_some())?);
        let machine = own(to.ip()).or_else(|| own(from)).map(|node| &node.addresses);
        self.allows_on(machine.unwrap_or(&BTreeSet::new()), from, to, protocol)
    }

    /// The same for a connection that the machine with these addresses forwards.
    pub(crate) fn allows_on(
        &self,
        machine: &BTreeSet<Ipv4Addr>,
        from: IpAddr,
        to: SocketAddr,
        protocol: Protocol,
    ) -> bool {
        let (client, host) = (v4(from), v4(to.ip()));
        // A pod can always connect to itself.
        if client == host {
            return true;
        }
        let is_local = |end: IpAddr| {
            end.to_canonical().is_loopback() || v4(end).is_some_and(|it| machine.contains(&it))
        };
        let suits = |direction: &Direction, peer: Option<Ipv4Addr>| {
            let suits = |allowed: &Allowed| allowed.suits(peer, to.port(), protocol);
            direction.as_ref().is_none_or(|all| all.iter().any(suits))
        };
        let may_leave = client.and_then(|client| self.at(client)).is_none_or(|policy| {
            is_local(to.ip()) || suits(&policy.egress, host.map(|it| self.nodes.behind(it)))
        });
        let Some((pod, policy)) = host.and_then(|it| Some((it, self.at(it)?))) else {
            return may_leave;
        };
        let may_enter = match is_local(from) {
            // For a pod elsewhere, a program of this machine is a client with any of its addresses.
            true => {
                let mut own = machine.iter().filter(|it| !it.is_loopback());
                !self.is_elsewhere(machine, pod)
                    || suits(&policy.ingress, None)
                    || own.any(|it| suits(&policy.ingress, Some(*it)))
            }
            false => suits(&policy.ingress, client),
        };
        may_leave && may_enter
    }
}

/// Whether a change may affect the addresses that policies stand for.
fn concerns_peers(change: &CacheChange) -> bool {
    let parts: &[&str] = match (change.kind.group.as_str(), change.kind.kind.as_str()) {
        ("", "Pod") => &[
            "/metadata/labels",
            "/status/podIP",
            "/status/phase",
            "/spec/hostNetwork",
            "/spec/nodeName",
        ],
        ("", "Namespace") => &["/metadata/labels"],
        _ => return concerns_nodes(change),
    };
    differs(change, parts) || concerns_nodes(change)
}

/// Whether a change may affect the result of [`Nodes::read`].
fn concerns_nodes(change: &CacheChange) -> bool {
    match (change.kind.group.as_str(), change.kind.kind.as_str()) {
        ("", "Service") => change.key == api(),
        ("", "Node") => differs(change, &["/status/addresses", "/spec/podCIDR", CHECK_ADDRESS]),
        _ => DeclaredCidrs::concerns(change),
    }
}

fn v4(address: IpAddr) -> Option<Ipv4Addr> {
    match address.to_canonical() {
        IpAddr::V4(address) => Some(address),
        IpAddr::V6(_) => None,
    }
}

impl Allowed {
    /// A peer without an IPv4 address suits only an entry for everybody.
    fn suits(&self, peer: Option<Ipv4Addr>, port: u16, protocol: Protocol) -> bool {
        let is_port = |(of, first, last): &(Protocol, u16, u16)| {
            *of == protocol && (*first..=*last).contains(&port)
        };
        self.peers.as_ref().is_none_or(|peers| peer.is_some_and(|peer| peers.contains(peer)))
            && self.ports.as_ref().is_none_or(|ports| ports.iter().any(is_port))
    }
}

/// Whether a change affects one of these parts of the object.
fn differs(change: &CacheChange, parts: &[&str]) -> bool {
    let (Some(old), Some(new)) = (&change.old, &change.new) else { return true };
    let labels = |object: &Object| object.metadata.labels.clone();
    parts.iter().any(|part| match *part {
        "/metadata/labels" => labels(old) != labels(new),
        CHECK_ADDRESS => old.metadata.annotations.get(*part) != new.metadata.annotations.get(*part),
        part => old.pointer(part) != new.pointer(part),
    })
}

#[cfg(test)]
mod team_tests;
#[cfg(test)]
mod tests;
