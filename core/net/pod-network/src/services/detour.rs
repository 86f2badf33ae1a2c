//! Sends packets between the pods of a bridge through the machine's routing.
//!
//! A pod that is called through a Service by a pod on the same bridge would respond directly, and the response would
//! not be translated back. Either the call is masqueraded, which hides the caller, or the response takes this detour.
//! The module `br_netfilter` has the same effect, but loading it changes all bridges of the machine.
//!
//! ```text
//! table bridge quorate-10-20-pods
//!   chain routed   from a pod, for another pod: becomes a frame for the bridge itself
//! ```

use super::chains::{constant, rule_in};
use super::claim::{Claim, remove};
use super::rules::base_in;
use crate::Subnet;
use crate::filter::is_in;
use crate::link::PORT;
use crate::message::{Attributes, Batch};
use crate::nftables::{DESTINATION, Is, big, compare, expression, load_meta, transaction};
use crate::own_table::{BRIDGES, INPUT_NAME, PREROUTING};
use crate::socket::Socket;
use std::io;

const CHAIN: &str = "routed";
/// The priority of destination NAT in this family, which is before `br_netfilter`.
const PRIORITY: i32 = -300;

/// Keys of a frame's metadata, and their values.
const ETHER_TYPE: u32 = 1;
const IPV4: u16 = 0x0800;
const PACKET_TYPE: u32 = 19;
const FOR_THIS_HOST: u8 = 0;
const FOR_OTHER_HOST: u8 = 3;

/// The rules of a cluster. Dropping this leaves them in force: open connections depend on them.
#[derive(Debug)]
pub(super) struct Detour {
    claim: Claim,
}

impl Detour {
    /// Creates the rules, or replaces those of a process that has ended. `None` if the kernel has no nftables for
    /// bridges.
    pub(super) fn open(
        socket: &Socket,
        bridge: &str,
        pods: &[Subnet],
        to: [u8; 6],
    ) -> Option<Self> {
        let detour = Self { claim: Claim::take(socket, BRIDGES, &name(bridge)).ok()? };
        if detour.set(socket, bridge, pods, to).is_err() {
            // An empty table does no harm.
            let _ = remove(socket, BRIDGES, &name(bridge));
            return None;
        }
        Some(detour)
    }

    /// Replaces the rules. `to` is the MAC address of the bridge.
    pub(super) fn set(
        &self,
        socket: &Socket,
        bridge: &str,
        pods: &[Subnet],
        to: [u8; 6],
    ) -> io::Result<()> {
        let table = name(bridge);
        let divert = |batch: Batch, range: &Subnet| {
            rule_in(BRIDGES, batch, &table, CHAIN, |of| {
                for (key, value) in [
                    (PACKET_TYPE, &[FOR_OTHER_HOST][..]),
                    (INPUT_NAME, PORT.as_bytes()),
                    (ETHER_TYPE, &IPV4.to_be_bytes()[..]),
                ] {
                    load_meta(of, 1, key);
                    compare(of, Is::Equal, value);
                }
                is_in(of, DESTINATION, Is::Equal, *range);
                readdress(of, to);
            })
        };
        socket.execute(&transaction(|batch| {
            let batch = self.claim.renew(batch, &table);
            let batch = base_in(BRIDGES, batch, &table, CHAIN, ("filter", PREROUTING, PRIORITY));
            pods.iter().fold(batch, divert)
        }))
    }
}

/// Makes a frame one for this machine, which has the MAC address.
fn readdress(of: &mut Attributes<'_>, to: [u8; 6]) {
    constant(of, &[FOR_THIS_HOST]);
    expression(of, "meta", |of| {
        big(of, 2, PACKET_TYPE);
        big(of, 3, 1);
    });
    constant(of, &to);
    expression(of, "payload", |of| {
        // From register 1 to the first six bytes of the link layer's header.
        for (kind, value) in [(5, 1), (2, 0), (3, 0), (4, 6)] {
            big(of, kind, value);
        }
    });
}

/// The name of a cluster's table.
pub(super) fn name(bridge: &str) -> String {
    format!("{bridge}-pods")
}
