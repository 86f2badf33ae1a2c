//! Finds the pods and addresses that the selectors and blocks of policies stand for.

use super::Ranges;
use super::budget::Budget;
use super::nodes::Nodes;
use crate::frontend::Protocol;
use quorate_kinds::k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use quorate_kinds::{LabelSelector, Namespace, NetworkPolicy, Pod, label_selector};
use quorate_reconcile::Snapshot;
use quorate_resources::Typed;
use quorate_types::Selector;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

type Labels = BTreeMap<String, String>;
/// The numbers of a pod's named ports.
pub(super) type NamedPorts = BTreeMap<Protocol, BTreeMap<String, u16>>;

/// A pod that policies can refer to.
pub(super) struct Peer {
    pub(super) pod: Typed<Pod>,
    /// `None` until it has an address of its own.
    pub(super) address: Option<Ipv4Addr>,
    ports: OnceCell<NamedPorts>,
}

/// Labelled things, with an index so that a selector need not look at them all.
struct Labelled<T> {
    all: Vec<T>,
    labels: fn(&T) -> &Labels,
    /// The positions in `all`, by label and value.
    index: OnceCell<BTreeMap<String, BTreeMap<String, Vec<usize>>>>,
}

/// All pods and namespaces that policies can refer to.
pub(super) struct Peers {
    /// By namespace.
    pods: BTreeMap<String, Labelled<Peer>>,
    namespaces: Labelled<Typed<Namespace>>,
    /// How many there are of both.
    pub(super) count: usize,
}

/// The pods that a policy selects, except those in their node's network.
pub(super) fn selected(snapshot: &Snapshot, policy: &Typed<NetworkPolicy>) -> Vec<Typed<Pod>> {
    let selector = policy.spec.as_ref().and_then(|spec| spec.pod_selector.as_ref());
    let namespace = policy.metadata().namespace.as_deref().unwrap_or_default();
    let Some(selector) = parse(selector) else { return Vec::new() };
    snapshot.select::<Pod>(namespace, &selector).into_iter().filter(has_network).collect()
}

/// Parses a selector; a missing one selects everything, an invalid one nothing.
fn parse(selector: Option<&LabelSelector>) -> Option<Selector> {
    selector.map_or(Some(Selector::everything()), |selector| label_selector(selector).ok())
}

/// Whether a rule in a namespace would select the pods of `kube-dns` by this peer.
pub(super) fn selects_kube_dns(peer: &NetworkPolicyPeer, namespace: &str) -> bool {
    let matches = |selector, label: &str, value: &str| {
        parse(selector)
            .is_some_and(|it| it.matches_map(&Labels::from([(label.into(), value.into())])))
    };
    let is_there = match &peer.namespace_selector {
        Some(selector) => matches(Some(selector), "kubernetes.io/metadata.name", "kube-system"),
        None => namespace == "kube-system",
    };
    peer.ip_block.is_none()
        && is_there
        && matches(peer.pod_selector.as_ref(), "k8s-app", "kube-dns")
}

/// The steps that it takes to compare labels with a selector.
fn weight(selector: Option<&LabelSelector>) -> usize {
    let Some(selector) = selector else { return 1 };
    let expressions = selector.match_expressions.iter().flatten();
    let values: usize = expressions.map(|it| 1 + it.values.as_ref().map_or(0, Vec::len)).sum();
    1 + values + selector.match_labels.as_ref().map_or(0, BTreeMap::len)
}

/// Whether a pod has or will have a network of its own.
fn has_network(pod: &Typed<Pod>) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let on_host = pod.spec.as_ref().is_some_and(|spec| spec.host_network == Some(true));
    !on_host && !matches!(phase, Some("Succeeded" | "Failed"))
}

impl Peer {
    /// Of two ports with one name, the first counts.
    pub(super) fn ports(&self) -> &NamedPorts {
        self.ports.get_or_init(|| {
            let mut found = NamedPorts::new();
            let containers = self.pod.spec.iter().flat_map(|spec| &spec.containers);
            for port in containers.flat_map(|container| &container.ports).flatten() {
                if let Some(name) = &port.name
                    && let Some(protocol) = Protocol::of(port.protocol.as_deref())
                    && let Ok(number) = u16::try_from(port.container_port)
                {
                    found.entry(protocol).or_default().entry(name.clone()).or_insert(number);
                }
            }
            found
        })
    }

    /// The number of a named container port.
    pub(super) fn port(&self, name: &str, protocol: Protocol) -> Option<u16> {
        self.ports().get(&protocol)?.get(name).copied()
    }
}

impl<T> Labelled<T> {
    fn new(all: Vec<T>, labels: fn(&T) -> &Labels) -> Self {
        Self { all, labels, index: OnceCell::new() }
    }

