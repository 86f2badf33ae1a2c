//! Keeps programs of the machine from answering at the addresses of Services.
//!
//! The ranges of Services are local to the machine, so a program that listens on all addresses would get every
//! connection that no rule translates: to a port that no Service has, or before there are rules. These rules refuse
//! such connections. They depend on no Service and no process, and last as long as the network of the pods.
//!
//! ```text
//! table ip quorate-10-20-shield
//!   chain received   ip daddr 10.20.128.0/17 ct state new socket wildcard 1 reject
//! ```

use super::TCP;
use crate::Subnet;
use crate::filter::is_in;
use crate::message::Attributes;
use crate::nftables::{
    DESTINATION, INPUT, IS_NEW, Is, PROTOCOL_OF_TRANSPORT, STATE, big, compare, compare_meta,
    expression, numeric, tracked,
};
use crate::own_table::OwnTable;
use std::io;

/// The key of a socket that says whether it is bound to all addresses.
const WILDCARD: u32 = 2;
/// How a packet is rejected, and the ICMP code for a closed port.
const BY_ICMP: u32 = 0;
const BY_RESET: u32 = 1;
const PORT_UNREACHABLE: u8 = 3;

/// Protects exactly these ranges of the cluster with this bridge. Changes nothing if they are protected already.
pub(crate) fn shield(bridge: &str, ranges: &[Subnet]) -> io::Result<()> {
    let name = name(bridge);
    let mut table = OwnTable::new(&name);
    table.chain("received", "filter", INPUT, 0);
    for range in ranges {
        for is_tcp in [true, false] {
            table.rule(|of| {
                match_wildcard_socket(of, *range);
                reject(of, is_tcp);
            });
        }
    }
    table.set()
}

/// Ends a rule for TCP, or for all other protocols: answers as a closed port does.
pub(crate) fn reject(of: &mut Attributes<'_>, is_tcp: bool) {
    compare_meta(of, PROTOCOL_OF_TRANSPORT, if is_tcp { Is::Equal } else { Is::Other }, &[TCP]);
    expression(of, "reject", |of| {
        big(of, 1, if is_tcp { BY_RESET } else { BY_ICMP });
        of.put(2, &[PORT_UNREACHABLE]);
    });
}

/// Continues a rule if a new connection to the range is about to reach a socket that is bound to all addresses.
pub(crate) fn match_wildcard_socket(of: &mut Attributes<'_>, range: Subnet) {
    is_in(of, DESTINATION, Is::Equal, range);
    tracked(of, STATE, IS_NEW);
    numeric(of, "socket", &[(1, WILDCARD), (2, 1)]);
    compare(of, Is::Equal, &[1]);
}

/// The name of a cluster's table.
pub(super) fn name(bridge: &str) -> String {
    format!("{bridge}-shield")
}
