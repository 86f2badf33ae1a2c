//! Policies for pods whose sockets the node opens itself, one connection at a time.

use super::live::LiveTable;
use super::watch::subscribe;
use super::{Direction, PolicyTable, v4};
use crate::frontend::Protocol;
use crate::objects::SERVICE_LABEL;
use futures::FutureExt;
use quorate_kinds::{EndpointSlice, Service};
use quorate_reconcile::{Cache, Snapshot, Subscription};
use quorate_types::ObjectKey;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::task::unconstrained;

/// Decides on single connections. Unlike rules of the kernel, it also knows pods with loopback addresses.
#[derive(Debug)]
pub struct SocketPolicies(PolicyTable);

/// The [`SocketPolicies`] of a cache, which are brought up to date when they are needed.
#[derive(Debug)]
pub struct SocketPolicyWatch {
    live: LiveTable,
    changes: Subscription,
    current: Arc<SocketPolicies>,
}

impl SocketPolicyWatch {
    /// Reads the policies.
    #[must_use]
    pub fn new(cache: &Cache) -> Self {
        let (snapshot, changes) = subscribe(cache);
        let live = LiveTable::with_loopback(&snapshot);
        Self { current: Arc::new(SocketPolicies(live.table.clone())), live, changes }
    }

    /// The policies with all changes that the cache has reported.
    pub fn current(&mut self) -> Arc<SocketPolicies> {
        while let Some(Some(update)) = unconstrained(self.changes.next_merged()).now_or_never() {
            if self.live.apply(&update.snapshot, &update.changes) {
                self.current = Arc::new(SocketPolicies(self.live.table.clone()));
            }
        }
        Arc::clone(&self.current)
    }
}

impl SocketPolicies {
    /// Whether a pod may send DNS queries.
    #[must_use]
    pub fn may_resolve(&self, pod: &ObjectKey) -> bool {
        self.0.of(pod).is_none_or(|policy| policy.egress.is_none() || policy.allows_dns)
    }

    /// Whether a pod may accept a TCP connection from another machine or pod.
    #[must_use]
    pub fn may_accept(&self, pod: &ObjectKey, from: IpAddr, port: u16) -> bool {
        let Some(policy) = self.0.of(pod) else { return true };
        // Proxies have checked the policies for their clients.
        let is_proxy = self.0.gateways().any(|gateway| gateway == from);
        is_proxy || admits(&policy.ingress, from, port, Protocol::Tcp)
    }

    /// Whether a pod, with its address, may connect to another address. The connection to a Service
    /// may lead to any of its endpoints, so all of them must be allowed.
    #[must_use]
    pub fn may_connect(
        &self,
        (pod, from): (&ObjectKey, IpAddr),
        to: SocketAddr,
        protocol: Protocol,
        services: &Snapshot,
    ) -> bool {
        let table = &self.0;
        let may_leave = |to: SocketAddr| {
            table.of(pod).is_none_or(|it| admits(&it.egress, to.ip(), to.port(), protocol))
        };
        let may_enter = |to: SocketAddr| match v4(to.ip()).and_then(|it| table.at(it)) {
            Some(policy) => admits(&policy.ingress, from, to.port(), protocol),
            None => !self.is_unknown_neighbour(from, to.ip()),
        };
        let mut targets = endpoints(services, to, protocol).unwrap_or_default();
        if targets.is_empty() {
            targets.push(to);
        }
        targets.into_iter().all(|to| to.ip() == from || (may_leave(to) && may_enter(to)))
    }

    /// Whether an address may be that of a starting pod on the same node, which would admit its node.
    fn is_unknown_neighbour(&self, from: IpAddr, to: IpAddr) -> bool {
        let (Some(from), Some(to)) = (v4(from), v4(to)) else { return false };
        let is_neighbour = self.0.nodes.of(from).is_some_and(|node| node.subnet.contains(to));
        is_neighbour && self.0.unknown_endpoints.contains(to)
    }
}

fn admits(direction: &Direction, peer: IpAddr, port: u16, protocol: Protocol) -> bool {
    direction.as_ref().is_none_or(|all| all.iter().any(|it| it.suits(v4(peer), port, protocol)))
}

/// The endpoints behind an address, ready or not; `None` if it is not a port of a Service.
fn endpoints(snapshot: &Snapshot, to: SocketAddr, protocol: Protocol) -> Option<Vec<SocketAddr>> {
    let address = Some(to.ip().to_string());
    let mut services = snapshot.list::<Service>();
    let service =
        services.find(|it| it.spec.as_ref().is_some_and(|it| it.cluster_ip == address))?;
    let port = service.spec.as_ref()?.ports.iter().flatten().find(|port| {
        port.port == i32::from(to.port())
            && Protocol::of(port.protocol.as_deref()) == Some(protocol)
    })?;
    let name = port.name.as_deref().unwrap_or_default();
    let mut found = Vec::new();
    for slice in snapshot.list_in::<EndpointSlice>(service.metadata().namespace.as_deref()?) {
        if slice.metadata().labels.get(SERVICE_LABEL) != Some(&service.metadata().name) {
            continue;
        }
        let port = slice.ports.iter().flatten().find(|it| it.name.as_deref().unwrap_or("") == name);
        let Some(port) = port.and_then(|it| u16::try_from(it.port?).ok()) else { continue };
        let addresses = slice.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses);
        found.extend(addresses.filter_map(|it| Some(SocketAddr::new(it.parse().ok()?, port))));
    }
    Some(found)
}