    /// The positions of those that a selector matches.
    fn select(&self, selector: Option<&LabelSelector>, budget: &mut Budget) -> Option<Vec<usize>> {
        let weight = weight(selector);
        budget.charge(weight)?;
        let Some(parsed) = parse(selector) else { return Some(Vec::new()) };
        let exact = selector.iter().flat_map(|selector| &selector.match_labels).flatten();
        let fewest = exact.map(|(label, value)| self.with(label, value)).min_by_key(|it| it.len());
        budget.charge(weight.saturating_mul(fewest.map_or(self.all.len(), <[usize]>::len)))?;
        let mut found = fewest.map_or_else(|| (0..self.all.len()).collect(), <[usize]>::to_vec);
        found.retain(|at| parsed.matches_map((self.labels)(&self.all[*at])));
        Some(found)
    }

    fn with(&self, label: &str, value: &str) -> &[usize] {
        let index = self.index.get_or_init(|| {
            let mut index = BTreeMap::<String, BTreeMap<String, Vec<usize>>>::new();
            for (at, one) in self.all.iter().enumerate() {
                for (label, value) in (self.labels)(one) {
                    index
                        .entry(label.clone())
                        .or_default()
                        .entry(value.clone())
                        .or_default()
                        .push(at);
                }
            }
            index
        });
        index.get(label).and_then(|values| values.get(value)).map_or(&[][..], Vec::as_slice)
    }
}

impl Peers {
    pub(super) fn read(snapshot: &Snapshot, nodes: &Nodes) -> Self {
        let namespaces: Vec<Typed<Namespace>> = snapshot.list().collect();
        let (mut pods, mut count) = (BTreeMap::new(), namespaces.len());
        for pod in snapshot.list::<Pod>().filter(has_network) {
            let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
            let address = pod.status.as_ref().and_then(|it| it.pod_ip.as_deref()?.parse().ok());
            let address = address.filter(|address| nodes.may_have(node, *address));
            let empty = || Labelled::new(Vec::new(), |peer: &Peer| &peer.pod.metadata().labels);
            let namespace = pod.metadata().namespace.clone().unwrap_or_default();
            let peer = Peer { pod, address, ports: OnceCell::new() };
            pods.entry(namespace).or_insert_with(empty).all.push(peer);
            count += 1;
        }
        Self { pods, namespaces: Labelled::new(namespaces, |it| &it.metadata().labels), count }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Peer> {
        self.pods.values().flat_map(|pods| &pods.all)
    }

    /// The pods of a namespace.
    pub(super) fn of(&self, namespace: &str) -> &[Peer] {
        self.pods.get(namespace).map_or(&[][..], |pods| &pods.all)
    }

    /// The positions among [`Self::of`] of the pods that a selector matches.
    pub(super) fn select(
        &self,
        namespace: &str,
        selector: Option<&LabelSelector>,
        budget: &mut Budget,
    ) -> Option<Vec<usize>> {
        self.pods.get(namespace).map_or(Some(Vec::new()), |pods| pods.select(selector, budget))
    }

    /// The addresses that the peers of a rule in a namespace refer to, and the pods among them.
    pub(super) fn find(
        &self,
        peers: &[NetworkPolicyPeer],
        namespace: &str,
        budget: &mut Budget,
    ) -> Option<(Arc<Ranges>, Vec<&Peer>)> {
        let (mut ranges, mut pods) = (Vec::new(), Vec::<&Peer>::new());
        for peer in peers {
            budget.charge(1)?;
            if let Some(block) = &peer.ip_block {
                budget.charge(block.except.as_ref().map_or(0, Vec::len))?;
                let except = block.except.iter().flatten().filter_map(|it| Ranges::parse(it));
                let whole = Ranges::of(Ranges::parse(&block.cidr));
                ranges.extend(whole.without(&Ranges::of(except)).bits());
                continue;
            }
            // Without a namespace selector, the peers are pods in the policy's namespace.
            let names = match &peer.namespace_selector {
                None => vec![namespace],
                Some(selector) => {
                    let found = self.namespaces.select(Some(selector), budget)?.into_iter();
                    found.map(|at| self.namespaces.all[at].metadata().name.as_str()).collect()
                }
            };
            for name in names {
                let found = self.select(name, peer.pod_selector.as_ref(), budget)?;
                let all = self.of(name);
                pods.extend(found.into_iter().map(|at| &all[at]));
            }
        }
        let addresses = pods.iter().filter_map(|pod| pod.address);
        ranges.extend(addresses.map(|ip| (ip.to_bits(), ip.to_bits())));
        Some((Arc::new(Ranges::of(ranges)), pods))
    }
}
