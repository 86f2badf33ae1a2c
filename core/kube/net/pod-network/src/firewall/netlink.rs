//! Reads the rules of nftables, which include those of `iptables-nft`. The constants are those of
//! `linux/netfilter/nf_tables.h`.

use super::ruleset::{Backend, BaseChain, Condition, Field, Hook, Range, Rule, Table, Verdict};
use super::{firewalld, xtables};
use crate::kernel::{
    AF_INET, NFPROTO_INET, NFT_MSG_GETRULE, NFT_MSG_GETSETELEM, NFT_SET_ELEM_INTERVAL_END,
    NFTA_SET_ELEM_DATA, NFTA_SET_ELEM_FLAGS, NFTA_SET_ELEM_KEY, NFTA_SET_ELEM_LIST_ELEMENTS,
    NFTA_SET_ELEM_LIST_SET,
};
use crate::message::{array, attributes, part, text};
use crate::nftables::{
    CHAIN, CHAIN_HOOK, CHAIN_NAME, CHAIN_POLICY, CHAIN_TYPE, DESTINATION, FORWARD, INPUT, NETWORK,
    OUTPUT, PROTOCOL_OF_NETWORK, PROTOCOL_OF_TRANSPORT, RULE_EXPRESSIONS, RULE_HANDLE, SOURCE,
    TABLE, TRANSPORT,
};
use crate::own_table::{self, GET_CHAINS, PREFIX, dump};
use crate::socket::Socket;
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::io;

/// The tables of others that filter IPv4 packets.
pub(super) fn tables() -> io::Result<Vec<Table>> {
    // These mean that the kernel has no nftables.
    let absent = [Errno::PROTONOSUPPORT, Errno::OPNOTSUPP, Errno::INVAL];
    match read() {
        Err(error) if Errno::from_io_error(&error).is_some_and(|it| absent.contains(&it)) => {
            Ok(Vec::new())
        }
        read => read,
    }
}

/// The tables and names of this crate's base chains.
pub(super) fn own_chains() -> io::Result<Vec<(String, String)>> {
    let chains = dump(&Socket::filter()?, GET_CHAINS, AF_INET, &[])?;
    let bases = chains.iter().filter(|(_, chain)| part(chain, CHAIN_HOOK).is_some());
    let names = bases.map(|(_, chain)| (text(chain, TABLE), text(chain, CHAIN_NAME)));
    Ok(names.filter(|(table, _)| table.starts_with(PREFIX)).collect())
}

fn read() -> io::Result<Vec<Table>> {
    let socket = Socket::filter()?;
    let mut bases: BTreeMap<(u8, String), Vec<BaseChain>> = BTreeMap::new();
    for (family, chain) in dump(&socket, GET_CHAINS, 0, &[])? {
        let table = text(&chain, TABLE);
        if matches!(family, AF_INET | NFPROTO_INET)
            && !table.starts_with(PREFIX)
            && table != firewalld::BLOCKADE
            && let Some(base) = base_chain(&chain)
        {
            bases.entry((family, table)).or_default().push(base);
        }
    }
    let table = |((family, name), bases): ((u8, String), _)| -> io::Result<Table> {
        let reader = Reader { socket: &socket, family, table: &name };
        let mut chains: BTreeMap<String, Vec<Rule>> = BTreeMap::new();
        for (_, rule) in dump(&socket, NFT_MSG_GETRULE, family, &[(TABLE, &name)])? {
            chains.entry(text(&rule, CHAIN)).or_default().push(reader.rule(&rule)?);
        }
        Ok(Table { backend: Backend::Nftables { family }, name, bases, chains })
    };
    bases.into_iter().map(table).collect()
}

fn base_chain(chain: &[u8]) -> Option<BaseChain> {
    let hook = match number(part(chain, CHAIN_HOOK)?, 1)? {
        INPUT => Hook::Input,
        FORWARD => Hook::Forward,
        OUTPUT => Hook::Output,
        _ => return None,
    };
    let (name, drops) = (text(chain, CHAIN_NAME), number(chain, CHAIN_POLICY) == Some(0));
    (text(chain, CHAIN_TYPE) == "filter").then_some(BaseChain { name, hook, drops })
}

