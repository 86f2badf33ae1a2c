//! Keeps other machines from the programs of this one.
//!
//! A node's subnet gives its machine further addresses, and a network backend leads to them past every firewall and NAT
//! in between. Without these rules, each program that listens on all addresses would answer there.
//!
//! ```text
//! table ip quorate-10-20-exposure-10.20.1.0
//!   tunnels    what comes out of a tunnel is for pods, and not for the machine's networks
//!   node       at 10.20.1.0 and 10.20.1.1, only the exposed ports are open
//!   exposed    these lead from 10.20.1.0 to the machine's own address
//!   wildcard   at the addresses that the machine holds for pods, only these pods answer
//! ```

use super::PodNetwork;
use crate::filter::is_in;
use crate::kernel::AF_INET;
use crate::message::Attributes;
use crate::nftables::{
    DESTINATION, INPUT, INPUT_NAME, IS_NEW, Is, PREROUTING, PROTOCOL_OF_TRANSPORT, SOURCE, STATE,
    TRANSPORT, Verdict, compare_meta, constant, is_named, load, load_meta, look_up, numeric,
    tracked, verdict,
};
use crate::own_table::{self, OwnTable};
use crate::services::{match_wildcard_socket, reject};
use crate::{Error, Subnet, tunnel, wireguard};
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Once;

/// After connection tracking, and before Docker translates the ports that it publishes on all addresses.
const FILTER_PRIORITY: i32 = -150;
const NAT_PRIORITY: i32 = -105;
const ICMP: u8 = 1;
/// The type of a protocol with a port, as `nft` shows it.
const PROTOCOL_AND_PORT: u32 = (12 << 6) | 13;
/// The first of the registers of four bytes.
const KEY: u32 = 8;

/// What the rules may use.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kernel {
    /// It rejects packets before routing, and has the module `nft_socket`.
    Full,
    Basic,
}

impl PodNetwork {
    /// Closes this machine's addresses in the node's subnet to other machines, except for these ports, each after the
    /// number of its protocol. They lead from the subnet's first address to `machine`. Open connections stay.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn expose_only(&self, machine: Ipv4Addr, ports: &BTreeSet<(u8, u16)>) -> Result<(), Error> {
        with_supported_rules(|kernel| self.set_exposure(machine, ports, kernel))
            .map_err(Error::doing("closing this machine's ports to other nodes"))
    }

    /// Whether rules of [`Self::expose_only`] are in force, possibly those of an earlier process.
    #[must_use]
    pub fn limits_exposure(&self) -> bool {
        own_table::has_rules(&self.exposure_table()).unwrap_or(false)
    }

    /// What the names of these tables begin with, for all nodes on the bridge.
    pub(super) fn exposure_prefix(&self) -> String {
        prefix(&self.bridge)
    }

    pub(super) fn exposure_table(&self) -> String {
        format!("{}{}", self.exposure_prefix(), self.pods.first())
    }

    fn set_exposure(
        &self,
        machine: Ipv4Addr,
        ports: &BTreeSet<(u8, u16)>,
        kernel: Kernel,
    ) -> io::Result<()> {
        let name = self.exposure_table();
        let mut table = OwnTable::new(&name);
        let keys: Vec<[u8; 8]> = ports.iter().copied().map(key).collect();
        // Tables are compared by their rules, which name the set.
        let set = format!("ports-{}", own_table::checksum(keys.as_flattened()));
        table.keys(&set, PROTOCOL_AND_PORT, keys.into_iter(), |_| {});
        self.confine_tunnels(&mut table);
        self.close_node(&mut table, &set, kernel);
        table.chain("exposed", "nat", PREROUTING, NAT_PRIORITY);
        table.rule(|of| {
            self.match_exposed(of, &set);
            constant(of, &machine.octets());
            numeric(of, "nat", &[(1, 1), (2, u32::from(AF_INET)), (3, 1)]);
        });
        if kernel == Kernel::Full {
            table.chain("wildcard", "filter", INPUT, 0);
            for is_tcp in [true, false] {
                table.rule(|of| {
                    self.match_other_machines(of);
                    match_wildcard_socket(of, self.pods);
                    reject(of, is_tcp);
                });
            }
        }
        table.set()
    }

    /// WireGuard checks the source of a packet, but not its destination.
    fn confine_tunnels(&self, table: &mut OwnTable<'_>) {
        let cidrs = self.cidrs();
        table.chain("tunnels", "filter", PREROUTING, FILTER_PRIORITY);
        for prefix in [wireguard::PREFIX, tunnel::PREFIX] {
            for source in cidrs.pods() {
                table.rule(|of| {
                    compare_meta(of, INPUT_NAME, Is::Equal, prefix.as_bytes());
                    is_in(of, SOURCE, Is::Equal, *source);
                    cidrs.pods().iter().for_each(|pods| is_in(of, DESTINATION, Is::Other, *pods));
                    verdict(of, Verdict::Drop);
                });
            }
        }
    }

    fn close_node(&self, table: &mut OwnTable<'_>, set: &str, kernel: Kernel) {
        table.chain("node", "filter", PREROUTING, FILTER_PRIORITY);
        table.rule(|of| {
            self.match_exposed(of, set);
            verdict(of, Verdict::Accept);
        });
        let match_closed = |of: &mut Attributes<'_>| {
            // The tunnel address and the gateway.
            is_in(of, DESTINATION, Is::Equal, Subnet::new(self.tunnel_address(), 31));
            tracked(of, STATE, IS_NEW);
            self.match_other_machines(of);
            compare_meta(of, PROTOCOL_OF_TRANSPORT, Is::Other, &[ICMP]);
        };
        if kernel == Kernel::Basic {
            return table.rule(|of| {
                match_closed(of);
                verdict(of, Verdict::Drop);
            });
        }
        for is_tcp in [true, false] {
            table.rule(|of| {
                match_closed(of);
                reject(of, is_tcp);
            });
        }
    }

    fn match_exposed(&self, of: &mut Attributes<'_>, set: &str) {
        is_in(of, DESTINATION, Is::Equal, Subnet::new(self.tunnel_address(), 32));
        load_meta(of, KEY, PROTOCOL_OF_TRANSPORT);
        load(of, KEY + 1, TRANSPORT, (2, 2));
        look_up(of, set, KEY, None);
    }

    fn match_other_machines(&self, of: &mut Attributes<'_>) {
        is_named(of, INPUT_NAME, Is::Other, "lo");
        is_named(of, INPUT_NAME, Is::Other, &self.bridge);
    }
}

