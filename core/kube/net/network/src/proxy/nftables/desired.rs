//! Decides which ports the kernel handles, from the proxy's table and the policies. Pure.

use crate::DeclaredCidrs;
use crate::policy::PolicyTable;
use crate::table::{Backing, Changed, Frontend};
use quorate_pod_network::{ClusterCidrs, Endpoints, PolicyFilters, ServicePort};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;

/// The endpoints of ports in the kernel.
pub(super) type Ports = BTreeMap<ServicePort, Endpoints>;

/// The data from which the rules are built.
#[derive(Debug, Default)]
pub(crate) struct DesiredRules {
    /// Whether all Services and endpoints are known.
    pub(super) is_whole: bool,
    frontends: BTreeMap<Frontend, Backing>,
    /// The frontends at the Services' own addresses, each after whether that is a loopback address.
    cluster_ips: BTreeSet<(bool, Frontend)>,
    declared: DeclaredCidrs,
    /// The cluster's ranges. They stay when its last Service is deleted.
    pub(super) cidrs: Option<ClusterCidrs>,
    /// Addresses on which somebody else listens.
    occupied: BTreeSet<Frontend>,
    pub(super) policies: Arc<PolicyTable>,
    /// The addresses of this machine, as long as there are policies.
    here: BTreeSet<Ipv4Addr>,
}

impl DesiredRules {
    /// Applies a change of the table. Returns the affected ports.
    pub(crate) fn change(&mut self, changed: Changed) -> Ports {
        let ports = changed.iter().filter_map(|(frontend, backing)| {
            let nobody = Backing::default();
            self.port(frontend, backing.as_ref().unwrap_or(&nobody))
        });
        let ports = ports.collect();
        for (frontend, backing) in changed {
            let entry = (frontend.address.ip().is_loopback(), frontend);
            match backing.as_ref().is_some_and(|backing| backing.is_cluster_ip) {
                true => self.cluster_ips.insert(entry),
                false => self.cluster_ips.remove(&entry),
            };
            match backing {
                Some(backing) => self.frontends.insert(frontend, backing),
                None => self.frontends.remove(&frontend),
            };
        }
        self.resolve();
        ports
    }

    /// Applies changed declarations of ranges. If the ranges change, all ports are affected.
    pub(super) fn set_declared(&mut self, declared: DeclaredCidrs) {
        self.declared = declared;
        self.resolve();
    }

    fn resolve(&mut self) {
        let addresses = self.cluster_ips.iter().filter_map(|(_, frontend)| port_of(frontend));
        let cidrs = self.declared.resolve(addresses.map(|port| port.address));
        self.cidrs = cidrs.or_else(|| self.cidrs.take());
    }

    /// The cluster's ranges, if its pods can have their own network namespaces in them.
    pub(super) fn private(&self) -> Option<&ClusterCidrs> {
        self.cidrs.as_ref().filter(|cidrs| !cidrs.is_loopback())
    }

    /// The address of any Service that is not a loopback address.
    pub(super) fn any_service(&self) -> Option<IpAddr> {
        let first = self.cluster_ips.first().filter(|(is_loopback, _)| !is_loopback);
        first.map(|(_, frontend)| frontend.address.ip())
    }

    /// Sets the policies on a machine with these addresses. Returns whether either has changed.
    pub(crate) fn set_policies(
        &mut self,
        policies: Arc<PolicyTable>,
        here: BTreeSet<Ipv4Addr>,
    ) -> bool {
        let is_same = Arc::ptr_eq(&policies, &self.policies) && here == self.here;
        (self.policies, self.here) = (policies, here);
        !is_same
    }

    pub(crate) fn filters(&self) -> PolicyFilters {
        self.private().map(|cidrs| self.policies.filters(&self.here, cidrs)).unwrap_or_default()
    }

    /// Leaves exactly these addresses to whoever listens there. Returns the affected ports.
    pub(super) fn set_occupied(&mut self, occupied: &BTreeSet<Frontend>) -> Ports {
        let changed = occupied ^ &self.occupied;
        self.occupied.clone_from(occupied);
        let ports = changed.iter().filter_map(|frontend| {
            let backing = self.frontends.get(frontend)?;
            self.port(frontend, backing)
        });
        ports.collect()
    }

    /// All ports.
    pub(crate) fn all(&self) -> Ports {
        self.frontends
            .iter()
            .filter_map(|(frontend, backing)| self.port(frontend, backing))
            .collect()
    }

