//! Whether other machines can reach the ports of this one.

use super::ruleset::{BaseChain, Condition, Hook, Interface, Packet, Table, Verdict};
use super::{Firewall, Missing, Report, firewalld, tables};
use crate::socket::Socket;
use crate::{Error, link, route, uplink};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::{fmt, io};

/// How many of the source addresses that a table names are tried.
const MAX_SOURCES: usize = 64;

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

impl Protocol {
    pub(super) fn number(self) -> u8 {
        match self {
            Self::Tcp => 6,
            Self::Udp => 17,
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Tcp { "tcp" } else { "udp" })
    }
}

/// A port, or a range of them, that other machines have to reach.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Port {
    /// Its protocol.
    pub protocol: Protocol,
    /// Its number, or their numbers.
    pub numbers: RangeInclusive<u16>,
    /// What listens there, such as `the kubelet API`.
    pub purpose: &'static str,
}

impl Port {
    /// A range of ports.
    #[must_use]
    pub fn new(protocol: Protocol, numbers: RangeInclusive<u16>, purpose: &'static str) -> Self {
        Self { protocol, numbers, purpose }
    }

    /// One TCP port.
    #[must_use]
    pub fn tcp(number: u16, purpose: &'static str) -> Self {
        Self::new(Protocol::Tcp, number..=number, purpose)
    }

    /// One UDP port.
    #[must_use]
    pub fn udp(number: u16, purpose: &'static str) -> Self {
        Self::new(Protocol::Udp, number..=number, purpose)
    }

    fn written(&self, separator: char) -> String {
        match (self.numbers.start(), self.numbers.end()) {
            (first, last) if first == last => first.to_string(),
            (first, last) => format!("{first}{separator}{last}"),
        }
    }
}

/// Such as `10250/tcp` or `30000-32767/udp`.
impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.written('-'), self.protocol)
    }
}

/// Says which firewalls are active, and which of these ports they close on the interface of the default route. A port
/// counts as open if any other machine may reach it. Changes nothing, and blocks briefly.
///
/// # Errors
/// The rules cannot be read, which takes `CAP_NET_ADMIN`.
pub fn inspect(ports: &[Port]) -> Result<Report, Error> {
    report(None, ports).map_err(Error::doing("reading the rules of the firewalls"))
}

/// Like [`inspect`], for the interface that has an address.
///
/// # Errors
/// The same.
pub fn inspect_at(address: Ipv4Addr, ports: &[Port]) -> Result<Report, Error> {
    report(Some(address), ports).map_err(Error::doing("reading the rules of the firewalls"))
}

fn report(address: Option<Ipv4Addr>, ports: &[Port]) -> io::Result<Report> {
    let (tables, unread) = tables()?;
    let mut report = Report { active: Vec::new(), missing: unread.into_iter().collect() };
    if tables.is_empty() {
        return Ok(report);
    }
    let input = InputInterface::find(address)?;
    for table in &tables {
        let refuses = |base: &BaseChain| {
            let packet = Packet::new(base.hook, Protocol::Tcp.number(), input.interface.as_ref());
            table.trace(base, &packet, |_| true).is_dropped
        };
        if table.bases.iter().any(refuses) && !report.active.contains(&table.firewall()) {
            report.active.push(table.firewall());
        }
        let sources = input.sources(table);
        for base in table.bases.iter().filter(|base| base.hook == Hook::Input) {
            report
                .missing
                .extend(ports.iter().filter_map(|it| input.closed(table, base, it, &sources)));
        }
    }
    Ok(report)
}

/// Where the packets of other machines arrive.
struct InputInterface {
    interface: Option<Interface>,
    address: Option<Ipv4Addr>,
    /// Addresses in the ranges of pods. Rules for these ranges open no port for other machines.
    pods: Vec<Ipv4Addr>,
}

impl InputInterface {
    fn find(address: Option<Ipv4Addr>) -> io::Result<Self> {
        let socket = Socket::route()?;
        let (links, routes) = (link::all(&socket)?, route::all(&socket)?);
        let addresses = route::all_addresses(&socket)?;
        let holder = addresses.iter().find(|(_, other)| Some(*other) == address);
        let index = holder.map(|(index, _)| *index).or_else(|| uplink::main(&links, &routes));
        let first = addresses.iter().find(|(other, _)| Some(*other) == index).map(|(_, it)| *it);
        let is_own = |index: u32| links.iter().any(|link| link.index == index && link.is_own());
        let gateways = addresses.iter().filter(|(index, _)| is_own(*index)).map(|(_, it)| *it);
        let others = routes.iter().filter(|route| route.ours).map(|route| route.to.first());
        Ok(Self {
            interface: index.map(|index| Interface { index, name: socket.name(index) }),
            address: address.or(first),
            pods: gateways.chain(others).collect(),
        })
    }

    /// Addresses that other machines may have: this machine's own stands for its neighbours, and then come those for
    /// which the table has rules.
    fn sources(&self, table: &Table) -> Vec<Option<Ipv4Addr>> {
        let rules = table.chains.values().flatten().filter(|rule| rule.bridge().is_none());
        let rules = rules.filter(|rule| rule.verdicts.iter().any(|(_, it)| *it != Verdict::Drop));
        let ranges = rules.flat_map(|rule| &rule.conditions).flat_map(Condition::sources);
        let ranges = ranges.filter(|(first, last)| {
            !first.is_loopback() && !self.pods.iter().any(|pod| (first..=last).contains(&pod))
        });
        let named: BTreeSet<Ipv4Addr> = ranges.map(|(first, _)| first).take(MAX_SOURCES).collect();
        [self.address].into_iter().chain(named.into_iter().map(Some)).collect()
    }

    fn closed(
        &self,
        table: &Table,
        base: &BaseChain,
        port: &Port,
        sources: &[Option<Ipv4Addr>],
    ) -> Option<Missing> {
        let packet = Packet::new(Hook::Input, port.protocol.number(), self.interface.as_ref());
        let trace = |source, number| {
            let (destination, port) = (self.address, Some(number));
            table.trace(base, &Packet { source, destination, port, ..packet.clone() }, |_| true)
        };
        let is_closed = |number: &u16| sources.iter().all(|it| trace(*it, *number).is_dropped);
        let number = port.numbers.clone().find(is_closed)?;
        let (firewall, protocol, chain) = (table.firewall(), port.protocol, &base.name);
        let (colon, dash) = (port.written(':'), port.written('-'));
        let remedy = match &firewall {
            Firewall::Ufw => format!("ufw allow {colon}/{protocol}"),
            Firewall::Firewalld => {
                let zone = firewalld::zone(&trace(self.address, number));
                firewalld::permanent_command(zone, &format!("--add-port={port}"))
            }
            Firewall::Nftables(table) => {
                format!("nft insert rule {table} {chain} {protocol} dport {dash} accept")
            }
            Firewall::Iptables | Firewall::IptablesLegacy => {
                format!("{firewall} -I {chain} -p {protocol} --dport {colon} -j ACCEPT")
            }
        };
        let cause = format!("{firewall} blocks port {port}, for {}", port.purpose);
        Some(Missing { firewall, cause, remedy })
    }
}
