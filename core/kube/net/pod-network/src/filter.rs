//! Rules of nftables for packets between pods and addresses beyond the cluster: they are masqueraded, and TCP is told
//! how large its segments may be.

use crate::message::Attributes;
use crate::nftables::{
    DESTINATION, FORWARD, Is, NETWORK, POSTROUTING, PROTOCOL_OF_TRANSPORT, SOURCE, SOURCE_NAT,
    TRANSPORT, compare, compare_meta, expression, load, mask, numbers, numeric,
};
use crate::own_table::OwnTable;
use crate::{ClusterCidrs, Subnet};
use std::io;

/// The priority of rules that change packets.
const MANGLE: i32 = -150;

/// The number of TCP, the offset of its flags, and the flag of a connection's first packets.
const TCP: u8 = 6;
const FLAGS: u32 = 13;
const SYN: u8 = 2;

/// Sets the rules for a cluster's ranges, in a table of this name.
pub(crate) fn translate(name: &str, cidrs: &ClusterCidrs) -> io::Result<()> {
    let mut table = OwnTable::new(name);
    table.chain("out", "nat", POSTROUTING, SOURCE_NAT);
    for range in cidrs.all() {
        table.rule(|of| {
            is_in(of, SOURCE, Is::Equal, range);
            cidrs.all().for_each(|inside| is_in(of, DESTINATION, Is::Other, inside));
            expression(of, "masq", |_| {});
        });
    }
    table.chain("segments", "filter", FORWARD, MANGLE);
    for (side, &range) in cidrs.pods().iter().flat_map(|it| [(SOURCE, it), (DESTINATION, it)]) {
        table.rule(|of| {
            is_in(of, side, Is::Equal, range);
            clamp_segments(of);
        });
    }
    table.set()
}

/// Lowers the maximum segment size that a connection announces to what its route carries: a VPN or a second interface
/// may have a smaller MTU than the pods, and the ICMP messages that would tell the other side are often lost. This is
/// `tcp flags syn tcp option maxseg size set rt mtu`.
fn clamp_segments(of: &mut Attributes<'_>) {
    compare_meta(of, PROTOCOL_OF_TRANSPORT, Is::Equal, &[TCP]);
    load(of, 1, TRANSPORT, (FLAGS, 1));
    mask(of, [SYN]);
    compare(of, Is::Other, &[0]);
    numeric(of, "rt", &[(1, 1), (2, 3)]);
    numeric(of, "byteorder", &[(1, 1), (2, 1), (3, 1), (4, 2), (5, 2)]);
    expression(of, "exthdr", |of| {
        of.put(2, &[2]);
        numbers(of, &[(3, 2), (4, 2), (6, 1), (7, 1)]);
    });
}

/// Continues a rule if the packet's address (`side`) is in a range, or if it is not.
pub(crate) fn is_in(of: &mut Attributes<'_>, side: u32, is: Is, range: Subnet) {
    load(of, 1, NETWORK, (side, 4));
    mask(of, range.mask().octets());
    compare(of, is, &range.first().octets());
}
