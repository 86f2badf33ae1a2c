//! Finds the pods and addresses that the selectors and blocks of policies stand for.

use super::Ranges;
use super::budget::Budget;
use super::nodes::Nodes;
use super::policies::{PodSelector, Policy};
use crate::frontend::Protocol;
use quorate_kinds::k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use quorate_kinds::{LabelSelector, NetworkPolicy, Pod, label_selector};
use quorate_reconcile::Snapshot;
use quorate_resources::derived::{Aggregate, LabelIndex, Multimap};
use quorate_resources::pod::view;
use quorate_resources::{Object, Typed};
use quorate_types::{ObjectKey, Requirement, Selector};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

pub(super) type Key = Arc<ObjectKey>;
pub(super) type Labels = BTreeMap<String, String>;
/// The numbers of a pod's named ports.
pub(super) type NamedPorts = BTreeMap<Protocol, BTreeMap<String, u16>>;

/// A pod that policies can refer to.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Peer {
    pub(super) key: Key,
    pub(super) labels: Labels,
    pub(super) node: Option<String>,
    /// The address in its status, which [`Peers::address`] judges.
    pub(super) ip: Option<Ipv4Addr>,
    pub(super) ports: NamedPorts,
}

/// All pods and namespaces that policies can refer to.
#[derive(Debug, Default)]
pub(super) struct Peers {
    pub(super) nodes: Arc<Nodes>,
    pods: LabelIndex<Arc<Peer>>,
    pod_count: usize,
    by_ip: Multimap<Ipv4Addr, Arc<Peer>>,
    namespaces: BTreeMap<String, Labels>,
    namespace_index: LabelIndex<String>,
}

/// The pods that a policy selects, except those in their node's network.
pub(super) fn selected(snapshot: &Snapshot, policy: &Typed<NetworkPolicy>) -> Vec<Typed<Pod>> {
    let selector = policy.spec.as_ref().and_then(|spec| spec.pod_selector.as_ref());
    let namespace = policy.metadata().namespace.as_deref().unwrap_or_default();
    let Some(selector) = parse(selector) else { return Vec::new() };
    snapshot
        .select::<Pod>(namespace, &selector)
        .into_iter()
        .filter(|pod| has_network(&pod.object))
        .collect()
}

/// Parses a selector; a missing one selects everything, an invalid one nothing.
pub(super) fn parse(selector: Option<&LabelSelector>) -> Option<Selector> {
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
pub(super) fn weight(selector: &Selector) -> usize {
    let steps = selector.requirements().iter().map(|requirement| match requirement {
        Requirement::In(_, values) | Requirement::NotIn(_, values) => values.len(),
        _ => 1,
    });
    1 + steps.sum::<usize>()
}

fn text<'o>(pod: &'o Object, pointer: &str) -> Option<&'o str> {
    pod.pointer(pointer)?.as_str()
}

/// Whether a pod has or will have a network of its own.
fn has_network(pod: &Object) -> bool {
    let on_host = pod.pointer("/spec/hostNetwork").and_then(Value::as_bool) == Some(true);
    !on_host && !view::status(pod).has_ended()
}

/// Of two ports with one name, the first counts.
fn named_ports(pod: &Object) -> NamedPorts {
    let mut found = NamedPorts::new();
    let containers =
        pod.pointer("/spec/containers").and_then(Value::as_array).into_iter().flatten();
    for port in containers.filter_map(|container| container["ports"].as_array()).flatten() {
        if let Some(name) = port["name"].as_str()
            && let Some(protocol) = Protocol::of(port["protocol"].as_str())
            && let Some(Ok(number)) = port["containerPort"].as_u64().map(u16::try_from)
        {
            found.entry(protocol).or_default().entry(name.to_owned()).or_insert(number);
        }
    }
    found
}

impl Peer {
    pub(super) fn namespace(&self) -> &str {
        self.key.namespace.as_deref().unwrap_or_default()
    }

    /// The number of a named container port.
    pub(super) fn port(&self, name: &str, protocol: Protocol) -> Option<u16> {
        self.ports.get(&protocol)?.get(name).copied()
    }
}

impl Peers {
    /// The number of pods and namespaces.
    pub(super) fn count(&self) -> usize {
        self.pod_count + self.namespaces.len()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Peer>> {
        self.pods.scopes().flat_map(|namespace| self.pods.all(namespace))
    }

    /// The pods of a namespace.
    pub(super) fn of(
        &self,
        namespace: &str,
    ) -> impl ExactSizeIterator<Item = &Arc<Peer>> + use<'_> {
        self.pods.all(namespace)
    }

    /// The address of a pod; `None` until it has one of its own.
    pub(super) fn address(&self, pod: &Peer) -> Option<Ipv4Addr> {
        pod.ip.filter(|ip| self.nodes.may_have(pod.node.as_deref(), *ip))
    }

