//! The packets of pods that a firewall has to accept, and how each kind of firewall is told so.

use super::Firewall;
use super::ruleset::{Hook, Interface, Packet};
use crate::Subnet;
use crate::filter::is_in;
use crate::kernel::{AF_INET, NFPROTO_INET};
use crate::message::Attributes;
use crate::nftables::{
    DESTINATION, INPUT_NAME, Is, PROTOCOL_OF_NETWORK, SOURCE, Verdict, compare_meta, is_named,
    verdict,
};

/// A kind of packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Traffic {
    /// From the bridge to this machine, which answers for DNS, the API and some Services.
    ToMachine,
    /// From pods of other machines to the addresses that this machine has in a range of pods.
    ToGateway { from: Subnet, to: Subnet },
    /// Through this machine, from pods.
    From(Subnet),
    /// Through this machine, to pods.
    To(Subnet),
    /// From this machine to pods, for probes and the proxy.
    FromMachine(Subnet),
}

/// A rule that accepts packets of the pods behind a bridge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Opening<'b> {
    pub(super) bridge: &'b Interface,
    pub(super) traffic: Traffic,
}

impl<'b> Opening<'b> {
    /// All that pods with addresses in these ranges need.
    pub(super) fn all(bridge: &'b Interface, pods: &[Subnet]) -> Vec<Self> {
        let mut all = vec![Traffic::ToMachine];
        for &from in pods {
            all.extend([Traffic::From(from), Traffic::To(from), Traffic::FromMachine(from)]);
            all.extend(pods.iter().map(|&to| Traffic::ToGateway { from, to }));
        }
        all.into_iter().map(|traffic| Self { bridge, traffic }).collect()
    }

    pub(super) fn hook(&self) -> Hook {
        match self.traffic {
            Traffic::ToMachine | Traffic::ToGateway { .. } => Hook::Input,
            Traffic::From(_) | Traffic::To(_) => Hook::Forward,
            Traffic::FromMachine(_) => Hook::Output,
        }
    }

    /// The ranges of the source and the destination, as far as the rule names them.
    pub(super) fn ranges(&self) -> (Option<Subnet>, Option<Subnet>) {
        match self.traffic {
            Traffic::ToMachine => (None, None),
            Traffic::ToGateway { from, to } => (Some(from), Some(to)),
            Traffic::From(range) => (Some(range), None),
            Traffic::To(range) | Traffic::FromMachine(range) => (None, Some(range)),
        }
    }

    /// Such a packet, without its addresses. `uplink` leads to other machines.
    pub(super) fn packet(&self, protocol: u8, uplink: Option<&Interface>) -> Packet {
        let (input, output) = match self.traffic {
            Traffic::ToMachine => (Some(self.bridge), None),
            Traffic::ToGateway { .. } => (uplink, None),
            Traffic::From(_) => (Some(self.bridge), uplink),
            Traffic::To(_) => (uplink, Some(self.bridge)),
            Traffic::FromMachine(_) => (None, Some(self.bridge)),
        };
        Packet { output: output.cloned(), ..Packet::new(self.hook(), protocol, input) }
    }

    pub(super) fn description(&self) -> String {
        match self.traffic {
            Traffic::ToMachine => "packets from pods to this machine".to_owned(),
            Traffic::ToGateway { from, .. } => format!("packets from {from} to this machine"),
            Traffic::From(range) => format!("packets from pods in {range}"),
            Traffic::To(range) => format!("packets from other machines to pods in {range}"),
            Traffic::FromMachine(range) => format!("packets from this machine to pods in {range}"),
        }
    }

    /// The comment by which the rule is found again.
    pub(super) fn comment(&self) -> String {
        let matches = self.matches(["in", "from", "to"]).replace(' ', "-");
        format!("{}:{matches}", self.bridge.name)
    }

    pub(super) fn iptables(&self) -> String {
        self.matches(["-i", "-s", "-d"])
    }

    /// The rule's conditions, with a firewall's words for the interface, the source and the destination.
    fn matches(&self, [interface, source, destination]: [&str; 3]) -> String {
        match self.traffic {
            Traffic::ToMachine => format!("{interface} {}", self.bridge.name),
            Traffic::ToGateway { from, to } => format!("{source} {from} {destination} {to}"),
            Traffic::From(range) => format!("{source} {range}"),
            Traffic::To(range) | Traffic::FromMachine(range) => format!("{destination} {range}"),
        }
    }

    /// The command that adds the rule before all others of a chain. It is not for firewalld, which has zones.
    pub(super) fn command(&self, firewall: &Firewall, chain: &str) -> String {
        match firewall {
            Firewall::Ufw => {
                let allow = match self.hook() {
                    Hook::Input => "prepend allow",
                    Hook::Forward => "route prepend allow",
                    Hook::Output => "prepend allow out",
                };
                format!("ufw {allow} {}", self.matches(["in on", "from", "to"]))
            }
            Firewall::Nftables(table) => {
                let matches = self.matches(["iifname", "ip saddr", "ip daddr"]);
                format!("nft insert rule {table} {chain} {matches} accept")
            }
            Firewall::IptablesLegacy => {
                format!("{firewall} -I {chain} {} -j ACCEPT", self.iptables())
            }
            _ => format!("iptables -I {chain} {} -j ACCEPT", self.iptables()),
        }
    }

    /// Writes the rule for a table of nftables. `iptables` refuses to show a table with expressions that it would not
    /// have written itself.
    pub(super) fn write(&self, of: &mut Attributes<'_>, family: u8) {
        if family == NFPROTO_INET {
            compare_meta(of, PROTOCOL_OF_NETWORK, Is::Equal, &[AF_INET]);
        }
        if self.traffic == Traffic::ToMachine {
            is_named(of, INPUT_NAME, Is::Equal, &self.bridge.name);
        }
        let (source, destination) = self.ranges();
        for (side, range) in [(SOURCE, source), (DESTINATION, destination)] {
            if let Some(range) = range {
                is_in(of, side, Is::Equal, range);
            }
        }
        verdict(of, Verdict::Accept);
    }
}
