//! Evaluates which addresses and ports the policies of a cluster refer to.

use super::{Allowed, CHECK_ADDRESS, PodPolicy, PolicyTable, Ranges, is_complete};
use crate::table::Protocol;
use quorate_kinds::k8s_openapi::api::networking::v1::{
    NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
};
use quorate_kinds::{
    IntOrString, LabelSelector, Namespace, NetworkPolicy, Node, Pod, label_selector,
};
use quorate_reconcile::Snapshot;
use quorate_resources::Typed;
use quorate_types::{ObjectKey, Selector};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

type Labels = BTreeMap<String, String>;

/// A pod that policies can refer to.
struct Peer {
    pod: Typed<Pod>,
    /// `None` until it has an address of its own.
    address: Option<Ipv4Addr>,
}

/// All pods and namespaces that policies can refer to.
struct Peers {
    pods: Vec<Peer>,
    namespaces: BTreeMap<String, Labels>,
}

pub(super) fn read(snapshot: &Snapshot) -> PolicyTable {
    let policies: Vec<Typed<NetworkPolicy>> = snapshot.list().collect();
    let whole = is_complete(snapshot);
    if policies.is_empty() {
        return PolicyTable { whole, ..PolicyTable::default() };
    }
    let peers = Peers::read(snapshot);
    let mut selected = BTreeMap::<ObjectKey, PodPolicy>::new();
    for policy in &policies {
        peers.add(policy, &mut selected);
    }
    let addresses = peers.pods.iter().filter_map(|peer| Some((peer.address?, peer.key())));
    let addresses = addresses.filter(|(_, key)| selected.contains_key(key)).collect();
    let pods = selected.into_iter().map(|(key, policy)| (key, Arc::new(policy))).collect();
    let unknown = match policies.iter().any(|policy| concerns(policy, "Egress")) {
        true => peers.unknown(snapshot),
        false => Ranges::default(),
    };
    PolicyTable { pods, addresses, nodes: nodes(snapshot), unknown, any: true, whole }
}

/// Whether a policy restricts a direction.
fn concerns(policy: &NetworkPolicy, direction: &str) -> bool {
    let types = policy.spec.iter().flat_map(|spec| &spec.policy_types);
    types.flatten().any(|concerned| concerned == direction)
}

/// The pods that a policy selects, except those in their node's network.
pub(super) fn selected(snapshot: &Snapshot, policy: &Typed<NetworkPolicy>) -> Vec<Typed<Pod>> {
    let selector = policy.spec.as_ref().and_then(|spec| spec.pod_selector.as_ref());
    let namespace = policy.metadata().namespace.as_deref().unwrap_or_default();
    let Some(selector) = selects(selector) else { return Vec::new() };
    snapshot.select::<Pod>(namespace, &selector).into_iter().filter(has_network).collect()
}

/// Parses a selector; a missing one selects everything, an invalid one nothing.
fn selects(selector: Option<&LabelSelector>) -> Option<Selector> {
    selector.map_or(Some(Selector::everything()), |selector| label_selector(selector).ok())
}

/// Whether a pod has or will have a network of its own.
fn has_network(pod: &Typed<Pod>) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let on_host = pod.spec.as_ref().is_some_and(|spec| spec.host_network == Some(true));
    !on_host && !matches!(phase, Some("Succeeded" | "Failed"))
}

/// The addresses of nodes: those of the machines, and those from which they connect to pods.
fn nodes(snapshot: &Snapshot) -> BTreeSet<Ipv4Addr> {
    let of = |node: Typed<Node>| {
        let addresses = node.status.iter().flat_map(|status| &status.addresses).flatten();
        let mut found: Vec<Ipv4Addr> =
            addresses.filter_map(|address| address.address.parse().ok()).collect();
        let range = node.spec.as_ref().and_then(|spec| Ranges::parse(spec.pod_cidr.as_deref()?));
        found.extend(range.map(|(first, _)| Ipv4Addr::from_bits(first.saturating_add(1))));
        found
    };
    snapshot.list::<Node>().flat_map(of).collect()
}

impl Peer {
    fn key(&self) -> ObjectKey {
        self.pod.object.key()
    }

    fn labels(&self) -> &Labels {
        &self.pod.metadata().labels
    }

    fn namespace(&self) -> &str {
        self.pod.metadata().namespace.as_deref().unwrap_or_default()
    }