    /// The pods that have an address.
    pub(super) fn at(&self, address: Ipv4Addr) -> impl DoubleEndedIterator<Item = &Arc<Peer>> {
        self.by_ip.get(&address).filter(|pod| self.address(pod).is_some())
    }

    pub(super) fn namespace_labels(&self, name: &str) -> &Labels {
        static NONE: Labels = Labels::new();
        self.namespaces.get(name).unwrap_or(&NONE)
    }

    /// Replaces the labels of a namespace, or removes it. Returns the former ones.
    pub(super) fn set_namespace(&mut self, name: &str, labels: Option<&Labels>) -> Option<Labels> {
        let name = name.to_owned();
        let former = self.namespaces.remove(&name);
        if let Some(former) = &former {
            self.namespace_index.remove("", former, &name);
        }
        if let Some(labels) = labels {
            self.namespace_index.insert("", labels, &name);
            self.namespaces.insert(name, labels.clone());
        }
        former
    }

    /// The pods to which a policy applies.
    pub(super) fn subjects(&self, policy: &Policy, budget: &mut Budget) -> Option<Vec<&Arc<Peer>>> {
        match &policy.subjects {
            Some(subjects) => self.select(policy.namespace(), subjects, budget),
            None => Some(Vec::new()),
        }
    }

    /// The pods that a policy in a namespace means by a selector.
    pub(super) fn select(
        &self,
        namespace: &str,
        selector: &PodSelector,
        budget: &mut Budget,
    ) -> Option<Vec<&Arc<Peer>>> {
        let names = match &selector.namespaces {
            None => vec![namespace],
            // Also those whose objects have not arrived yet.
            Some(namespaces) if namespaces.is_empty() => {
                self.pods.scopes().map(String::as_str).collect()
            }
            Some(namespaces) => {
                let (count, names) = self.namespace_index.candidates("", namespaces);
                budget.charge(weight(namespaces).saturating_mul(1 + count))?;
                let names = names.map(String::as_str);
                names.filter(|name| namespaces.matches_map(self.namespace_labels(name))).collect()
            }
        };
        let steps = weight(&selector.pods);
        let mut found = Vec::new();
        for name in names {
            let (count, pods) = self.pods.candidates(name, &selector.pods);
            budget.charge(steps.saturating_mul(1 + count))?;
            found.extend(pods.filter(|pod| selector.matches(pod)));
        }
        Some(found)
    }

    /// The addresses that the peers of a rule in a namespace refer to, and the pods among them.
    pub(super) fn find(
        &self,
        peers: &[NetworkPolicyPeer],
        namespace: &str,
        budget: &mut Budget,
    ) -> Option<(Arc<Ranges>, Vec<&Arc<Peer>>)> {
        let mut ranges = Vec::new();
        let mut pods = Vec::<&Arc<Peer>>::new();
        for peer in peers {
            budget.charge(1)?;
            if let Some(block) = &peer.ip_block {
                budget.charge(block.except.as_ref().map_or(0, Vec::len))?;
                let except = block.except.iter().flatten().filter_map(|it| Ranges::parse(it));
                let whole = Ranges::of(Ranges::parse(&block.cidr));
                ranges.extend(whole.without(&Ranges::of(except)).bits());
            } else if let Some(selector) = PodSelector::of(peer) {
                pods.extend(self.select(namespace, &selector, budget)?);
            }
        }
        let addresses = pods.iter().filter_map(|pod| self.address(pod));
        ranges.extend(addresses.map(|ip| (ip.to_bits(), ip.to_bits())));
        Some((Arc::new(Ranges::of(ranges)), pods))
    }
}

impl Aggregate for Peers {
    type Part = Arc<Peer>;

    fn derive(&self, pod: &Object, _: Option<&Arc<Peer>>) -> Option<Arc<Peer>> {
        if !has_network(pod) {
            return None;
        }
        Some(Arc::new(Peer {
            key: Arc::new(pod.key()),
            labels: pod.metadata.labels.clone(),
            node: text(pod, "/spec/nodeName").map(str::to_owned),
            ip: text(pod, "/status/podIP").and_then(|ip| ip.parse().ok()),
            ports: named_ports(pod),
        }))
    }

    fn replace(&mut self, old: Option<&Arc<Peer>>, new: Option<&Arc<Peer>>) {
        if let Some(pod) = old {
            self.pod_count -= 1;
            self.pods.remove(pod.namespace(), &pod.labels, pod);
            if let Some(ip) = pod.ip {
                self.by_ip.remove(&ip, pod);
            }
        }
        if let Some(pod) = new {
            self.pod_count += 1;
            self.pods.insert(pod.namespace(), &pod.labels, pod);
            if let Some(ip) = pod.ip {
                self.by_ip.insert(ip, Arc::clone(pod));
            }
        }
    }

    fn is_same(old: &Arc<Peer>, new: &Arc<Peer>) -> bool {
        old == new
    }
}
