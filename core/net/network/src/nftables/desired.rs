//! Decides which ports the kernel handles, from the proxy's table and the policies. Pure.

use super::services_of;
use crate::ClusterRange;
use crate::policy::PolicyTable;
use crate::table::{Backing, Changed, Frontend};
use quorate_pod_network::{Endpoints, ServicePort};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::Duration;

/// The endpoints of ports in the kernel; a port without endpoints is left to the proxy.
pub(super) type Ports = BTreeMap<ServicePort, Endpoints>;

/// The data from which the rules are built.
#[derive(Debug, Default)]
pub(super) struct DesiredRules {
    /// Whether all Services and endpoints are known.
    pub(super) is_whole: bool,
    frontends: BTreeMap<Frontend, Backing>,
    /// The frontends behind which each pod serves.
    frontends_by_pod: BTreeMap<IpAddr, BTreeSet<Frontend>>,
    /// The number of frontends with Service addresses, by address range.
    services: BTreeMap<ClusterRange, usize>,
    /// The cluster's private range, if its pods have their own network namespaces.
    pub(super) range: Option<ClusterRange>,
    /// Addresses outside the range of Services on which somebody else listens.
    occupied: BTreeSet<Frontend>,
    /// Pods with restricted ingress.
    guarded: BTreeSet<Ipv4Addr>,
    /// Pods with restricted egress.
    pub(super) restricted: BTreeSet<Ipv4Addr>,
    /// Whether policies may be missing because they are not known yet.
    pub(super) lacks_policies: bool,
}

impl DesiredRules {
    /// Applies a change of the table. Returns the affected ports.
    pub(super) fn change(&mut self, changed: Changed) -> Ports {
        let ports = changed.iter().filter_map(|(frontend, backing)| {
            let nobody = Backing::default();
            self.port(frontend, backing.as_ref().unwrap_or(&nobody))
        });
        let ports = ports.collect();
        for (frontend, backing) in changed {
            let comes = backing.is_some();
            let former = match backing {
                Some(backing) => self.frontends.insert(frontend, backing),
                None => self.frontends.remove(&frontend),
            };
            self.index_pods(frontend, former.as_ref());
            if let Some(range) = services_of(frontend).filter(|_| comes != former.is_some()) {
                let count = self.services.entry(range).or_default();
                *count = if comes { *count + 1 } else { *count - 1 };
            }
        }
        self.services.retain(|_, count| *count > 0);
        self.range = self.services.keys().copied().find(|range| !range.is_loopback());
        ports
    }

    /// Applies changed policies. Returns the affected ports.
    pub(super) fn set_policies(&mut self, policies: &PolicyTable) -> Ports {
        let [guarded, restricted] = policies.restricted();
        (self.restricted, self.lacks_policies) = (restricted, !policies.is_whole());
        self.guard(guarded)
    }

    /// Leaves exactly these addresses to whoever listens there. Returns the affected ports.
    pub(super) fn set_occupied(&mut self, occupied: &BTreeSet<Frontend>) -> Ports {
        // On the address of a Service, this is another process of the cluster.
        let foreign = occupied.iter().copied().filter(|it| services_of(*it).is_none());
        let foreign: BTreeSet<Frontend> = foreign.collect();
        let changed = &foreign ^ &self.occupied;
        self.occupied = foreign;
        let ports = changed.iter().filter_map(|frontend| {
            let backing = self.frontends.get(frontend)?;
            self.port(frontend, backing)
        });
        ports.collect()
    }

    /// Leaves connections to exactly these pods to the proxy. Returns the affected ports.
    fn guard(&mut self, guarded: BTreeSet<Ipv4Addr>) -> Ports {
        let changed = &guarded ^ &self.guarded;
        self.guarded = guarded;
        let frontends =
            changed.into_iter().filter_map(|pod| self.frontends_by_pod.get(&IpAddr::V4(pod)));
        let frontends: BTreeSet<&Frontend> = frontends.flatten().collect();
        let ports = frontends.into_iter().filter_map(|frontend| {
            let backing = self.frontends.get(frontend)?;
            self.port(frontend, backing)
        });
        ports.collect()
    }

    /// Updates the index of pods after the backing of a frontend has changed.
    fn index_pods(&mut self, at: Frontend, former: Option<&Backing>) {
        for pod in former.into_iter().flat_map(|backing| &backing.pods) {
            if let Some(frontends) = self.frontends_by_pod.get_mut(&pod.ip()) {
                frontends.remove(&at);
                if frontends.is_empty() {
                    self.frontends_by_pod.remove(&pod.ip());
                }
            }
        }
        let now = self.frontends.get(&at);
        for pod in now.into_iter().flat_map(|backing| &backing.pods) {
            self.frontends_by_pod.entry(pod.ip()).or_default().insert(at);
        }
    }

    /// The cluster's range, including one of loopback addresses.
    pub(super) fn addresses(&self) -> Option<ClusterRange> {
        self.range.or_else(|| self.services.keys().next().copied())
    }

