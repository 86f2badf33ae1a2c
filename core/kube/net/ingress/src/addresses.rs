//! The addresses of this machine at which Ingresses are served.

use quorate_network::{ProxyGate, host_addresses};
use quorate_seams::{Clock, Monotonic};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// Time between two looks at the addresses of the machine.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Follows the addresses of the machine, which may change without any object.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    machine: BTreeSet<Ipv4Addr>,
    next_poll: Monotonic,
    /// Those beside the address of a node. No status lists them, and a port that is taken there is no fault.
    pub(crate) secondary: BTreeSet<IpAddr>,
    /// Those of nodes for which statuses list an `ExternalIP` instead.
    pub(crate) unlisted: BTreeSet<IpAddr>,
}

impl Addresses {
    /// Where to listen for the nodes with these addresses.
    pub(crate) fn select(
        &mut self,
        nodes: &BTreeSet<IpAddr>,
        gate: &ProxyGate,
    ) -> BTreeSet<IpAddr> {
        let all: BTreeSet<IpAddr> =
            nodes.iter().flat_map(|node| gate.listening_addresses(*node, &self.machine)).collect();
        self.secondary = if all.is_disjoint(nodes) { BTreeSet::new() } else { &all - nodes };
        all
    }

    /// Waits until the machine has other addresses. Cancel safe.
    pub(crate) async fn changed(&mut self, clock: &dyn Clock) {
        loop {
            clock.sleep_until(self.next_poll).await;
            self.next_poll = clock.now() + POLL_INTERVAL;
            if let Some(now) = host_addresses()
                && now != self.machine
            {
                self.machine = now;
                return;
            }
        }
    }
}
