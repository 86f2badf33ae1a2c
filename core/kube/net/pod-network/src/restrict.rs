//! Firewall rules in a pod's own network namespace: who may connect to it, and to whom it may connect.
//!
//! They are in the pod's namespace because all its packets pass there, wherever they come from: a bridge carries
//! packets between pods of one machine past all other rules. A program in the pod that has `CAP_NET_ADMIN` can remove
//! them.
//!
//! ```text
//! table inet quorate
//!   chain ingress  what the pod receives: from itself, from its node, answers, and what is allowed; nothing else
//!   chain egress   the same for what it sends
//! ```

pub(crate) mod raw;

use crate::kernel::{
    AF_INET, NFPROTO_INET, NFT_MSG_NEWCHAIN, NFT_MSG_NEWSET, NFT_MSG_NEWSETELEM, NFT_SET_CONSTANT,
    NFT_SET_ELEM_INTERVAL_END, NFT_SET_INTERVAL, NFTA_SET_ELEM_FLAGS, NFTA_SET_ELEM_KEY,
    NFTA_SET_FLAGS, NFTA_SET_ID, NFTA_SET_KEY_LEN, NFTA_SET_KEY_TYPE, NFTA_SET_NAME, NLM_F_CREATE,
};
use crate::link::LOOPBACK;
use crate::message::{Attributes, Batch, Fill};
use crate::network::POD_INTERFACE;
use crate::nftables::{
    ADDRESS, CHAIN_HOOK, CHAIN_NAME, CHAIN_POLICY, CHAIN_TYPE, ESTABLISHED_OR_RELATED, IPV4, Is,
    LIST_ELEMENT, NETWORK, PROTOCOL_OF_NETWORK, PROTOCOL_OF_TRANSPORT, STATE, TRANSPORT, TableId,
    Verdict, big, compare, compare_meta, load, look_up, tracked, transaction, verdict,
};
use crate::own_table::MAX_ELEMENTS;
use crate::socket::Socket;
use std::io;
use std::net::Ipv4Addr;

const POD_TABLE: TableId<'_> = TableId { family: NFPROTO_INET, name: "quorate" };

/// What a pod may receive and send.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restrictions {
    /// Who may connect to the pod; `None` for everybody.
    pub ingress: Option<Vec<Exception>>,
    /// To whom the pod may connect; `None` for everybody.
    pub egress: Option<Vec<Exception>>,
}

/// Connections that are allowed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exception {
    /// Ranges of addresses of the other end, each with its first and last address. They are sorted, and neither overlap
    /// nor adjoin. `None` for all addresses.
    pub peers: Option<Vec<(Ipv4Addr, Ipv4Addr)>>,
    /// Ranges of destination ports, each with the number of its protocol, such as 6 for TCP; `None` for all protocols.
    pub ports: Option<Vec<(u8, u16, u16)>>,
}

/// What differs between received and sent packets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Side<'a> {
    table: TableId<'a>,
    chain: &'a str,
    /// The netfilter hook.
    hook: u32,
    /// The key of the interface on which packets arrive or leave.
    interface: u32,
    /// The offset of the other end's address in an IPv4 header.
    peer: u32,
}

const INGRESS: Side<'_> =
    Side { table: POD_TABLE, chain: "ingress", hook: 1, interface: 4, peer: 12 };
const EGRESS: Side<'_> = Side { chain: "egress", hook: 3, interface: 5, peer: 16, ..INGRESS };

impl<'a> Side<'a> {
    /// A regular chain of one of the machine's tables for IPv4.
    pub(crate) fn in_chain(table: TableId<'a>, chain: &'a str, peer: u32) -> Self {
        Self { table, chain, peer, ..INGRESS }
    }

    /// The name of the set with the peers of an exception.
    pub(crate) fn set(self, number: usize) -> String {
        format!("{}-{number}", self.chain)
    }
}

/// Replaces all rules in the namespace of the calling thread at once. Open connections stay.
pub(crate) fn set(rules: &Restrictions) -> io::Result<()> {
    let sides = [(INGRESS, &rules.ingress), (EGRESS, &rules.egress)];
    let all = sides.into_iter().filter_map(|(side, all)| Some((side, all.as_ref()?)));
    replace(POD_TABLE, |batch| {
        all.fold(batch, |batch, (side, exceptions)| {
            let batch = rule(chain(batch, side), side, |of| is_loopback(of, side, Is::Equal));
            let batch = rule(batch, side, |of| {
                // Connections that were accepted before, including responses.
                tracked(of, STATE, ESTABLISHED_OR_RELATED);
            });
            allow_all(batch, side, exceptions)
        })
    })
}