    /// The number of a named container port.
    fn port(&self, name: &str, protocol: Protocol) -> Option<u16> {
        let containers = self.pod.spec.iter().flat_map(|spec| &spec.containers);
        let mut ports = containers.flat_map(|container| &container.ports).flatten();
        let port = ports.find(|port| {
            port.name.as_deref() == Some(name)
                && Protocol::of(port.protocol.as_deref()) == Some(protocol)
        });
        u16::try_from(port?.container_port).ok()
    }
}

impl Peers {
    fn read(snapshot: &Snapshot) -> Self {
        let peer = |pod: Typed<Pod>| {
            let address = pod.status.as_ref().and_then(|status| status.pod_ip.as_deref());
            let address =
                address.and_then(|ip| ip.parse().ok()).filter(|ip: &Ipv4Addr| !ip.is_loopback());
            Peer { pod, address }
        };
        let pods = snapshot.list::<Pod>().filter(has_network).map(peer).collect();
        let namespaces = snapshot.list::<Namespace>();
        let labels =
            |it: Typed<Namespace>| (it.metadata().name.clone(), it.metadata().labels.clone());
        Self { pods, namespaces: namespaces.map(labels).collect() }
    }

    /// The addresses that nodes have for pods, except those of these pods and of the nodes' checks.
    fn unknown(&self, snapshot: &Snapshot) -> Ranges {
        let of = |node: Typed<Node>| {
            let (first, last) = Ranges::parse(node.spec.as_ref()?.pod_cidr.as_deref()?)?;
            // The first two addresses are those of the network and of the node itself.
            let first = first.saturating_add(2);
            (first <= last && !Ipv4Addr::from_bits(first).is_loopback()).then_some((first, last))
        };
        let check = |node: Typed<Node>| -> Option<Ipv4Addr> {
            let address: Ipv4Addr = node.metadata().annotations.get(CHECK_ADDRESS)?.parse().ok()?;
            // A node cannot exempt the addresses of another one.
            let (first, last) = of(node)?;
            (first..=last).contains(&address.to_bits()).then_some(address)
        };
        let checks = snapshot.list::<Node>().filter_map(check);
        let known: Ranges =
            self.pods.iter().filter_map(|peer| peer.address).chain(checks).collect();
        Ranges::of(snapshot.list::<Node>().filter_map(of)).without(&known)
    }

    /// Adds what a policy allows to the pods that it selects.
    fn add(&self, policy: &Typed<NetworkPolicy>, all: &mut BTreeMap<ObjectKey, PodPolicy>) {
        let Some(spec) = &policy.spec else { return };
        let Some(selector) = selects(spec.pod_selector.as_ref()) else { return };
        let namespace = policy.metadata().namespace.as_deref().unwrap_or_default();
        let ingress = concerns(policy, "Ingress").then(|| {
            let rules = spec.ingress.iter().flatten();
            rules.map(|rule| (self.find(rule.from.as_ref(), namespace).0, rule)).collect::<Vec<_>>()
        });
        let egress = concerns(policy, "Egress").then(|| {
            let rules = spec.egress.iter().flatten();
            rules.flat_map(|rule| self.egress(rule, namespace)).collect::<Vec<_>>()
        });
        let is_selected =
            |peer: &&Peer| peer.namespace() == namespace && selector.matches_map(peer.labels());
        for peer in self.pods.iter().filter(is_selected) {
            let known = all.entry(peer.key()).or_default();
            if let Some(rules) = &ingress {
                let rules = rules.iter().filter_map(|(from, rule)| ingress_of(peer, from, rule));
                merge(&mut known.ingress, rules);
            }
            if let Some(rules) = &egress {
                merge(&mut known.egress, rules.iter().cloned());
            }
        }
    }

    /// The addresses that a rule refers to, and the pods among them.
    fn find(
        &self,
        peers: Option<&Vec<NetworkPolicyPeer>>,
        namespace: &str,
    ) -> (Option<Arc<Ranges>>, Vec<&Peer>) {
        let Some(peers) = peers.filter(|peers| !peers.is_empty()) else {
            return (None, self.pods.iter().collect());
        };
        let (mut ranges, mut pods) = (Vec::new(), Vec::new());
        for peer in peers {
            if let Some(block) = &peer.ip_block {
                let except = block.except.iter().flatten().filter_map(|it| Ranges::parse(it));
                let whole = Ranges::of(Ranges::parse(&block.cidr));
                let left = whole.without(&Ranges::of(except));
                ranges.extend(left.iter().map(|(first, last)| (first.to_bits(), last.to_bits())));
            } else {
                pods.extend(self.select(peer, namespace));
            }
        }
        let addresses = pods.iter().filter_map(|pod: &&Peer| pod.address);
        ranges.extend(addresses.map(|ip| (ip.to_bits(), ip.to_bits())));
        (Some(Arc::new(Ranges::of(ranges))), pods)
    }

