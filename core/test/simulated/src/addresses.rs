//! Addresses of simulated nodes and their pods, all from 240.0.0.0/4. No network routes this range,
//! so traffic that is sent to a simulated pod by mistake reaches nobody.

use quorate_resources::Object;
use quorate_types::ObjectKey;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::Ipv4Addr;

/// The start of the nodes' addresses; each node has a /24.
const FIRST_NODE_ADDRESS: u32 = u32::from_be_bytes([240, 0, 0, 0]);
/// Most nodes that have a /24 of their own.
const MAX_NODES: u32 = 1 << 19;
/// The range for pods on nodes without a `podCIDR`.
const SHARED: Range = Range { first: u32::from_be_bytes([248, 0, 0, 0]), size: 1 << 24 };

/// A range of addresses. The first is the network's, the second the node's own, and the last one is
/// for broadcasts; those between are for pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    first: u32,
    size: u32,
}

impl Range {
    /// The range of the node with this number.
    pub(crate) fn of_number(number: u32) -> Self {
        Self { first: FIRST_NODE_ADDRESS + (number % MAX_NODES) * 256, size: 256 }
    }

    /// The range in the node's `spec.podCIDR`, otherwise the shared one.
    pub(crate) fn of_node(node: Option<&Object>) -> Self {
        let text = node.and_then(|node| node.pointer("/spec/podCIDR")).and_then(Value::as_str);
        text.and_then(Self::parse).unwrap_or(SHARED)
    }

    fn parse(text: &str) -> Option<Self> {
        let (first, length) = text.split_once('/')?;
        let free = 32_u32.checked_sub(length.parse().ok()?)?;
        Some(Self {
            first: first.parse::<Ipv4Addr>().ok()?.to_bits(),
            size: 1_u32.checked_shl(free)?,
        })
    }

    /// The node's own address.
    pub(crate) fn host(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.first + 1)
    }

    /// The range in the notation of `spec.podCIDR`.
    pub(crate) fn cidr(self) -> String {
        format!("{}/{}", Ipv4Addr::from_bits(self.first), self.size.leading_zeros() + 1)
    }
}

/// The addresses of all pods.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    of: HashMap<ObjectKey, Ipv4Addr>,
    taken: BTreeSet<Ipv4Addr>,
    /// The offset to try next in each range, by the range's first address.
    next: BTreeMap<u32, u32>,
}

impl Addresses {
    /// Returns the pod's address; if it has none, assigns a free one of the range.
    pub(crate) fn take(&mut self, pod: &ObjectKey, range: Range) -> Option<Ipv4Addr> {
        if let Some(address) = self.of.get(pod) {
            return Some(*address);
        }
        let room = range.size.saturating_sub(3);
        let next = self.next.entry(range.first).or_default();
        for _ in 0..room {
            let address = Ipv4Addr::from_bits(range.first + 2 + *next);
            *next = (*next + 1) % room;
            if self.taken.insert(address) {
                self.of.insert(pod.clone(), address);
                return Some(address);
            }
        }
        None
    }

    /// Records the address that a pod has already.
    pub(crate) fn keep(&mut self, pod: &ObjectKey, address: Ipv4Addr) {
        if !self.of.contains_key(pod) && self.taken.insert(address) {
            self.of.insert(pod.clone(), address);
        }
    }

    /// Frees the address of a deleted pod.
    pub(crate) fn release(&mut self, pod: &ObjectKey) {
        if let Some(address) = self.of.remove(pod) {
            self.taken.remove(&address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_has_a_range_and_every_pod_an_address_of_it() {
        let (first, second) = (Range::of_number(1), Range::of_number(2));
        assert_eq!(
            (first.cidr().as_str(), first.host().to_string().as_str()),
            ("240.0.1.0/24", "240.0.1.1")
        );
        assert_eq!(Range::parse(&second.cidr()), Some(second));
        let mut addresses = Addresses::default();
        let pod = |number: u32| ObjectKey::namespaced("shop", format!("web-{number}"));
        addresses.keep(&pod(0), "240.0.1.3".parse().unwrap());
        let mut take =
            |number| addresses.take(&pod(number), first).map(|address| address.to_string());
        assert_eq!(take(1).as_deref(), Some("240.0.1.2"));
        assert_eq!(take(2).as_deref(), Some("240.0.1.4"), "the one between is taken");
        assert_eq!(take(2).as_deref(), Some("240.0.1.4"), "asked again after a conflict");
        let given = (3..400).filter_map(&mut take).collect::<BTreeSet<_>>();
        assert_eq!(given.len(), 250, "253 in all, each once");
        addresses.release(&pod(1));
        assert_eq!(addresses.take(&pod(500), first), Some("240.0.1.2".parse().unwrap()));
        assert_eq!(
            addresses.take(&pod(501), Range::of_node(None)),
            Some("248.0.0.2".parse().unwrap())
        );
    }
}
