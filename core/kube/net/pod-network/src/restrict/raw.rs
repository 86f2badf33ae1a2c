//! Holds a pod with `CAP_NET_RAW` to its egress rules.
//!
//! A packet socket hands frames to the interface, past the hooks of IP. And a packet that the pod sends to itself under
//! a foreign address would make what it then sends to that address pass for a response.
//!
//! ```text
//! table netdev quorate
//!   chain egress   what IP has routed and so has judged, ARP, and what is allowed; nothing else
//! table ip quorate-loopback
//!   chain in       labels the connections that begin on the loopback interface
//!   chain out      does the same, and keeps them there
//! ```
//!
//! The frames of an `AF_XDP` socket pass no hook of the pod's namespace at all.

use super::{EGRESS, Exception, INGRESS, Side, allow_all, chain, is_loopback, replace, rule};
use crate::message::Attributes;
use crate::nftables::{
    ARP, ETHER_TYPE, INPUT, IS_NEW, Is, POSTROUTING, STATE, TableId, Verdict, compare,
    compare_meta, constant, load, mask, numeric, tracked, verdict,
};
use crate::own_table::{self, OwnTable};
use rustix::io::Errno;
use std::io;

/// The family of tables for single interfaces. Its hook for egress came with Linux 5.16.
pub(super) const NETDEV: u8 = 5;
const FRAMES: Side<'_> =
    Side { table: TableId { family: NETDEV, ..EGRESS.table }, hook: 1, ..EGRESS };
const LOOPBACK_TABLE: &str = "quorate-loopback";

/// The key of the realm of a packet's route.
const REALM: u32 = 13;
/// The key of a connection's labels, and one of these.
const LABELS: u32 = 13;
const LABEL: [u8; 16] = (1_u128 << 81).to_ne_bytes();

/// Replaces these rules in the namespace of the calling thread. Returns whether the kernel has all that they need.
pub(crate) fn set(egress: Option<&[Exception]>) -> io::Result<bool> {
    let is_supported = |set: io::Result<()>| match set.as_ref().map_err(Errno::from_io_error) {
        Err(Some(Errno::OPNOTSUPP | Errno::AFNOSUPPORT | Errno::NOENT)) => Ok(false),
        _ => set.map(|()| true),
    };
    Ok(is_supported(filter_frames(egress))? & is_supported(confine_loopback(egress.is_some()))?)
}

fn filter_frames(egress: Option<&[Exception]>) -> io::Result<()> {
    replace(FRAMES.table, |batch| {
        let Some(exceptions) = egress else { return batch };
        // Only a packet with a route has a realm. A mark would prove nothing: `CAP_NET_RAW` may set it.
        let batch = rule(chain(batch, FRAMES), FRAMES, |of| {
            compare_meta(of, REALM, Is::AtLeast, &[0; 4]);
        });
        allow_all(rule(batch, FRAMES, |of| has_type(of, ARP)), FRAMES, exceptions)
    })
}

/// The rules parse a frame as its sender names it, and the receiver as its header says, so both have to agree.
pub(super) fn has_type(of: &mut Attributes<'_>, ether_type: u16) {
    compare_meta(of, ETHER_TYPE, Is::Equal, &ether_type.to_be_bytes());
    load(of, 1, 0, (12, 2));
    compare(of, Is::Equal, &ether_type.to_be_bytes());
}

/// Foreign addresses stay possible on loopback, and marks stay free: transparent proxies use both.
fn confine_loopback(is_wanted: bool) -> io::Result<()> {
    if !is_wanted {
        return own_table::remove(|name| name == LOOPBACK_TABLE);
    }
    // Attribute 1 names a register to load the labels into, and 4 one to set them from.
    let labels = |of: &mut Attributes<'_>, attribute| {
        numeric(of, "ct", &[(attribute, 1), (2, LABELS)]);
    };
    let mut table = OwnTable::new(LOOPBACK_TABLE);
    let label = |of: &mut Attributes<'_>, side| {
        is_loopback(of, side, Is::Equal);
        tracked(of, STATE, IS_NEW);
        constant(of, &LABEL);
        labels(of, 4);
    };
    table.chain("in", "filter", INPUT, 0);
    table.rule(|of| label(of, INGRESS));
    table.chain("out", "filter", POSTROUTING, 0);
    table.rule(|of| label(of, EGRESS));
    table.rule(|of| {
        is_loopback(of, EGRESS, Is::Other);
        labels(of, 1);
        mask(of, LABEL);
        compare(of, Is::Equal, &LABEL);
        verdict(of, Verdict::Drop);
    });
    table.set()
}
