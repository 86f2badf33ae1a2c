//! Expands the rules of a policy to addresses and ports, and combines the policies of a pod.

use super::budget::Budget;
use super::peers::{Peer, Peers, selects_kube_dns};
use super::policies::Policy;
use super::{Allowed, PodPolicy, Ranges};
use crate::frontend::Protocol;
use quorate_kinds::k8s_openapi::api::networking::v1::{
    NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPort,
};
use quorate_kinds::{IntOrString, NetworkPolicy};
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

pub(super) const INGRESS: &str = "Ingress";
pub(super) const EGRESS: &str = "Egress";
const DNS_PORT: u16 = 53;

/// The peers and ports of an ingress rule. Its named ports may have another number in each pod.
type Inbound = (Option<Arc<Ranges>>, Vec<NetworkPolicyPort>);

/// A policy with the addresses of its peers. A direction that it does not restrict is `None`.
#[derive(Debug)]
pub(super) struct Expanded {
    key: ObjectKey,
    ingress: Option<Vec<Inbound>>,
    egress: Option<Vec<Allowed>>,
    /// Whether an ingress rule names a port.
    pub(super) names_ports: bool,
    allows_dns: bool,
    /// Whether it allows nothing for lack of budget.
    is_cut: bool,
}

/// Whether a policy restricts a direction.
pub(super) fn concerns(policy: &NetworkPolicy, direction: &str) -> bool {
    let types = policy.spec.iter().flat_map(|spec| &spec.policy_types);
    types.flatten().any(|concerned| concerned == direction)
}

impl Expanded {
    /// A policy that only isolates.
    pub(super) fn cut(policy: &Policy) -> Self {
        Self {
            key: ObjectKey::clone(&policy.key),
            ingress: concerns(&policy.value, INGRESS).then(Vec::new),
            egress: concerns(&policy.value, EGRESS).then(Vec::new),
            names_ports: false,
            allows_dns: false,
            is_cut: true,
        }
    }

    pub(super) fn new(policy: &Policy, peers: &Peers, budget: &mut Budget) -> Option<Self> {
        let mut expanded = Self { is_cut: false, ..Self::cut(policy) };
        let namespace = policy.namespace();
        if let Some(all) = &mut expanded.ingress {
            for rule in policy.value.spec.iter().flat_map(|spec| &spec.ingress).flatten() {
                let (from, ports) = inbound(rule, namespace, peers, budget)?;
                expanded.names_ports |= ports.iter().any(|port| named(port).is_some());
                all.push((from, ports));
            }
        }
        if let Some(all) = &mut expanded.egress {
            for rule in policy.value.spec.iter().flat_map(|spec| &spec.egress).flatten() {
                all.extend(outbound(rule, namespace, peers, budget)?);
                expanded.allows_dns |= allows_dns(rule, namespace);
            }
        }
        Some(expanded)
    }

    fn entries(&self) -> usize {
        self.ingress.as_ref().map_or(0, Vec::len) + self.egress.as_ref().map_or(0, Vec::len)
    }
}

fn inbound(
    rule: &NetworkPolicyIngressRule,
    namespace: &str,
    peers: &Peers,
    budget: &mut Budget,
) -> Option<Inbound> {
    let ports = rule.ports.as_deref().unwrap_or_default();
    budget.charge(1 + ports.len())?;
    Some(match rule.from.as_deref().unwrap_or_default() {
        [] => (None, ports.to_vec()),
        from => (Some(peers.find(from, namespace, budget)?.0), ports.to_vec()),
    })
}