    fn select<'p>(&'p self, peer: &NetworkPolicyPeer, namespace: &str) -> Vec<&'p Peer> {
        let Some(pods) = selects(peer.pod_selector.as_ref()) else { return Vec::new() };
        // Without a namespace selector, the peers are pods in the policy's namespace.
        let near = match &peer.namespace_selector {
            None => BTreeSet::from([namespace]),
            Some(selector) => {
                let Some(selector) = selects(Some(selector)) else { return Vec::new() };
                let named = self.namespaces.iter();
                named
                    .filter(|(_, labels)| selector.matches_map(labels))
                    .map(|(name, _)| name.as_str())
                    .collect()
            }
        };
        let all = self.pods.iter();
        all.filter(|it| near.contains(it.namespace()) && pods.matches_map(it.labels())).collect()
    }

    /// The allowed connections of an egress rule. A named port may have a different number in each
    /// destination pod.
    fn egress(&self, rule: &NetworkPolicyEgressRule, namespace: &str) -> Vec<Allowed> {
        let (peers, pods) = self.find(rule.to.as_ref(), namespace);
        let ports = ports(rule.ports.as_ref(), &|_, _| None);
        let mut allowed = Vec::from_iter(allow(peers, ports));
        for (name, protocol) in rule.ports.iter().flatten().filter_map(named) {
            let mut by_number = BTreeMap::<u16, Vec<(u32, u32)>>::new();
            for pod in &pods {
                if let (Some(number), Some(ip)) = (pod.port(name, protocol), pod.address) {
                    by_number.entry(number).or_default().push((ip.to_bits(), ip.to_bits()));
                }
            }
            let groups = by_number.into_iter();
            allowed.extend(groups.map(|(number, addresses)| Allowed {
                peers: Some(Arc::new(Ranges::of(addresses))),
                ports: Some(vec![(protocol, number, number)]),
            }));
        }
        allowed
    }
}

fn ingress_of(
    pod: &Peer,
    from: &Option<Arc<Ranges>>,
    rule: &NetworkPolicyIngressRule,
) -> Option<Allowed> {
    let ports = ports(rule.ports.as_ref(), &|name, protocol| pod.port(name, protocol));
    allow(from.clone(), ports)
}

/// `None` if no port is left, because such an entry would allow nothing.
fn allow(peers: Option<Arc<Ranges>>, ports: Option<Vec<(Protocol, u16, u16)>>) -> Option<Allowed> {
    let any = ports.as_ref().is_none_or(|ports| !ports.is_empty());
    any.then_some(Allowed { peers, ports })
}

fn merge(known: &mut Option<Vec<Allowed>>, more: impl Iterator<Item = Allowed>) {
    let known = known.get_or_insert_with(Vec::new);
    known.extend(more);
    known.sort_unstable();
    known.dedup();
}

/// The ports of a rule as numbers; `None` for all.
fn ports(
    ports: Option<&Vec<NetworkPolicyPort>>,
    number: &dyn Fn(&str, Protocol) -> Option<u16>,
) -> Option<Vec<(Protocol, u16, u16)>> {
    let ports = ports.filter(|ports| !ports.is_empty())?;
    let read = |port: &NetworkPolicyPort| {
        let protocol = Protocol::of(port.protocol.as_deref())?;
        let first = match &port.port {
            None => return Some((protocol, 0, u16::MAX)),
            Some(IntOrString::Int(number)) => u16::try_from(*number).ok()?,
            Some(IntOrString::String(name)) => number(name, protocol)?,
        };
        let last = port.end_port.and_then(|last| u16::try_from(last).ok());
        Some((protocol, first, last.unwrap_or(first)))
    };
    Some(ports.iter().filter_map(read).collect())
}

fn named(port: &NetworkPolicyPort) -> Option<(&str, Protocol)> {
    match &port.port {
        Some(IntOrString::String(name)) => Some((name, Protocol::of(port.protocol.as_deref())?)),
        _ => None,
    }
}
