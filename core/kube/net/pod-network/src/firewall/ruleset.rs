//! The rules of a firewall, whichever kind it is, and what they do with the first packet of a connection. No I/O.
//!
//! A rule does not apply if it asks for something that is not known of the packet, or that is not understood here.

use super::Firewall;
use crate::Subnet;
use crate::kernel::{AF_INET, RTN_LOCAL, RTN_UNICAST};
use crate::nftables::interface_name;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// How deep the kernel lets chains call each other.
const MAX_DEPTH: usize = 16;
/// The bit of a new connection in its state, and that of the first packet in the flags of TCP.
pub(super) const NEW: u32 = 8;
const SYN: u8 = 2;

/// Where a packet is filtered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Hook {
    /// It is for this machine.
    Input,
    /// It passes through this machine.
    Forward,
    /// It comes from this machine.
    Output,
}

/// Where a table is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Backend {
    Nftables { family: u8 },
    Legacy,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Table {
    pub(super) backend: Backend,
    pub(super) name: String,
    pub(super) bases: Vec<BaseChain>,
    /// The rules of each chain that has any.
    pub(super) chains: BTreeMap<String, Vec<Rule>>,
}

/// A chain at which packets enter a table.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct BaseChain {
    pub(super) name: String,
    pub(super) hook: Hook,
    /// Whether its policy drops the packets on which no rule decides.
    pub(super) drops: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Rule {
    /// The number by which nftables knows it.
    pub(super) handle: u64,
    /// The arguments by which iptables-legacy knows it.
    pub(super) text: String,
    pub(super) comment: String,
    pub(super) conditions: Vec<Condition>,
    /// Each with a further condition; the first that holds applies. Only a map of verdicts has several.
    pub(super) verdicts: Vec<(Option<Condition>, Verdict)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Verdict {
    Accept,
    /// Or reject.
    Drop,
    Return,
    Jump(String),
    Goto(String),
}

/// A property of a packet. Its value has the bytes that nftables would load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Field {
    InputName,
    InputIndex,
    OutputName,
    OutputIndex,
    Family,
    Protocol,
    Source,
    Destination,
    DestinationType,
    Port,
    TcpFlags,
    State,
    Unknown,
}

/// The first and the last of a range of values. A field that is longer is compared by its beginning.
pub(super) type Range = (Vec<u8>, Vec<u8>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Condition {
    pub(super) field: Field,
    /// The bits that count; all if it is empty.
    pub(super) mask: Vec<u8>,
    pub(super) ranges: Vec<Range>,
    pub(super) negated: bool,
}

impl Condition {
    pub(super) fn within(field: Field, ranges: Vec<Range>) -> Self {
        Self { field, mask: Vec::new(), ranges, negated: false }
    }

    pub(super) fn equal(field: Field, value: &[u8]) -> Self {
        Self::within(field, vec![(value.to_vec(), value.to_vec())])
    }

    pub(super) fn unknown() -> Self {
        Self::within(Field::Unknown, Vec::new())
    }

    /// The destination port is in one of these ranges.
    pub(super) fn ports(ranges: impl IntoIterator<Item = (u16, u16)>) -> Self {
        let bytes = |port: u16| port.to_be_bytes().to_vec();
        let ranges = ranges.into_iter().map(|(first, last)| (bytes(first), bytes(last)));
        Self::within(Field::Port, ranges.collect())
    }

    /// A condition that is already known to hold, or not to, for every packet.
    pub(super) fn constant(holds: bool) -> Self {
        Self::equal(Field::Family, &[AF_INET]).negated_if(!holds)
    }

    /// The destination is an address of this machine.
    pub(super) fn is_local() -> Self {
        Self::equal(Field::DestinationType, &u32::from(RTN_LOCAL).to_ne_bytes())
    }

    pub(super) fn negated_if(self, negate: bool) -> Self {
        Self { negated: self.negated != negate, ..self }
    }

    fn holds(&self, packet: &Packet) -> bool {
        let Some(mut value) = packet.value(self.field) else { return false };
        value.iter_mut().zip(&self.mask).for_each(|(byte, bits)| *byte &= bits);
        let has = |(first, last): &Range| {
            value
                .get(..first.len())
                .is_some_and(|it| (first.as_slice()..=last.as_slice()).contains(&it))
        };
        self.ranges.iter().any(has) != self.negated
    }

    /// The ranges of source addresses that it asks for.
    pub(super) fn sources(&self) -> impl Iterator<Item = (Ipv4Addr, Ipv4Addr)> {
        let address = |start: &[u8], rest: u8| {
            Ipv4Addr::from(std::array::from_fn::<u8, 4, _>(|at| *start.get(at).unwrap_or(&rest)))
        };
        let free =
            if self.mask.is_empty() { Ipv4Addr::UNSPECIFIED } else { !address(&self.mask, 0) };
        let asked = self.ranges.iter().filter(|_| self.field == Field::Source && !self.negated);
        asked.map(move |(first, last)| (address(first, 0), address(last, 0xff) | free))
    }
}

/// A network interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Interface {
    pub(super) index: u32,
    pub(super) name: String,
}

/// The first packet of a connection, as far as it is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Packet {
    pub(super) hook: Hook,
    pub(super) protocol: u8,
    pub(super) input: Option<Interface>,
    pub(super) output: Option<Interface>,
    pub(super) source: Option<Ipv4Addr>,
    pub(super) destination: Option<Ipv4Addr>,
    pub(super) port: Option<u16>,
}

