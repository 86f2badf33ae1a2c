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

use super::claim::Claim;
use crate::Subnet;
use crate::filter::is_in;
use crate::link::PORT;
use crate::message::{Attributes, Batch};
use crate::nftables::{
    DESTINATION, ETHER_TYPE, INPUT_NAME, IPV4, Is, PREROUTING, TableId, compare_meta, constant,
    numeric, transaction,
};
use crate::own_table::BRIDGES;
use crate::socket::Socket;
use std::io;

const CHAIN: &str = "routed";
/// The priority of destination NAT in this family, which is before `br_netfilter`.
const PRIORITY: i32 = -300;

/// A key of a frame's metadata, and its values.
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
        let table = TableId { family: BRIDGES, name: &name(bridge) };
        let detour = Self { claim: Claim::take(socket, table).ok()? };
        if detour.set(socket, bridge, pods, to).is_err() {
            // An empty table does no harm.
            let _ = table.remove(socket);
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
        let table = TableId { family: BRIDGES, name: &name(bridge) };
        let divert = |batch: Batch, range: &Subnet| {
            table.rule(batch, CHAIN, |of| {
                compare_meta(of, PACKET_TYPE, Is::Equal, &[FOR_OTHER_HOST]);
                compare_meta(of, INPUT_NAME, Is::Equal, PORT.as_bytes());
                compare_meta(of, ETHER_TYPE, Is::Equal, &IPV4.to_be_bytes());
                is_in(of, DESTINATION, Is::Equal, *range);
                readdress(of, to);
            })
        };
        socket.execute(&transaction(|batch| {
            let batch = self.claim.renew(batch, table);
            let batch = table.base(batch, CHAIN, ("filter", PREROUTING, PRIORITY));
            pods.iter().fold(batch, divert)
        }))
    }
}

/// Makes a frame one for this machine, which has the MAC address.
fn readdress(of: &mut Attributes<'_>, to: [u8; 6]) {
    constant(of, &[FOR_THIS_HOST]);
    numeric(of, "meta", &[(2, PACKET_TYPE), (3, 1)]);
    constant(of, &to);
    // From register 1 to the first six bytes of the link layer's header.
    numeric(of, "payload", &[(5, 1), (2, 0), (3, 0), (4, 6)]);
}

/// The name of a cluster's table.
pub(super) fn name(bridge: &str) -> String {
    format!("{bridge}-pods")
}
