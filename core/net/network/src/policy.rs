//! Which connections NetworkPolicies allow. Pure.
//!
//! ```text
//! policies, pods, namespaces ── PodPolicy of each selected pod ── rules of the kernel, in the pod's network
//!                                                              └─ the service proxy, which asks `allows`
//! ```
//!
//! The semantics are those of Kubernetes: a pod that no policy selects for a direction is
//! unrestricted in that direction; a selected pod may do whatever any of these policies allows.
//! Both ends have to allow a connection. Connections from and to nodes are always allowed, because
//! probes, DNS and the service proxy depend on them. The proxy checks the policies for the client
//! on whose behalf it connects.
//!
//! A pod starts before its address is published in its status. Until then, the proxy cannot tell
//! which policies select a client, and makes it wait.

mod ranges;
mod read;
mod report;
mod view;
mod watch;

pub use ranges::Ranges;
pub use report::{CONDITION, PolicyReporter};
#[expect(deprecated, reason = "the former name stays")]
pub use view::{is_complete, is_told, view};
pub use watch::PolicyWatch;

use crate::table::Protocol;
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::Object;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// The most unknown addresses that the kernel is told of: as many as a node can have.
const MAX_UNKNOWN: usize = 1 << 16;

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
}

/// The combined policies of all pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyTable {
    /// The pods that any policy selects.
    pods: BTreeMap<ObjectKey, Arc<PodPolicy>>,
    addresses: BTreeMap<Ipv4Addr, ObjectKey>,
    nodes: BTreeSet<Ipv4Addr>,
    /// Addresses for pods that no known pod has. Empty if no policy restricts egress.
    unknown: Ranges,
    /// Whether there are policies, even if they select no pods.
    any: bool,
    /// Whether the table is complete: a cache may still be waiting for its first data.
    whole: bool,
}

impl PolicyTable {
    /// Reads the policies from a snapshot. If there are none, no other objects are read.
    #[must_use]
    pub fn read(snapshot: &Snapshot) -> Self {
        read::read(snapshot)
    }

    /// Whether a change may affect the table.
    #[must_use]
    pub fn concerns(&self, change: &CacheChange) -> bool {
        match (change.kind.group.as_str(), change.kind.kind.as_str()) {
            ("networking.k8s.io", "NetworkPolicy") => true,
            ("", "Namespace") if !self.whole => true,
            // Without policies, other objects do not matter.
            _ if !self.any => false,
            ("", "Pod") => {
                let seen =
                    ["/metadata/labels", "/status/podIP", "/status/phase", "/spec/hostNetwork"];
                differs(change, &seen)
            }
            ("", "Namespace") => differs(change, &["/metadata/labels"]),
            ("", "Node") => differs(change, &["/status/addresses", "/spec/podCIDR", CHECK_ADDRESS]),
            _ => false,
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

    /// The addresses of pods with restricted ingress, and of those whose egress is restricted or
    /// may be. `here` has the addresses of this machine: in a large cluster, unknown addresses of
    /// other machines are left out, whose own rules see their connections first.
    pub(crate) fn restricted(&self, here: &BTreeSet<Ipv4Addr>) -> [BTreeSet<Ipv4Addr>; 2] {
        let among = |direction: fn(&PodPolicy) -> &Direction| {
            let is_among =
                |pod: &ObjectKey| self.pods.get(pod).is_some_and(|it| direction(it).is_some());
            self.addresses.iter().filter(|(_, pod)| is_among(pod)).map(|(ip, _)| *ip).collect()
        };
        let mut egress: BTreeSet<Ipv4Addr> = among(|policy| &policy.egress);
        // A node's own address comes before those of its pods.
        let is_here = |(first, _): &(Ipv4Addr, Ipv4Addr)| {
            self.nodes.range(..*first).next_back().is_some_and(|node| here.contains(node))
        };
        let (near, far): (Vec<_>, Vec<_>) = self.unknown.iter().partition(is_here);
        let unknown = near.into_iter().chain(far);
        let unknown = unknown.flat_map(|(first, last)| first.to_bits()..=last.to_bits());
        egress.extend(unknown.take(MAX_UNKNOWN).map(Ipv4Addr::from_bits));
        [among(|policy| &policy.ingress), egress]
    }

    /// The addresses of nodes.
    #[must_use]
    pub fn nodes(&self) -> &BTreeSet<Ipv4Addr> {
        &self.nodes
    }

    /// Whether one address may connect to another one.
    #[must_use]
    pub fn allows(&self, from: IpAddr, to: SocketAddr, protocol: Protocol) -> bool {
        let (IpAddr::V4(from), IpAddr::V4(host)) = (from, to.ip()) else { return true };
        let is_node = |ip: Ipv4Addr| ip.is_loopback() || self.nodes.contains(&ip);
        // A pod can always connect to itself.
        if self.is_empty() || from == host || is_node(from) || is_node(host) {
            return true;
        }
        let pod = |ip: Ipv4Addr| self.addresses.get(&ip).and_then(|key| self.pods.get(key));
        let suits = |direction: &Direction, peer: Ipv4Addr| {
            let suits = |allowed: &Allowed| allowed.suits(peer, to.port(), protocol);
            direction.as_ref().is_none_or(|all| all.iter().any(suits))
        };
        pod(from).is_none_or(|policy| suits(&policy.egress, host))
            && pod(host).is_none_or(|policy| suits(&policy.ingress, from))
    }
}

impl Allowed {
    fn suits(&self, peer: Ipv4Addr, port: u16, protocol: Protocol) -> bool {
        let is_port = |(of, first, last): &(Protocol, u16, u16)| {
            *of == protocol && (*first..=*last).contains(&port)
        };
        self.peers.as_ref().is_none_or(|peers| peers.contains(peer))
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
mod tests;