impl Packet {
    pub(super) fn new(hook: Hook, protocol: u8, input: Option<&Interface>) -> Self {
        let input = input.cloned();
        Self { hook, protocol, input, output: None, source: None, destination: None, port: None }
    }

    /// The same packet between addresses in these ranges.
    pub(super) fn between(&self, source: Option<Subnet>, destination: Option<Subnet>) -> Self {
        let inside = |range: Subnet| Ipv4Addr::from_bits(range.first().to_bits() | 1);
        Self { source: source.map(inside), destination: destination.map(inside), ..self.clone() }
    }

    fn value(&self, field: Field) -> Option<Vec<u8>> {
        let kind = if self.hook == Hook::Input { RTN_LOCAL } else { RTN_UNICAST };
        Some(match field {
            Field::InputName => interface_name(&self.input.as_ref()?.name).into(),
            Field::InputIndex => self.input.as_ref()?.index.to_ne_bytes().into(),
            Field::OutputName => interface_name(&self.output.as_ref()?.name).into(),
            Field::OutputIndex => self.output.as_ref()?.index.to_ne_bytes().into(),
            Field::Family => vec![AF_INET],
            Field::Protocol => vec![self.protocol],
            Field::Source => self.source?.octets().into(),
            Field::Destination => self.destination?.octets().into(),
            Field::DestinationType => u32::from(kind).to_ne_bytes().into(),
            Field::Port => self.port?.to_be_bytes().into(),
            Field::TcpFlags => vec![SYN],
            Field::State => NEW.to_ne_bytes().into(),
            Field::Unknown => return None,
        })
    }
}

impl Rule {
    /// The bridge for which this crate has added the rule.
    pub(super) fn bridge(&self) -> Option<&str> {
        self.comment.split(':').next().filter(|name| name.starts_with(crate::network::BRIDGE))
    }

    pub(super) fn jumps_to(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.verdicts.iter().any(|(_, it)| matches!(it, Verdict::Jump(chain) if is_wanted(chain)))
    }

    fn verdict(&self, packet: &Packet) -> Option<&Verdict> {
        if !self.conditions.iter().all(|condition| condition.holds(packet)) {
            return None;
        }
        let mut all = self.verdicts.iter();
        all.find(|(condition, _)| condition.iter().all(|it| it.holds(packet))).map(|(_, it)| it)
    }
}

/// What a base chain does with a packet.
#[derive(Debug)]
pub(super) struct Trace<'t> {
    pub(super) is_dropped: bool,
    /// The index of the base chain's rule that decides; the number of its rules if the policy does.
    pub(super) at: usize,
    /// The chains that the packet enters.
    pub(super) path: Vec<&'t str>,
}

impl Table {
    pub(super) fn rules(&self, chain: &str) -> &[Rule] {
        self.chains.get(chain).map_or(&[], Vec::as_slice)
    }

    /// Follows a packet through a base chain, as if it had only the rules that `counts` selects.
    pub(super) fn trace(
        &self,
        base: &BaseChain,
        packet: &Packet,
        counts: impl Fn(&Rule) -> bool,
    ) -> Trace<'_> {
        let mut path = Vec::new();
        let rules = self.rules(&base.name);
        let (at, dropped) = self.walk(rules, packet, &counts, 0, &mut path);
        Trace { is_dropped: dropped.unwrap_or(base.drops), at, path }
    }

    /// The index of the rule at which a packet leaves a chain, and whether it is dropped, if that is decided.
    fn walk<'t>(
        &'t self,
        rules: &'t [Rule],
        packet: &Packet,
        counts: &dyn Fn(&Rule) -> bool,
        depth: usize,
        path: &mut Vec<&'t str>,
    ) -> (usize, Option<bool>) {
        for (at, rule) in rules.iter().enumerate().filter(|(_, rule)| counts(rule)) {
            let Some(verdict) = rule.verdict(packet) else { continue };
            let dropped = match verdict {
                Verdict::Accept => Some(false),
                Verdict::Drop => Some(true),
                Verdict::Jump(chain) | Verdict::Goto(chain) if depth < MAX_DEPTH => {
                    path.push(chain);
                    self.walk(self.rules(chain), packet, counts, depth + 1, path).1
                }
                _ => None,
            };
            if dropped.is_some() || !matches!(verdict, Verdict::Jump(_)) {
                return (at, dropped);
            }
        }
        (rules.len(), None)
    }

    /// The program that a user would change these rules with.
    pub(super) fn firewall(&self) -> Firewall {
        let has = |chain: &str| self.chains.contains_key(chain);
        match (self.backend, self.name.as_str()) {
            _ if has("ufw-before-input") => Firewall::Ufw,
            _ if self.name == "firewalld" || has("INPUT_ZONES") => Firewall::Firewalld,
            (Backend::Legacy, _) => Firewall::IptablesLegacy,
            (Backend::Nftables { family: AF_INET }, "filter")
                if self
                    .bases
                    .iter()
                    .all(|base| matches!(&*base.name, "INPUT" | "FORWARD" | "OUTPUT")) =>
            {
                Firewall::Iptables
            }
            (Backend::Nftables { family: AF_INET }, name) => {
                Firewall::Nftables(format!("ip {name}"))
            }
            (Backend::Nftables { .. }, name) => Firewall::Nftables(format!("inet {name}")),
        }
    }
}