/// Deletes a table, and adds other content in the same transaction.
fn replace(table: TableId<'_>, content: impl FnOnce(Batch) -> Batch) -> io::Result<()> {
    Socket::filter()?.execute(&transaction(|batch| content(table.discard(batch))))
}

/// A chain that drops what no rule accepts, and its table.
fn chain(batch: Batch, side: Side<'_>) -> Batch {
    side.table.message(side.table.create(batch), NFT_MSG_NEWCHAIN, NLM_F_CREATE, |of| {
        of.text(CHAIN_NAME, side.chain);
        of.text(CHAIN_TYPE, "filter");
        of.nest(CHAIN_HOOK, |of| {
            big(of, 1, side.hook);
            big(of, 2, 0);
            if side.table.family == raw::NETDEV {
                of.text(3, POD_INTERFACE);
            }
        });
        big(of, CHAIN_POLICY, Verdict::Drop as u32);
    })
}

fn is_loopback(of: &mut Attributes<'_>, side: Side<'_>, is: Is) {
    compare_meta(of, side.interface, is, &LOOPBACK.to_ne_bytes());
}

pub(crate) fn allow_all(batch: Batch, side: Side<'_>, exceptions: &[Exception]) -> Batch {
    exceptions
        .iter()
        .enumerate()
        .fold(batch, |batch, (number, exception)| allow(batch, side, &side.set(number), exception))
}

/// A rule that accepts the packets for which all expressions hold.
fn rule(batch: Batch, side: Side<'_>, steps: impl Fill) -> Batch {
    side.table.rule(batch, side.chain, |of| {
        steps(of);
        verdict(of, Verdict::Accept);
    })
}

/// The rules for one exception: one for each range of ports.
fn allow(batch: Batch, side: Side<'_>, set: &str, exception: &Exception) -> Batch {
    let batch = match &exception.peers {
        Some(peers) => addresses(batch, side, set, peers),
        None => batch,
    };
    let ports = exception.ports.as_ref().map(|ports| ports.iter().copied().map(Some).collect());
    let ports: Vec<Option<(u8, u16, u16)>> = ports.unwrap_or_else(|| vec![None]);
    ports.into_iter().fold(batch, |batch, port| {
        rule(batch, side, |of| {
            if side.table.family == raw::NETDEV {
                raw::has_type(of, IPV4);
            } else if side.table.family == NFPROTO_INET && exception.peers.is_some() {
                compare_meta(of, PROTOCOL_OF_NETWORK, Is::Equal, &[AF_INET]);
            }
            if exception.peers.is_some() {
                load(of, 1, NETWORK, (side.peer, 4));
                look_up(of, set, 1, None);
            }
            if let Some((protocol, first, last)) = port {
                compare_meta(of, PROTOCOL_OF_TRANSPORT, Is::Equal, &[protocol]);
                // The destination port is the second number of the header.
                load(of, 1, TRANSPORT, (2, 2));
                compare(of, Is::AtLeast, &first.to_be_bytes());
                compare(of, Is::AtMost, &last.to_be_bytes());
            }
        })
    })
}

/// A set of address ranges.
pub(crate) fn addresses(
    batch: Batch,
    side: Side<'_>,
    name: &str,
    ranges: &[(Ipv4Addr, Ipv4Addr)],
) -> Batch {
    let batch = side.table.message(batch, NFT_MSG_NEWSET, NLM_F_CREATE, |of| {
        of.text(NFTA_SET_NAME, name);
        big(of, NFTA_SET_FLAGS, NFT_SET_CONSTANT | NFT_SET_INTERVAL);
        big(of, NFTA_SET_KEY_TYPE, ADDRESS);
        big(of, NFTA_SET_KEY_LEN, 4);
        big(of, NFTA_SET_ID, 1);
    });
    ranges.chunks(MAX_ELEMENTS).fold(batch, |batch, ranges| {
        side.table.elements(batch, (NFT_MSG_NEWSETELEM, NLM_F_CREATE), name, |of| {
            for (first, last) in ranges {
                element(of, *first, false);
                // A range ends with the first address after it. There is none after the last of all addresses.
                if let Some(end) = last.to_bits().checked_add(1) {
                    element(of, Ipv4Addr::from_bits(end), true);
                }
            }
        })
    })
}

fn element(of: &mut Attributes<'_>, address: Ipv4Addr, end: bool) {
    of.nest(LIST_ELEMENT, |of| {
        of.nest(NFTA_SET_ELEM_KEY, |of| of.put(1, &address.octets()));
        if end {
            big(of, NFTA_SET_ELEM_FLAGS, NFT_SET_ELEM_INTERVAL_END);
        }
    });
}
