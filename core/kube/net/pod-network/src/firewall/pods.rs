//! Lets the packets of pods through the machine's firewalls.

use super::opening::{Opening, Traffic};
use super::ruleset::{Backend, BaseChain, Interface, Packet, Rule, Table};
use super::{Missing, Protocol, firewalld, legacy, tables};
use crate::kernel::{NFT_MSG_DELRULE, NFT_MSG_NEWRULE, NLM_F_APPEND, NLM_F_CREATE};
use crate::nftables::{CHAIN, RULE_EXPRESSIONS, RULE_HANDLE, RULE_USERDATA, TableId, transaction};
use crate::socket::Socket;
use crate::{Subnet, own_table};
use std::io;

/// The attribute with the handle of the rule before which a new one is inserted.
const RULE_POSITION: u16 = 6;

/// The pods of a cluster on this machine, as a firewall sees them.
#[derive(Debug)]
pub(super) struct Pods<'p> {
    pub(super) bridge: &'p Interface,
    pub(super) ranges: &'p [Subnet],
    /// The interface that leads to other machines.
    pub(super) uplink: Option<Interface>,
}

impl Pods<'_> {
    pub(super) fn openings(&self, base: &BaseChain) -> Vec<Opening<'_>> {
        let all = Opening::all(self.bridge, self.ranges).into_iter();
        all.filter(|opening| opening.hook() == base.hook).collect()
    }

    /// Packets for an opening, without addresses: only rules that refuse everything else apply to them.
    fn anonymous(&self, opening: &Opening<'_>) -> [Packet; 2] {
        [Protocol::Tcp, Protocol::Udp].map(|it| opening.packet(it.number(), self.uplink.as_ref()))
    }

    /// The same with addresses.
    pub(super) fn packets(&self, opening: &Opening<'_>) -> [Packet; 2] {
        let (source, destination) = match opening.traffic {
            Traffic::ToMachine => (self.ranges.first().copied(), self.ranges.first().copied()),
            _ => opening.ranges(),
        };
        self.anonymous(opening).map(|packet| packet.between(source, destination))
    }
}

/// Makes all firewalls accept what the pods behind a bridge send and receive. Returns the rules that are still missing.
pub(crate) fn admit(
    (index, name): (u32, &str),
    ranges: &[Subnet],
    uplink: Option<(u32, String)>,
) -> io::Result<Vec<Missing>> {
    let bridge = Interface { index, name: name.to_owned() };
    let uplink = uplink.map(|(index, name)| Interface { index, name });
    let pods = Pods { bridge: &bridge, ranges, uplink };
    let (mut found, unread) = tables()?;
    let (mut changed, mut errors) = (false, Vec::new());
    for table in &found {
        let opened = match firewalld::owns(table) {
            true => firewalld::admit(table, &pods),
            false => {
                table.bases.iter().try_fold(false, |any, it| Ok(open(table, it, &pods)? || any))
            }
        };
        changed |= !matches!(opened, Ok(false));
        errors.extend(opened.err().map(|error| (table.firewall(), error)));
    }
    if changed {
        found = tables()?.0;
    }
    let mut missing: Vec<Missing> = Vec::new();
    for mut rule in found.iter().flat_map(|table| missing_in(table, &pods)) {
        if let Some((_, error)) = errors.iter().find(|(firewall, _)| *firewall == rule.firewall) {
            rule.cause = format!("{}, and cannot be changed ({error})", rule.cause);
        }
        if !missing.iter().any(|other| other.remedy == rule.remedy) {
            missing.push(rule);
        }
    }
    Ok(missing.into_iter().chain(unread).collect())
}

/// Removes what [`admit`] has added for a bridge.
pub(crate) fn withdraw(bridge: &str) -> io::Result<()> {
    let (tables, _) = tables()?;
    for table in &tables {
        for base in &table.bases {
            let rules = table.rules(&base.name).iter();
            let own: Vec<&Rule> = rules.filter(|rule| rule.bridge() == Some(bridge)).collect();
            if !own.is_empty() {
                replace(table, &base.name, &own, 0, &[])?;
            }
        }
    }
    firewalld::withdraw(bridge, tables.iter().any(firewalld::owns))
}

