//! The other nodes as their Node objects show them, and which of them a round probes. Pure.

use super::report::{CONDITION, Reason};
use crate::backend::HostGateway;
use crate::base::object::endpoint_of;
use crate::network::backend_data_of;
use crate::{PodAddresses, Ports};
use quorate_network::policy::CHECK_ADDRESS;
use quorate_resources::Object;
use quorate_seams::Random;
use serde_json::Value;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// How many nodes a round probes, besides at most as many that have failed before.
const SAMPLE: usize = 3;

/// What decides which of two nodes that cannot reach each other keeps getting pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NodeRank {
    pub(super) name: String,
    pub(super) created: String,
    /// Whether it is unavailable because it reaches no other node.
    pub(super) is_isolated: bool,
}

/// A ready node that takes part in the check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Peer {
    pub(super) rank: NodeRank,
    /// The address of its check.
    pub(super) pod: Ipv4Addr,
    pub(super) gateway: Ipv4Addr,
    /// The address of its kubelet API.
    pub(super) machine: SocketAddr,
    /// Whether packets for its pods travel by plain routes.
    pub(super) is_plain: bool,
}

/// How far packets get on the way from a pod to the pods of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Path {
    Open,
    /// This machine does not forward them.
    BlockedHere,
    /// They reach the peer's machine, but not its pods.
    BlockedThere,
    /// They do not reach the peer's machine, although packets of this machine do.
    BlockedBetween,
    /// Its machine does not answer at all.
    Silent,
}

impl NodeRank {
    pub(super) fn of(node: &Object) -> Self {
        let isolated = Reason::NodesUnreachable.as_str();
        Self {
            name: node.metadata.name.clone(),
            created: node.metadata.creation_timestamp.clone().unwrap_or_default(),
            is_isolated: condition(node, CONDITION).is_some_and(|it| it["reason"] == isolated),
        }
    }

    /// Orders all nodes, the oldest first.
    pub(super) fn seniority(&self) -> (&str, &str) {
        (&self.created, &self.name)
    }
}

impl Peer {
    /// `None` for a node that says nothing about this one: it is down, has a fault of its own, takes
    /// no part in the check, or has published no address of its machine.
    pub(super) fn of(node: &Object) -> Option<Self> {
        let pod: Ipv4Addr = node.metadata.annotations.get(CHECK_ADDRESS)?.parse().ok()?;
        let pods: PodAddresses = node.pointer("/spec/podCIDR")?.as_str()?.parse().ok()?;
        let (machine, port) = endpoint_of(node)?;
        let machine: IpAddr = machine.parse().ok()?;
        let port = port.and_then(|port| u16::try_from(port).ok()).unwrap_or(Ports::KUBELET);
        let holds = |type_| condition(node, type_).is_some_and(|it| it["status"] == "True");
        let rank = NodeRank::of(node);
        let is_up = holds("Ready") && (rank.is_isolated || !holds(CONDITION));
        let is_routed = pods.contains(pod) && !machine.is_loopback() && machine != pods.host();
        (is_up && is_routed).then(|| Self {
            rank,
            pod,
            gateway: pods.host(),
            machine: (machine, port).into(),
            is_plain: backend_data_of(node).keys().all(|key| key.ends_with(HostGateway::NAME)),
        })
    }
}

/// The condition of this type in a Node object.
pub(super) fn condition<'n>(node: &'n Object, type_: &str) -> Option<&'n Value> {
    node.pointer("/status/conditions")?.as_array()?.iter().find(|it| it["type"] == type_)
}

/// The suspects, and random others. Isolated nodes only fill up the sample, the oldest first.
pub(super) fn sample(
    all: Vec<Peer>,
    is_suspect: impl Fn(&str) -> bool,
    random: &dyn Random,
) -> Vec<Peer> {
    let (mut chosen, others): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|peer| is_suspect(&peer.rank.name));
    chosen.truncate(SAMPLE);
    let wanted = chosen.len() + SAMPLE;
    let (mut isolated, mut serving): (Vec<_>, Vec<_>) =
        others.into_iter().partition(|peer| peer.rank.is_isolated);
    while chosen.len() < wanted && !serving.is_empty() {
        let at = usize::try_from(random.below(serving.len() as u64)).unwrap_or_default();
        chosen.push(serving.swap_remove(at));
    }
    isolated.sort_by(|one, other| one.rank.seniority().cmp(&other.rank.seniority()));
    isolated.truncate(wanted - chosen.len());
    chosen.extend(isolated);
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::SeededRandom;
    use serde_json::json;

    fn node(name: &str, ready: &str, (status, reason): (&str, &str)) -> Object {
        Object::from_value(json!({
            "apiVersion": "v1", "kind": "Node",
            "metadata": { "name": name, "annotations": { (CHECK_ADDRESS): "10.20.2.254" } },
            "spec": { "podCIDR": "10.20.2.0/24" },
            "status": {
                "addresses": [{ "type": "InternalIP", "address": "192.168.7.2" }],
                "conditions": [
                    { "type": "Ready", "status": ready },
                    { "type": CONDITION, "status": status, "reason": reason },
                ],
            },
        }))
        .unwrap()
    }

    const PASSED: (&str, &str) = ("False", "NetworkCheckPassed");
    const ISOLATED: (&str, &str) = ("True", "NodesUnreachable");

    #[test]
    fn nodes_that_are_down_or_faulty_or_without_a_check_are_not_probed() {
        assert!(Peer::of(&node("a", "True", PASSED)).is_some());
        assert!(Peer::of(&node("a", "True", ISOLATED)).unwrap().rank.is_isolated);
        assert_eq!(Peer::of(&node("a", "Unknown", PASSED)), None);
        assert_eq!(Peer::of(&node("a", "True", ("True", "ForwardingBlocked"))), None);
        let mut unchecked = node("a", "True", PASSED);
        unchecked.metadata.annotations.clear();
        assert_eq!(Peer::of(&unchecked), None);
    }

    #[test]
    fn a_sample_of_5000_nodes_is_small_and_keeps_suspects_and_prefers_nodes_that_get_pods() {
        let peer = |at: usize| {
            let state = if at == 4000 { PASSED } else { ISOLATED };
            Peer::of(&node(&format!("{at:04}"), "True", state)).unwrap()
        };
        let all = (0..5000).rev().map(peer).collect();
        let chosen = sample(all, |name| name == "0777", &SeededRandom::new(1));
        let names: Vec<&str> = chosen.iter().map(|peer| &*peer.rank.name).collect();
        assert_eq!(names, ["0777", "4000", "0000", "0001"]);
    }
}
