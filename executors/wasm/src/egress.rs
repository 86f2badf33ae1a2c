//! Where the operator lets guests connect. Pure.
//!
//! Invariant: an address of a node, of loopback, of the local link or of a metadata service is allowed
//! only by a rule that names it. Neither a wider range nor a host name that resolves to it counts.

use ipnet::IpNet;
use quorate_executor::ClusterAddresses;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::LazyLock;

/// The ranges that must be named. The single addresses are metadata services of clouds.
static PROTECTED: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    ranges(
        "0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 224.0.0.0/3 ::/127 fe80::/10 ff00::/8 \
         100.100.100.200/32 168.63.129.16/32 fd00:ec2::254/128",
    )
});

/// The other ranges that are not reachable on the Internet, or that embed addresses of IPv4.
static NOT_PUBLIC: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    ranges(
        "10.0.0.0/8 100.64.0.0/10 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24 192.168.0.0/16 \
         198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 \
         ::/3 4000::/2 8000::/1 2001::/23 2001:db8::/32 2002::/16",
    )
});

/// A destination that guests may connect to, parsed from one of these forms:
///
/// | form | allows |
/// |---|---|
/// | `api.example.com`, `*.example.com` | the addresses that the node finds for this name, or for names below it |
/// | `192.0.2.7`, `10.0.0.0/8`, `fd00::/8` | this address or range |
/// | `public` | all public addresses |
/// | `cluster` | the cluster's pods and Services |
///
/// Each may end in a port, as in `public:443` or `[fd00::1]:80`. Addresses of nodes, loopback and
/// link-local addresses are allowed only by rules that name them, not by wider ranges or host names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Egress {
    hosts: Hosts,
    port: Option<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Hosts {
    Cluster,
    Public,
    /// The first and the last address.
    Range(IpAddr, IpAddr),
    Name(String),
    /// Begins with a dot.
    Suffix(String),
}

/// A text that is not an [`Egress`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a destination; write NAME, *.NAME, ADDRESS, ADDRESS/BITS or public, each with an optional :PORT and \
     without a scheme"
)]
pub struct InvalidEgress(String);

/// The operator's rules, with the addresses that they refer to.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct EgressRules {
    pub(crate) allowed: Vec<Egress>,
    pub(crate) cluster: ClusterAddresses,
    /// Whether the executor belongs to a node. Otherwise there are no other nodes to learn of.
    #[serde(default)]
    pub(crate) has_node: bool,
}

/// An address that a guest wants to connect to, and what is known of it.
#[derive(Clone)]
pub(crate) struct Destination {
    pub(crate) address: SocketAddr,
    pub(crate) is_workload: bool,
    pub(crate) is_node: bool,
    /// The names that the node has resolved to it.
    pub(crate) names: Vec<String>,
}

impl Egress {
    /// The cluster's pods and Services.
    pub const CLUSTER: Self = Self { hosts: Hosts::Cluster, port: None };

    /// The only host name that it allows, if it is of that form.
    pub(crate) fn name(&self) -> Option<&str> {
        match &self.hosts {
            Hosts::Name(name) => Some(name),
            _ => None,
        }
    }

    /// Whether it could cover a node without naming it.
    pub(crate) fn needs_node_addresses(&self) -> bool {
        match &self.hosts {
            Hosts::Range(first, last) => first != last,
            Hosts::Cluster | Hosts::Public | Hosts::Name(_) | Hosts::Suffix(_) => true,
        }
    }

    /// Whether it allows a host name in [canonical](canonical_name) form.
    pub(crate) fn matches(&self, name: &str) -> bool {
        match &self.hosts {
            Hosts::Name(allowed) => name == allowed,
            Hosts::Suffix(suffix) => name.ends_with(suffix) && is_host_name(name),
            _ => false,
        }
    }

    pub(crate) fn allows(&self, to: &Destination) -> bool {
        if self.port.is_some_and(|port| port != to.address.port()) {
            return false;
        }
        let ip = to.address.ip();
        let protected = PROTECTED.iter().find(|range| range.contains(&ip));
        match &self.hosts {
            Hosts::Cluster => to.is_workload,
            Hosts::Range(first, last) if !(*first..=*last).contains(&ip) => false,
            Hosts::Range(first, last) => match protected {
                Some(range) => range.contains(first) && range.contains(last),
                None => !to.is_node || first == last,
            },
            _ if to.is_node || protected.is_some() => false,
            Hosts::Public => !NOT_PUBLIC.iter().any(|range| range.contains(&ip)),
            Hosts::Name(_) | Hosts::Suffix(_) => to.names.iter().any(|name| self.matches(name)),
        }
    }
}

impl FromStr for Egress {
    type Err = InvalidEgress;

    fn from_str(text: &str) -> Result<Self, InvalidEgress> {
        parse(text.trim()).ok_or_else(|| InvalidEgress(text.to_owned()))
    }
}

impl EgressRules {
    pub(crate) fn lacks_nodes(&self) -> bool {
        self.has_node && !self.cluster.is_complete
    }

    /// Whether the verdict on an allowed destination depends on a list of nodes that has not arrived.
    pub(crate) fn awaits_nodes(&self, to: &Destination) -> bool {
        let is_local = to.is_workload && contains(&self.cluster.local_workloads, to.address.ip());
        if !self.lacks_nodes() || is_local {
            return false;
        }
        let as_node = Destination { is_node: true, is_workload: false, ..to.clone() };
        !self.allowed.iter().any(|rule| rule.allows(&as_node))
    }