    /// All ports.
    pub(super) fn all(&self) -> Ports {
        self.frontends
            .iter()
            .filter_map(|(frontend, backing)| self.port(frontend, backing))
            .collect()
    }

    /// A port with the endpoints that the kernel can handle alone. Without a range there are no
    /// rules yet; all ports are computed again once there is one.
    fn port(&self, frontend: &Frontend, backing: &Backing) -> Option<(ServicePort, Endpoints)> {
        let SocketAddr::V4(at) = frontend.address else { return None };
        let is_free = |pod: &SocketAddrV4| {
            let is_pod = self.range.is_some_and(|range| range.node_of(*pod.ip()).is_some());
            is_pod && !self.guarded.contains(pod.ip())
        };
        let pod = |pod: &SocketAddr| match pod {
            SocketAddr::V4(pod) => Some(*pod).filter(is_free),
            SocketAddr::V6(_) => None,
        };
        let pods: Option<BTreeSet<SocketAddrV4>> = backing.pods.iter().map(pod).collect();
        let suits = !at.ip().is_loopback()
            && !self.occupied.contains(frontend)
            && backing.affinity != Some(Duration::ZERO)
            && backing.sources.is_none();
        let pods = pods.filter(|_| suits).unwrap_or_default();
        let affinity = backing.affinity.filter(|_| !pods.is_empty());
        let (protocol, address, port) = (frontend.protocol.number(), *at.ip(), at.port());
        Some((ServicePort { protocol, address, port }, Endpoints::new(pods, affinity)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::Ranges;
    use crate::table::Protocol;

    fn at(protocol: Protocol, address: &str) -> Frontend {
        Frontend { protocol, address: address.parse().unwrap() }
    }

    fn to(pods: &[&str]) -> Option<Backing> {
        let pods = pods.iter().map(|pod| pod.parse().unwrap()).collect();
        Some(Backing { pods, ..Backing::default() })
    }

    /// The ports that the kernel serves, each with the number of its pods.
    fn served(ports: Ports) -> Vec<(String, u16, usize)> {
        let ports = ports.into_iter().filter(|(_, endpoints)| !endpoints.pods.is_empty());
        ports.map(|(port, it)| (port.address.to_string(), port.port, it.pods.len())).collect()
    }

    #[test]
    fn the_kernel_gets_only_ports_that_need_no_proxy() {
        let (tcp, udp) = (Protocol::Tcp, Protocol::Udp);
        let pods = ["10.20.1.2:8080", "10.20.2.2:8080"];
        let mut desired = DesiredRules::default();
        let chosen = to(&pods).map(|all| Backing { sources: Some(Ranges::default()), ..all });
        desired.change(Changed::from([
            (at(tcp, "10.20.130.1:80"), to(&pods)),
            (at(udp, "10.20.130.1:53"), to(&["10.20.1.2:53"])),
            (at(tcp, "192.168.7.1:30080"), to(&pods)),
            // The proxy handles these.
            (at(tcp, "192.168.7.1:80"), chosen),
            (at(tcp, "127.0.0.1:80"), to(&pods)),
            (at(tcp, "10.20.130.2:80"), to(&[])),
            (at(tcp, "10.20.130.3:80"), to(&["10.20.1.2:80", "192.168.7.2:80"])),
            (at(tcp, "10.20.130.4:80"), to(&["127.20.1.2:80"])),
        ]));
        assert_eq!(desired.range.unwrap().to_string(), "10.20.0.0/16");
        let port = |address: &str, port, pods| (address.to_owned(), port, pods);
        let [web, node, dns] =
            [port("10.20.130.1", 80, 2), port("192.168.7.1", 30080, 2), port("10.20.130.1", 53, 1)];
        assert_eq!(served(desired.all()), [web, node, dns.clone()]);
        let concerned = desired.guard(BTreeSet::from([[10, 20, 2, 2].into()]));
        assert_eq!((concerned.len(), served(concerned)), (4, Vec::new()), "where it answers");
        assert_eq!(served(desired.all()), [dns], "one that is guarded leaves both to the proxy");

        let gone = desired.change(Changed::from([(at(udp, "10.20.130.1:53"), None)]));
        assert_eq!((gone.len(), served(gone)), (1, Vec::new()), "it is told that nobody answers");
        assert!(
            desired.guard(BTreeSet::new()).len() == 4 && desired.guard(BTreeSet::new()).is_empty()
        );
        let service = at(tcp, "127.20.130.1:80");
        let mut desired = DesiredRules::default();
        for _ in 0..2 {
            desired.change(Changed::from([(service, to(&["127.20.1.2:80"]))]));
        }
        assert_eq!((desired.range, desired.addresses()), (None, Some(ClusterRange::new(20))));
        desired.change(Changed::from([(service, None)]));
        assert_eq!(desired.addresses(), None);
    }
}