/// What a register holds: some bits of a field.
#[derive(Clone, Debug)]
struct Loaded {
    field: Field,
    mask: Vec<u8>,
}

impl Loaded {
    fn whole(field: Field) -> Self {
        Self { field, mask: Vec::new() }
    }

    fn within(&self, ranges: Vec<Range>) -> Condition {
        Condition { mask: self.mask.clone(), ..Condition::within(self.field, ranges) }
    }
}

/// Reads the rules of one table.
struct Reader<'r> {
    socket: &'r Socket,
    family: u8,
    table: &'r str,
}

impl Reader<'_> {
    /// Translates the expressions of a rule. `nft` and `iptables` test each value right after they have loaded it into
    /// register 1, and use others only to concatenate values, which is not understood here.
    fn rule(&self, message: &[u8]) -> io::Result<Rule> {
        let handle = part(message, RULE_HANDLE).and_then(|it| array(it, 0));
        let handle = handle.map_or(0, u64::from_be_bytes);
        let mut rule = Rule { handle, comment: own_table::comment_of(message), ..Rule::default() };
        let mut loaded = Loaded::whole(Field::Unknown);
        for (_, expression) in attributes(part(message, RULE_EXPRESSIONS).unwrap_or_default()) {
            let (name, data) = (text(expression, 1), part(expression, 2).unwrap_or_default());
            match name.as_str() {
                "meta" | "payload" | "ct" | "fib" => loaded = Loaded::whole(field(&name, data)),
                "bitwise" => match (value(data, 4), value(data, 5)) {
                    (Some(mask), Some(xor)) if xor.iter().all(|byte| *byte == 0) => {
                        loaded.mask = mask;
                    }
                    _ => loaded.field = Field::Unknown,
                },
                "cmp" => rule.conditions.push(comparison(&loaded, data)),
                "range" => {
                    let range = value(data, 3).zip(value(data, 4)).into_iter().collect();
                    rule.conditions
                        .push(loaded.within(range).negated_if(number(data, 2) == Some(1)));
                }
                "lookup" => self.look_up(&loaded, data, &mut rule)?,
                "immediate" => {
                    rule.verdicts.extend(part(data, 2).and_then(verdict).map(|it| (None, it)));
                }
                "match" => xtables::add(&mut rule, &text(data, 1), number(data, 2), part(data, 3)),
                "reject" => rule.verdicts.push((None, Verdict::Drop)),
                "target" if text(data, 1) == "REJECT" => rule.verdicts.push((None, Verdict::Drop)),
                "counter" | "log" | "objref" | "target" => {}
                _ => rule.conditions.push(Condition::unknown()),
            }
        }
        Ok(rule)
    }

    /// Adds a set as a condition, or a map as verdicts.
    fn look_up(&self, loaded: &Loaded, data: &[u8], rule: &mut Rule) -> io::Result<()> {
        let into = number(data, 3);
        if loaded.field == Field::Unknown || into.is_some_and(|register| register != 0) {
            rule.conditions.push(Condition::unknown());
            return Ok(());
        }
        let elements = self.elements(&text(data, 1))?.into_iter();
        if into.is_some() {
            let each = |(range, verdict): (Range, Option<Verdict>)| {
                Some((Some(loaded.within(vec![range])), verdict?))
            };
            rule.verdicts.extend(elements.filter_map(each));
        } else {
            let within = loaded.within(elements.map(|(range, _)| range).collect());
            rule.conditions.push(within.negated_if(number(data, 5) == Some(1)));
        }
        Ok(())
    }

    /// The elements of a set or a map of verdicts.
    fn elements(&self, set: &str) -> io::Result<Vec<(Range, Option<Verdict>)>> {
        let named = [(TABLE, self.table), (NFTA_SET_ELEM_LIST_SET, set)];
        let mut bounds = Vec::new();
        for (_, list) in dump(self.socket, NFT_MSG_GETSETELEM, self.family, &named)? {
            let list = part(&list, NFTA_SET_ELEM_LIST_ELEMENTS).unwrap_or_default();
            bounds.extend(attributes(list).filter_map(|(_, element)| {
                let flags = number(element, NFTA_SET_ELEM_FLAGS).unwrap_or(0);
                let verdict = part(element, NFTA_SET_ELEM_DATA).and_then(verdict);
                let starts = flags & NFT_SET_ELEM_INTERVAL_END == 0;
                Some((value(element, NFTA_SET_ELEM_KEY)?, starts, verdict))
            }));
        }
        bounds.sort_by(|one, other| (&one.0, one.1).cmp(&(&other.0, other.1)));
        // In a set of ranges, each ends before the next element.
        let has_ranges = bounds.iter().any(|(_, starts, _)| !starts);
        let starts = bounds.iter().enumerate().filter(|(_, (_, starts, _))| *starts);
        let ranges = starts.map(|(at, (first, _, verdict))| {
            let last = match bounds.get(at + 1) {
                _ if !has_ranges => first.clone(),
                Some((next, ..)) => before(next),
                None => vec![0xff; first.len()],
            };
            ((first.clone(), last), verdict.clone())
        });
        Ok(ranges.collect())
    }
}