/// The allowed connections of an egress rule. A named port may have a different number in each
/// destination pod.
fn outbound(
    rule: &NetworkPolicyEgressRule,
    namespace: &str,
    peers: &Peers,
    budget: &mut Budget,
) -> Option<Vec<Allowed>> {
    let ports = rule.ports.as_deref().unwrap_or_default();
    budget.charge(1 + ports.len())?;
    let (to, pods) = match rule.to.as_deref().unwrap_or_default() {
        [] if ports.iter().any(|port| named(port).is_some()) => {
            budget.charge(peers.count())?;
            (None, peers.all().collect())
        }
        [] => (None, Vec::new()),
        to => peers.find(to, namespace, budget).map(|(to, pods)| (Some(to), pods))?,
    };
    let mut allowed = Vec::from_iter(allow(to, ports, &|_, _| None));
    for (name, protocol) in ports.iter().filter_map(named) {
        budget.charge(pods.len())?;
        let mut by_number = BTreeMap::<u16, Vec<Ipv4Addr>>::new();
        for (number, ip) in
            pods.iter().filter_map(|it| it.port(name, protocol).zip(peers.address(it)))
        {
            by_number.entry(number).or_default().push(ip);
        }
        allowed.extend(by_number.into_iter().map(|(number, addresses)| Allowed {
            peers: Some(Arc::new(addresses.into_iter().collect())),
            ports: Some(vec![(protocol, number, number)]),
        }));
    }
    Some(allowed)
}

/// Whether a rule is meant to allow DNS. The nodes answer in place of `kube-dns`, whose labels and address differ among
/// distributions, so a rule that names the port counts whatever its peers are.
fn allows_dns(rule: &NetworkPolicyEgressRule, namespace: &str) -> bool {
    let ports = rule.ports.as_deref().unwrap_or_default();
    let number = |name: &str, _| matches!(name, "dns" | "dns-tcp").then_some(DNS_PORT);
    let Some(Allowed { ports, .. }) = allow(None, ports, &number) else { return false };
    let ports = ports.unwrap_or_else(|| vec![(Protocol::Udp, 0, u16::MAX)]);
    let to = rule.to.as_deref().unwrap_or_default();
    let is_peer = to.is_empty() || to.iter().any(|peer| selects_kube_dns(peer, namespace));
    ports
        .into_iter()
        .any(|(_, first, last)| (first..=last).contains(&DNS_PORT) && (is_peer || first == last))
}

/// What the policies that select a pod allow together. A direction that exceeds the budget allows nothing.
pub(super) fn combine(pod: &Peer, policies: &[&Expanded], budget: &mut Budget) -> PodPolicy {
    let ingress = policies.iter().any(|it| it.ingress.is_some()).then(|| {
        let mut all = Vec::new();
        for (from, ports) in policies.iter().flat_map(|it| &it.ingress).flatten() {
            budget.charge(1 + ports.len())?;
            all.extend(allow(from.clone(), ports, &|name, protocol| pod.port(name, protocol)));
        }
        budget.merge(all)
    });
    let egress = policies.iter().any(|it| it.egress.is_some()).then(|| {
        let mut all = Vec::new();
        for allowed in policies.iter().flat_map(|it| &it.egress).flatten() {
            budget.charge(allowed.rules())?;
            all.push(allowed.clone());
        }
        budget.merge(all)
    });
    let overflows = ingress == Some(None) || egress == Some(None);
    let largest = || policies.iter().max_by_key(|it| it.entries()).filter(|_| overflows);
    PodPolicy {
        ingress: ingress.map(Option::unwrap_or_default),
        egress: egress.map(Option::unwrap_or_default),
        allows_dns: policies.iter().any(|it| it.allows_dns),
        too_large: policies.iter().find(|it| it.is_cut).or_else(largest).map(|it| it.key.clone()),
    }
}

/// An entry for the ports of a rule, of which `number` resolves the named ones. `None` if no port is left, because such
/// an entry would allow nothing.
fn allow(
    peers: Option<Arc<Ranges>>,
    ports: &[NetworkPolicyPort],
    number: &dyn Fn(&str, Protocol) -> Option<u16>,
) -> Option<Allowed> {
    if ports.is_empty() {
        return Some(Allowed { peers, ports: None });
    }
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
    let ports: Vec<_> = ports.iter().filter_map(read).collect();
    (!ports.is_empty()).then_some(Allowed { peers, ports: Some(ports) })
}

pub(super) fn named(port: &NetworkPolicyPort) -> Option<(&str, Protocol)> {
    match &port.port {
        Some(IntOrString::String(name)) => Some((name, Protocol::of(port.protocol.as_deref())?)),
        _ => None,
    }
}
