//! What a node publishes about the addresses of its machine, besides its `InternalIP`. Pure.

use crate::objects::internal_ip;
use quorate_pod_network::Subnet;
use quorate_resources::Object;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

/// The annotation of a node with its [`NodePortAddresses`]; `primary` if it is missing.
pub const NODE_PORT_ADDRESSES: &str = "quorate.dev/network-nodeport-addresses";
/// The annotation of a node with the address that a NAT maps to its `InternalIP`.
pub const PUBLIC_ADDRESS: &str = "quorate.dev/network-public-address";
/// The annotation of a node whose `hostNetwork` endpoints are reached at the first address of its subnet.
pub const TUNNELS_HOST_NETWORK: &str = "quorate.dev/network-tunnels-host-network";

/// The addresses of a machine at which node ports, load balancers, host ports and Ingresses answer.
///
/// It is parsed from a list with commas, as for kube-proxy's `--nodeport-addresses`: ranges, single addresses,
/// `primary` for the node's `InternalIP`, `localhost`, or `all`.
///
/// ```
/// let addresses: quorate_network::NodePortAddresses = "primary, 192.168.7.0/24".parse()?;
/// assert_eq!(addresses.to_string(), "primary,192.168.7.0/24");
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodePortAddresses {
    has_primary: bool,
    ranges: Vec<Subnet>,
}

impl NodePortAddresses {
    /// Only the node's `InternalIP`.
    #[must_use]
    pub fn primary() -> Self {
        Self { has_primary: true, ranges: Vec::new() }
    }

    /// That, and every IPv4 address of the machine.
    #[must_use]
    pub fn all() -> Self {
        Self { has_primary: true, ranges: vec![Subnet::new(Ipv4Addr::UNSPECIFIED, 0)] }
    }

    /// The addresses that are in either.
    #[must_use]
    pub fn union(mut self, other: Self) -> Self {
        self.has_primary |= other.has_primary;
        self.ranges.extend(other.ranges);
        self
    }

    pub(crate) fn of(node: &Object) -> Self {
        let text = node.metadata.annotations.get(NODE_PORT_ADDRESSES);
        text.and_then(|text| text.parse().ok()).unwrap_or_else(Self::primary)
    }

    pub(crate) fn has_ranges(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// Those among the addresses of a machine whose node has the address `primary`.
    pub(crate) fn select(&self, primary: IpAddr, machine: &BTreeSet<Ipv4Addr>) -> BTreeSet<IpAddr> {
        let is_selected = |address: &Ipv4Addr| {
            !address.is_link_local() && self.ranges.iter().any(|range| range.contains(*address))
        };
        let mut selected: BTreeSet<IpAddr> =
            machine.iter().copied().filter(is_selected).map(IpAddr::V4).collect();
        if self.has_primary || matches!(primary, IpAddr::V4(primary) if is_selected(&primary)) {
            selected.insert(primary);
        }
        selected
    }
}

impl FromStr for NodePortAddresses {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut parsed = Self { has_primary: false, ranges: Vec::new() };
        for item in text.to_ascii_lowercase().split(',').map(str::trim) {
            match item {
                "all" => parsed = Self::all(),
                "primary" => parsed.has_primary = true,
                "localhost" => parsed.ranges.push(Subnet::new(Ipv4Addr::LOCALHOST, 32)),
                _ => parsed.ranges.push(range(item)?),
            }
        }
        Ok(parsed)
    }
}

fn range(text: &str) -> Result<Subnet, String> {
    match text.parse::<Ipv4Addr>() {
        Ok(address) if !address.is_unspecified() => Ok(Subnet::new(address, 32)),
        _ => text.parse().map_err(|reason| format!("{reason}, nor all, primary or localhost")),
    }
}

impl fmt::Display for NodePortAddresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut items: Vec<String> = self.ranges.iter().map(Subnet::to_string).collect();
        if self.has_primary {
            items.insert(0, "primary".to_owned());
        }
        f.write_str(&items.join(","))
    }
}

/// The `ExternalIP`s of a node.
#[must_use]
pub fn external_ips(node: &Object) -> BTreeSet<IpAddr> {
    let all = node.pointer("/status/addresses").and_then(Value::as_array).into_iter().flatten();
    let external = all.filter(|address| address["type"] == "ExternalIP");
    external.filter_map(|address| address["address"].as_str()?.parse().ok()).collect()
}

/// The addresses of these nodes for the status of a load balancer or an Ingress: the external ones if there are any,
/// because they may end up in public DNS, and otherwise the internal ones.
pub fn for_clients<'n>(nodes: impl IntoIterator<Item = &'n Object>) -> BTreeSet<IpAddr> {
    let mut internal = BTreeSet::new();
    let mut external = BTreeSet::new();
    for node in nodes {
        internal.extend(internal_ip(node));
        external.extend(external_ips(node));
    }
    if external.is_empty() { internal } else { external }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_selects_among_the_addresses_of_the_machine() {
        let machine = ["10.0.0.5", "127.0.0.1", "169.254.7.7", "192.168.7.1"];
        let machine = BTreeSet::from(machine.map(|it| it.parse().unwrap()));
        for (text, expected) in [
            ("ALL", "{10.0.0.5, 127.0.0.1, 192.168.7.1}"),
            ("primary", "{192.168.7.1}"),
            ("10.0.0.0/8", "{10.0.0.5}"),
            ("localhost, 192.168.7.1", "{127.0.0.1, 192.168.7.1}"),
        ] {
            let parsed: NodePortAddresses = text.parse().unwrap();
            assert_eq!(format!("{:?}", parsed.select([192, 168, 7, 1].into(), &machine)), expected);
            assert_eq!(parsed.to_string().parse(), Ok(parsed));
        }
        for text in ["", "eth0", "0.0.0.0", "fd00::/64"] {
            assert!(text.parse::<NodePortAddresses>().unwrap_err().contains("primary"));
        }
    }
}