/// The field that an expression loads into register 1.
fn field(name: &str, data: &[u8]) -> Field {
    let [register, key, third, fourth] = [1, 2, 3, 4].map(|kind| number(data, kind));
    match (name, key.unwrap_or(u32::MAX), third, fourth) {
        _ if register != Some(1) => Field::Unknown,
        ("meta", 4, ..) => Field::InputIndex,
        ("meta", 5, ..) => Field::OutputIndex,
        ("meta", 6, ..) => Field::InputName,
        ("meta", 7, ..) => Field::OutputName,
        ("meta", PROTOCOL_OF_NETWORK, ..) => Field::Family,
        ("meta", PROTOCOL_OF_TRANSPORT, ..) | ("payload", NETWORK, Some(9), Some(1)) => {
            Field::Protocol
        }
        ("payload", NETWORK, Some(SOURCE), Some(..=4)) => Field::Source,
        ("payload", NETWORK, Some(DESTINATION), Some(..=4)) => Field::Destination,
        ("payload", TRANSPORT, Some(2), Some(2)) => Field::Port,
        ("payload", TRANSPORT, Some(13), Some(1)) => Field::TcpFlags,
        ("ct", 0, ..) => Field::State,
        // `fib daddr type`, with or without the interface.
        ("fib", 3, Some(2 | 10), _) => Field::DestinationType,
        _ => Field::Unknown,
    }
}

fn comparison(loaded: &Loaded, data: &[u8]) -> Condition {
    let Some(value) = value(data, 3) else { return Condition::unknown() };
    let (least, most) = (vec![0; value.len()], vec![0xff; value.len()]);
    // The operators are ==, !=, <, <=, > and >=.
    let (range, negated) = match number(data, 2) {
        Some(operator @ (0 | 1)) => ((value.clone(), value), operator == 1),
        Some(operator @ (2 | 5)) => ((value, most), operator == 2),
        operator => ((least, value), operator == Some(4)),
    };
    loaded.within(vec![range]).negated_if(negated)
}

fn verdict(data: &[u8]) -> Option<Verdict> {
    let verdict = part(data, 2)?;
    Some(match number(verdict, 1)?.cast_signed() {
        0 => Verdict::Drop,
        1 => Verdict::Accept,
        -3 => Verdict::Jump(text(verdict, 2)),
        -4 => Verdict::Goto(text(verdict, 2)),
        -5 => Verdict::Return,
        _ => return None,
    })
}

fn number(data: &[u8], kind: u16) -> Option<u32> {
    array(part(data, kind)?, 0).map(u32::from_be_bytes)
}

/// The constant in an attribute.
fn value(data: &[u8], kind: u16) -> Option<Vec<u8>> {
    part(part(data, kind)?, 1).map(<[u8]>::to_vec)
}

/// The number before a big-endian one.
fn before(number: &[u8]) -> Vec<u8> {
    let mut less = number.to_vec();
    for byte in less.iter_mut().rev() {
        *byte = byte.wrapping_sub(1);
        if *byte != 0xff {
            break;
        }
    }
    less
}
