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

use super::{
    EGRESS, Exception, INGRESS, STATE, Side, allow_all, chain, is_loopback, replace, rule,
};
use crate::message::Attributes;
use crate::nftables::{
    Is, Verdict, big, compare, expression, load, load_meta, mask, tracked, verdict,
};
use crate::own_table::{self, INPUT, OwnTable};
use rustix::io::Errno;
use std::io;

/// The family of tables for single interfaces. Its hook for egress came with Linux 5.16.
pub(super) const NETDEV: u8 = 5;
const FRAMES: Side<'_> = Side { family: NETDEV, hook: 1, ..EGRESS };
const LOOPBACK_TABLE: &str = "quorate-loopback";
const POSTROUTING: u32 = 4;

/// Keys of metadata: the protocol that the sender has named, and the realm of the packet's route.
const PROTOCOL: u32 = 1;
const REALM: u32 = 13;
const IPV4: u16 = 0x0800;
const ARP: u16 = 0x0806;
/// The state of a new connection; the key of its labels, and one of these.
const NEW: u32 = 8;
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
    replace(NETDEV, |batch| {
        let Some(exceptions) = egress else { return batch };
        // Only a packet with a route has a realm. A mark would prove nothing: `CAP_NET_RAW` may set it.
        let batch = rule(chain(batch, FRAMES), FRAMES, |of| {
            load_meta(of, 1, REALM);
            compare(of, Is::AtLeast, &[0; 4]);
        });
        allow_all(rule(batch, FRAMES, |of| has_type(of, ARP)), FRAMES, exceptions)
    })
}

pub(super) fn is_ipv4(of: &mut Attributes<'_>) {
    has_type(of, IPV4);
}

/// The rules parse a frame as its sender names it, and the receiver as its header says, so both have to agree.
fn has_type(of: &mut Attributes<'_>, ether_type: u16) {
    load_meta(of, 1, PROTOCOL);
    compare(of, Is::Equal, &ether_type.to_be_bytes());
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
        expression(of, "ct", |of| {
            big(of, attribute, 1);
            big(of, 2, LABELS);
        });
    };
    let mut table = OwnTable::new(LOOPBACK_TABLE);
    let label = |of: &mut Attributes<'_>, side| {
        is_loopback(of, side, Is::Equal);
        tracked(of, STATE, NEW);
        expression(of, "immediate", |of| {
            big(of, 1, 1);
            of.nest(2, |of| of.put(1, &LABEL));
        });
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
