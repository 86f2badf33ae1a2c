//! Counts the connections at each address of a Service.

use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Addresses that are no longer served are dropped whenever the number of all reaches a multiple of this.
const PRUNE_STEP: usize = 256;

/// The connections at one address of a Service since its proxy started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Connections {
    /// Forwarded to a pod.
    pub forwarded: u64,
    /// Closed because no pod accepted them.
    pub refused: u64,
    /// Forwarded and still open, without those that the kernel forwards.
    pub open: u64,
}

/// The connections at all addresses of Services. Clones share their counts.
#[derive(Clone, Debug, Default)]
pub struct ServiceTraffic {
    flows: Arc<Mutex<BTreeMap<SocketAddr, Arc<Flow>>>>,
    turned_away: Arc<AtomicU64>,
}

/// The counters of one address.
#[derive(Debug, Default)]
pub(crate) struct Flow {
    forwarded: AtomicU64,
    refused: AtomicU64,
    ended: AtomicU64,
}

/// A forwarded connection; dropping it counts the connection as ended.
#[derive(Debug)]
pub(crate) struct Forwarded(Arc<Flow>);

impl Drop for Forwarded {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Ordering::Relaxed);
    }
}

impl Flow {
    pub(crate) fn refuse(&self, connections: u64) {
        self.refused.fetch_add(connections, Ordering::Relaxed);
    }

    pub(crate) fn forward(self: &Arc<Self>) -> Forwarded {
        self.forwarded.fetch_add(1, Ordering::Relaxed);
        Forwarded(Arc::clone(self))
    }

    /// Counts connections that the kernel forwards. It does not report when they end.
    pub(crate) fn pass(&self, connections: u64) {
        self.ended.fetch_add(connections, Ordering::Relaxed);
        self.forwarded.fetch_add(connections, Ordering::Relaxed);
    }
}

impl ServiceTraffic {
    /// The current counts. Addresses stay listed after their Service was deleted, until some hundred others were added.
    #[must_use]
    pub fn read(&self) -> BTreeMap<SocketAddr, Connections> {
        let flows = self.flows.lock();
        let read = |flow: &Flow| {
            // `ended` is read first, so that a connection that ends meanwhile counts as open for a
            // moment, and the difference is never negative.
            let ended = flow.ended.load(Ordering::Relaxed);
            let forwarded = flow.forwarded.load(Ordering::Relaxed);
            let refused = flow.refused.load(Ordering::Relaxed);
            Connections { forwarded, refused, open: forwarded.saturating_sub(ended) }
        };
        flows.iter().map(|(address, flow)| (*address, read(flow))).collect()
    }

    /// The number of connections that were closed because of the connection limit.
    #[must_use]
    pub fn turned_away(&self) -> u64 {
        self.turned_away.load(Ordering::Relaxed)
    }

    pub(crate) fn turn_away(&self) {
        self.turned_away.fetch_add(1, Ordering::Relaxed);
    }

    /// The counters of an address, which stay for as long as somebody holds them.
    pub(crate) fn at(&self, address: SocketAddr) -> Arc<Flow> {
        let mut flows = self.flows.lock();
        if flows.len().is_multiple_of(PRUNE_STEP) && !flows.contains_key(&address) {
            flows.retain(|_, flow| Arc::strong_count(flow) > 1);
        }
        Arc::clone(flows.entry(address).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_that_are_no_longer_served_do_not_accumulate() {
        let traffic = ServiceTraffic::default();
        let address = |port: u16| SocketAddr::from(([127, 1, 128, 1], port));
        let served = traffic.at(address(0));
        served.pass(3);
        (1..2000).for_each(|port| traffic.at(address(port)).pass(1));
        assert!(traffic.read().len() <= PRUNE_STEP);
        assert_eq!(traffic.read()[&address(0)].forwarded, 3);
    }

    #[test]
    fn a_connection_is_open_until_it_is_dropped() {
        let (traffic, address) =
            (ServiceTraffic::default(), SocketAddr::from(([127, 1, 128, 1], 80)));
        let flow = traffic.at(address);
        let (one, _two) = (flow.forward(), flow.forward());
        traffic.at(address).refuse(1);
        drop(one);
        traffic.at(address).pass(5);
        assert_eq!(traffic.read()[&address], Connections { forwarded: 7, refused: 1, open: 1 });
    }
}