/// Keeps the rules for pods in a base chain: after those that are meant for particular packets, and before the one that
/// refuses the rest. Returns whether the chain has changed.
fn open(table: &Table, base: &BaseChain, pods: &Pods<'_>) -> io::Result<bool> {
    let (rules, wanted) = (table.rules(&base.name), pods.openings(base));
    let is_own = |rule: &Rule| rule.bridge() == Some(pods.bridge.name.as_str());
    let own: Vec<&Rule> = rules.iter().filter(|rule| is_own(rule)).collect();
    let packets = wanted.iter().flat_map(|opening| pods.anonymous(opening));
    let traces = packets.map(|packet| table.trace(base, &packet, |rule| rule.bridge().is_none()));
    let refusal = traces.filter(|trace| trace.is_dropped).map(|trace| trace.at).min();
    if refusal.is_none() && !base.drops && own.is_empty() {
        return Ok(false);
    }
    // From here on ufw logs packets as blocked.
    let logs = rules.iter().position(|rule| rule.jumps_to(|chain| chain.starts_with("ufw-after-")));
    let end = refusal.into_iter().chain(logs).min().unwrap_or(rules.len());
    // Those of other clusters may stand in between.
    let last = rules[..end].iter().rev().take_while(|rule| rule.bridge().is_some());
    let is_placed = refusal.is_none() || last.filter(|rule| is_own(rule)).count() == own.len();
    let comments = own.iter().map(|rule| rule.comment.clone());
    if is_placed && comments.eq(wanted.iter().map(Opening::comment)) {
        return Ok(false);
    }
    replace(table, &base.name, &own, end, &wanted).map(|()| true)
}

/// Deletes rules of a chain, and inserts new ones before the rule that is at an index now.
fn replace(
    table: &Table,
    chain: &str,
    former: &[&Rule],
    at: usize,
    new: &[Opening<'_>],
) -> io::Result<()> {
    let (before, after) = table.rules(chain).split_at(at);
    let stays = |rule: &&Rule| !former.contains(rule);
    let Backend::Nftables { family } = table.backend else {
        return legacy::replace(chain, before.iter().filter(stays).count(), new, former);
    };
    let id = TableId { family, name: &table.name };
    let next = after.iter().find(stays);
    let flags = NLM_F_CREATE | if next.is_some() { 0 } else { NLM_F_APPEND };
    Socket::filter()?.execute(&transaction(|mut batch| {
        for rule in former {
            batch = id.message(batch, NFT_MSG_DELRULE, 0, |of| {
                of.text(CHAIN, chain);
                of.put(RULE_HANDLE, &rule.handle.to_be_bytes());
            });
        }
        for opening in new {
            batch = id.message(batch, NFT_MSG_NEWRULE, flags, |of| {
                of.text(CHAIN, chain);
                if let Some(next) = next {
                    of.put(RULE_POSITION, &next.handle.to_be_bytes());
                }
                of.nest(RULE_EXPRESSIONS, |of| opening.write(of, family));
                of.put(RULE_USERDATA, &own_table::comment(&opening.comment()));
            });
        }
        batch
    }))
}

/// The rules for pods that a table lacks.
fn missing_in(table: &Table, pods: &Pods<'_>) -> Vec<Missing> {
    let lacks = |base: &BaseChain, opening: Opening<'_>| {
        let traces = pods.packets(&opening).map(|packet| table.trace(base, &packet, |_| true));
        let trace = traces.into_iter().find(|trace| trace.is_dropped)?;
        let firewall = table.firewall();
        let remedy = match firewalld::owns(table) {
            true => firewalld::command(&opening, pods, &trace),
            false => opening.command(&firewall, &base.name),
        };
        let cause = format!("{firewall} blocks {}", opening.description());
        Some(Missing { firewall, cause, remedy })
    };
    let mut missing = Vec::new();
    for base in &table.bases {
        missing.extend(pods.openings(base).into_iter().filter_map(|it| lacks(base, it)));
    }
    missing
}