    /// Keeps what earlier rules knew of nodes, while an agent that has restarted knows less.
    pub(crate) fn inherit_nodes(&mut self, earlier: &Self) {
        self.has_node |= earlier.has_node;
        if !self.cluster.is_complete {
            self.cluster.nodes.extend(&earlier.cluster.nodes);
            self.cluster.is_complete = earlier.cluster.is_complete;
        }
    }
}

impl Destination {
    pub(crate) fn new(address: SocketAddr, cluster: &ClusterAddresses) -> Self {
        let ip = address.ip().to_canonical();
        let is_node = cluster.nodes.contains(&ip);
        let is_inside = contains(&cluster.workloads, ip);
        let address = SocketAddr::new(ip, address.port());
        Self { address, is_workload: is_inside && !is_node, is_node, names: Vec::new() }
    }

    /// Whether only a rule with its address allows it.
    pub(crate) fn must_be_named(&self) -> bool {
        self.is_node || PROTECTED.iter().any(|range| range.contains(&self.address.ip()))
    }
}

/// A host name in lower case, without a final dot.
pub(crate) fn canonical_name(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

fn contains(ranges: &[(IpAddr, IpAddr)], ip: IpAddr) -> bool {
    ranges.iter().any(|(first, last)| (*first..=*last).contains(&ip))
}

fn parse(text: &str) -> Option<Egress> {
    if let Some(hosts) = hosts(text) {
        return Some(Egress { hosts, port: None });
    }
    let (host, port) = text.rsplit_once(':')?;
    let port = if port == "*" { None } else { Some(port.parse().ok()?) };
    Some(Egress { hosts: hosts(host)?, port })
}

fn hosts(text: &str) -> Option<Hosts> {
    let bare = text.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(text);
    if let Ok(address) = bare.parse::<IpAddr>() {
        return Some(Hosts::Range(address.to_canonical(), address.to_canonical()));
    }
    if let Ok(range) = bare.parse::<IpNet>() {
        return Some(Hosts::Range(range.network(), range.broadcast()));
    }
    let name = canonical_name(text);
    match name.strip_prefix("*.") {
        Some(parent) if is_host_name(parent) => Some(Hosts::Suffix(format!(".{parent}"))),
        None if name == "public" => Some(Hosts::Public),
        None if name == "cluster" => Some(Hosts::Cluster),
        None if is_host_name(&name) => Some(Hosts::Name(name)),
        _ => None,
    }
}

/// A text without any letter is a mistyped address.
fn is_host_name(name: &str) -> bool {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    name.split('.').all(|label| !label.is_empty() && label.chars().all(is_valid))
        && name.len() <= 253
        && name.chars().any(|c| c.is_ascii_alphabetic())
}

fn ranges(text: &str) -> Vec<IpNet> {
    text.split(' ').map(|range| range.parse().expect("the ranges are constants")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protected_addresses_must_be_named() {
        let mut cluster = ClusterAddresses::default();
        cluster.workloads = vec![([10, 16, 0, 0].into(), [10, 16, 255, 255].into())];
        cluster.nodes = [[10, 16, 1, 1], [11, 0, 0, 1]].map(IpAddr::from).into();
        for (rule, address, expected) in [
            ("cluster", "10.16.1.2:80", true),
            ("cluster", "10.16.1.1:80", false),
            ("Public", "11.0.0.2:80", true),
            ("public:443", "11.0.0.2:80", false),
            ("public", "11.0.0.1:80", false),
            ("public", "192.168.0.1:80", false),
            ("public", "[::ffff:192.168.0.1]:80", false),
            ("public", "[64:ff9b::a00:1]:80", false),
            ("public", "[2a00::1]:80", true),
            ("0.0.0.0/0", "192.168.0.1:80", true),
            ("0.0.0.0/0", "169.254.0.9:80", false),
            ("0.0.0.0/0", "0.0.0.0:80", false),
            ("169.254.0.0/24", "169.254.0.9:80", true),
            ("11.0.0.0/24", "11.0.0.1:80", false),
            ("11.0.0.1/32:80", "11.0.0.1:80", true),
            ("[fd00::1]:80", "[fd00::1]:80", true),
            ("API.shop.test.", "192.168.0.1:80", true),
            ("*.shop.test", "192.168.0.1:80", true),
            ("*.hop.test", "192.168.0.1:80", false),
            ("api.shop.test", "127.0.0.1:80", false),
            ("api.shop.test", "11.0.0.1:80", false),
        ] {
            let mut to = Destination::new(address.parse().unwrap(), &cluster);
            to.names.push("api.shop.test".to_owned());
            assert_eq!(rule.parse::<Egress>().unwrap().allows(&to), expected, "{rule} {address}");
        }
    }

    #[test]
    fn only_wide_rules_need_the_addresses_of_nodes() {
        let needs = |rule: &str| rule.parse::<Egress>().unwrap().needs_node_addresses();
        assert!(!needs("11.0.0.1:80"));
        assert_eq!(
            ["cluster", "public", "11.0.0.0/24", "a.test", "*.a.test"].map(needs),
            [true; 5]
        );
    }

    #[test]
    fn a_complete_list_of_nodes_outlasts_the_agent() {
        let mut earlier = EgressRules { has_node: true, ..EgressRules::default() };
        earlier.cluster.nodes.insert([11, 0, 0, 1].into());
        earlier.cluster.is_complete = true;
        let mut rules = EgressRules::default();
        rules.inherit_nodes(&earlier);
        assert!(rules.has_node);
        assert_eq!(rules.cluster, earlier.cluster);
    }

    #[test]
    fn a_mistyped_rule_is_an_error() {
        for text in ["", "*", "https://a.test", "10.0.0.0/33", "10.0.0", "a.test:0x", "a..b", "a b"]
        {
            assert!(text.parse::<Egress>().is_err(), "{text}");
        }
    }
}