    /// A port with the endpoints that the kernel can handle alone. Without ranges there are no
    /// rules yet; all ports are computed again once there are some.
    fn port(&self, frontend: &Frontend, backing: &Backing) -> Option<(ServicePort, Endpoints)> {
        let (port, cidrs) = (port_of(frontend)?, self.private()?);
        let is_routable =
            |ip: Ipv4Addr| !ip.is_loopback() && !ip.is_unspecified() && !cidrs.is_service(ip);
        let pod = |pod: &SocketAddr| match pod {
            SocketAddr::V4(pod) => Some(*pod).filter(|pod| is_routable(*pod.ip())),
            SocketAddr::V6(_) => None,
        };
        let pods: Option<BTreeSet<SocketAddrV4>> = backing.pods.iter().map(pod).collect();
        let suits = !port.address.is_loopback()
            && (backing.is_cluster_ip || !self.occupied.contains(frontend))
            && !backing.needs_proxy();
        let pods = pods.filter(|_| suits).unwrap_or_default();
        let affinity = backing.affinity.filter(|_| !pods.is_empty());
        let mut endpoints = Endpoints::new(pods, affinity);
        // The machine's firewalls forward only packets from or to pods.
        endpoints.only_for_pods = endpoints.pods.iter().any(|pod| !cidrs.is_pod(*pod.ip()));
        // A port at one of the machine's addresses may be another program's.
        endpoints.rejects =
            backing.is_cluster_ip && !port.address.is_loopback() && backing.rejects();
        let sources = backing.sources.as_ref().filter(|_| !endpoints.pods.is_empty());
        endpoints.source_ranges = sources.map(|ranges| ranges.iter().collect());
        Some((port, endpoints))
    }
}

/// A frontend as the kernel's rules name it; `None` for IPv6.
pub(super) fn port_of(frontend: &Frontend) -> Option<ServicePort> {
    let SocketAddr::V4(at) = frontend.address else { return None };
    Some(ServicePort { protocol: frontend.protocol.number(), address: *at.ip(), port: at.port() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::Ranges;
    use crate::table::Protocol;

    fn at(protocol: Protocol, address: &str) -> Frontend {
        Frontend { protocol, address: address.parse().unwrap() }
    }

    fn to(pods: &[&str]) -> Backing {
        let pods = pods.iter().map(|pod| pod.parse().unwrap()).collect();
        Backing { pods, is_cluster_ip: true, ..Backing::default() }
    }

    /// The ports that the kernel serves, each with the number of its endpoints and its clients.
    fn served(ports: Ports) -> Vec<String> {
        let ports = ports.into_iter().filter(|(_, endpoints)| !endpoints.pods.is_empty());
        let text = |(port, it): (ServicePort, Endpoints)| {
            let clients = if it.only_for_pods { "pods" } else { "all" };
            format!("{}:{} {} {clients}", port.address, port.port, it.pods.len())
        };
        ports.map(text).collect()
    }

    #[test]
    fn the_kernel_gets_only_ports_that_need_no_proxy() {
        let (tcp, udp) = (Protocol::Tcp, Protocol::Udp);
        let pods = ["10.20.1.2:8080", "10.20.2.2:8080"];
        let opened = Backing { is_cluster_ip: false, ..to(&pods) };
        let mut desired = DesiredRules::default();
        let all = [
            (at(tcp, "10.20.130.1:80"), to(&pods)),
            (at(udp, "10.20.130.1:53"), to(&["10.20.1.2:53"])),
            (at(tcp, "192.168.7.1:30080"), opened.clone()),
            (at(tcp, "10.20.130.3:80"), to(&["10.20.1.2:80", "192.168.7.2:80"])),
            (
                at(tcp, "192.168.7.1:80"),
                Backing { sources: Some(Ranges::default()), ..opened.clone() },
            ),
            (at(tcp, "10.20.130.2:80"), to(&[])),
            // The proxy handles these.
            (at(tcp, "127.0.0.1:80"), opened),
            (at(tcp, "10.20.130.4:80"), to(&["127.20.1.2:80"])),
            (at(tcp, "10.20.130.5:80"), to(&["10.20.130.1:80"])),
            (at(tcp, "10.20.130.6:443"), Backing { is_api: true, ..to(&["192.168.7.1:6444"]) }),
        ];
        desired.change(all.into_iter().map(|(at, to)| (at, Some(to))).collect());
        assert_eq!(desired.private().unwrap().id(), "10-20");
        let all = [
            "10.20.130.1:80 2 all",
            "10.20.130.3:80 2 pods",
            "192.168.7.1:80 2 all",
            "192.168.7.1:30080 2 all",
            "10.20.130.1:53 1 all",
        ];
        assert_eq!(served(desired.all()), all);
        let having = |has: fn(&Endpoints) -> bool| -> Vec<String> {
            let ports = desired.all().into_iter().filter(|(_, endpoints)| has(endpoints));
            ports.map(|(port, _)| format!("{}:{}", port.address, port.port)).collect()
        };
        assert_eq!(having(|it| it.rejects), ["10.20.130.2:80"]);
        assert_eq!(having(|it| it.source_ranges.is_some()), ["192.168.7.1:80"]);

        let gone = desired.change(Changed::from([(at(udp, "10.20.130.1:53"), None)]));
        assert_eq!((gone.len(), served(gone)), (1, Vec::new()), "it is told that nobody answers");
    }

    #[test]
    fn private_addresses_decide_the_ranges_while_a_cluster_is_renumbered() {
        let mut desired = DesiredRules::default();
        let mut set = |address: &str, backing| {
            desired.change(Changed::from([(at(Protocol::Tcp, address), backing)]));
            desired.private().map(ClusterCidrs::id)
        };
        assert_eq!(set("127.20.130.1:80", Some(to(&[]))), None);
        assert_eq!(set("172.20.130.1:80", Some(to(&[]))).as_deref(), Some("172-20"));
        assert_eq!(set("172.20.130.1:80", None), None);
    }
}
