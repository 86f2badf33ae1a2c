//! Drops what a pod sends under an address that is not its own.
//!
//! Policies judge callers by their addresses, and a pod with `CAP_NET_RAW` can write any: that of its node, of a pod
//! that is admitted, or, in an ARP message, of a pod whose packets it wants. So the bridge accepts from each port only
//! IPv4 and ARP with the two addresses that belong to it.
//!
//! ```text
//! table bridge quorate-10-20-sources-10.20.1.0
//!   ports    the name of the port of each address in the node's range
//!   senders  port . MAC address . IP address
//! ```
//!
//! Invariant: the sets cover the whole range, so a pod is guarded from its first packet on, and costs no change of them.

use crate::Subnet;
use crate::kernel::NFTA_SET_USERDATA;
use crate::link::{hardware, port};
use crate::nftables::{
    ADDRESS, ARP, ETHER_TYPE, INPUT_NAME, IPV4, Is, NETWORK, PREROUTING, SOURCE, Verdict,
    compare_meta, interface_name, load, load_meta, look_up, verdict,
};
use crate::own_table::{BRIDGES, OwnTable};
use std::io;
use std::net::Ipv4Addr;

const PORTS: &str = "ports";
const SENDERS: &str = "senders";
/// A priority before the detour for Services.
const PRIORITY: i32 = -400;

/// Data types as `nft` shows them.
const INTERFACE: u32 = 41;
const MAC_ADDRESS: u32 = 9;
/// Each protocol with the offset of the sender's IP address in its header.
const PROTOCOLS: [(u16, u32); 2] = [(IPV4, SOURCE), (ARP, 14)];
/// The header of the link layer, and the offset and length of the sender's MAC address in it.
const LINK: u32 = 0;
const SENDER: (u32, u32) = (6, 6);
/// The first of the registers of four bytes.
const KEY: u32 = 8;

/// Guards the ports of a node's range of pods.
pub(crate) fn set(bridge: &str, pods: Subnet) -> io::Result<()> {
    let name = name(bridge, pods);
    let addresses = || (pods.first().to_bits()..=pods.last().to_bits()).map(Ipv4Addr::from_bits);
    let mut table = OwnTable::in_family(BRIDGES, &name);
    let ports = addresses().map(|address| interface_name(&port(address)));
    table.keys(PORTS, INTERFACE, ports, |of| {
        // The byte order of the keys, which `nft` needs to show names.
        of.put(NFTA_SET_USERDATA, &[&[0, 4][..], &1_u32.to_ne_bytes()].concat());
    });
    let kind = (INTERFACE << 6 | MAC_ADDRESS) << 6 | ADDRESS;
    table.keys(SENDERS, kind, addresses().map(sender), |_| {});
    table.chain("in", "filter", PREROUTING, PRIORITY);
    for (protocol, offset) in PROTOCOLS {
        table.rule(|of| {
            compare_meta(of, ETHER_TYPE, Is::Equal, &protocol.to_be_bytes());
            load_meta(of, KEY, INPUT_NAME);
            load(of, KEY + 4, LINK, SENDER);
            load(of, KEY + 6, NETWORK, (offset, 4));
            look_up(of, SENDERS, KEY, None);
            verdict(of, Verdict::Accept);
        });
    }
    table.rule(|of| {
        load_meta(of, 1, INPUT_NAME);
        look_up(of, PORTS, 1, None);
        verdict(of, Verdict::Drop);
    });
    table.set()
}

/// A key of the set of senders. Each part is padded to a multiple of four bytes.
fn sender(address: Ipv4Addr) -> [u8; 28] {
    let mut key = [0; 28];
    key[..16].copy_from_slice(&interface_name(&port(address)));
    key[16..22].copy_from_slice(&hardware(address));
    key[24..].copy_from_slice(&address.octets());
    key
}

/// What the names of these tables begin with, for all nodes on a bridge.
pub(crate) fn prefix(bridge: &str) -> String {
    format!("{bridge}-sources-")
}

/// The name of a node's table.
pub(crate) fn name(bridge: &str, pods: Subnet) -> String {
    format!("{}{}", prefix(bridge), pods.first())
}