/// Sets the full rules, or the basic ones if the kernel lacks a feature. After any other error, the former rules stay.
fn with_supported_rules(set: impl Fn(Kernel) -> io::Result<()>) -> io::Result<()> {
    static WARNING: Once = Once::new();
    let Err(error) = set(Kernel::Full) else { return Ok(()) };
    // `ENOENT` is for an unknown expression, and `EOPNOTSUPP` for an unknown key or a hook that does not allow it.
    if !matches!(Errno::from_io_error(&error), Some(Errno::NOENT | Errno::OPNOTSUPP)) {
        return Err(error);
    }
    set(Kernel::Basic)?;
    WARNING.call_once(|| {
        tracing::warn!(
            %error,
            "the kernel lacks nft_socket or nft_reject: other nodes reach this machine's programs at the addresses of pods without a sandbox"
        );
    });
    Ok(())
}

/// Whether the node with this gateway has these rules, as every node does to which other machines have a route.
pub(crate) fn is_reached(bridge: &str, gateway: Ipv4Addr) -> bool {
    let table = format!("{}{}", prefix(bridge), Subnet::new(gateway, 31).first());
    own_table::has_rules(&table).unwrap_or(false)
}

fn prefix(bridge: &str) -> String {
    format!("{bridge}-exposure-")
}

/// Each part of a key is padded to four bytes.
fn key((protocol, port): (u8, u16)) -> [u8; 8] {
    let [high, low] = port.to_be_bytes();
    [protocol, 0, 0, 0, high, low, 0, 0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_feature_leads_to_the_basic_rules() {
        for (errno, falls_back) in [
            (Errno::NOENT, true),
            (Errno::OPNOTSUPP, true),
            (Errno::NOMEM, false),
            (Errno::NOBUFS, false),
        ] {
            let outcome = with_supported_rules(|kernel| match kernel {
                Kernel::Full => Err(errno.into()),
                Kernel::Basic => Ok(()),
            });
            assert_eq!(outcome.is_ok(), falls_back, "{errno}");
        }
    }
}
