//! Services in the kernel: nftables rules that forward each new connection to one of the pods behind a Service.
//!
//! As in kube-proxy's nftables mode, a map finds the destination of a connection, so that its cost does not depend on
//! the number of Services. Here the pods are in a map as well, and a chain only chooses one of a given number of pods:
//! one more pod is one more element.
//!
//! ```text
//! table ip quorate-10-20-services
//!   services   protocol . address . port           : goto one-of-3
//!   endpoints  protocol . address . port . number  : pod . port
//!   one-of-3   a random number below 3, the pod with it, DNAT
//!   redirects  protocol . address . port           : address . another port
//! ```
//!
//! With session affinity, a third map holds the clients of a Service and the pod that each of them has.
//!
//! Invariants:
//! - Connections that are not forwarded to a pod are redirected to the port on which the proxy listens. Without a
//!   redirection they reach whoever listens on the very address of the Service, and nobody else (see `shield`).
//! - A pod that calls another one keeps its address (see `detour`).
//! - Source ranges and policies are in force before the ports that they protect (see `filters`).
//! - A change of a Service is atomic, unless it affects a thousand of its pods. Open connections stay as they are.
//!   A first packet that is passing the rules at that instant may match none, and then reaches the proxy, too.
//! - A response that is not translated back, because it comes too late for its connection, is dropped: the client would
//!   answer it by a reset, which ends the connection.
//! - One process owns the table at a time. From Linux 6.9 on, the kernel refuses changes by others.
//! - The table outlives its process, as pods do, even if that is killed. The next process takes it over, and replaces
//!   all rules at once.

mod chains;
mod claim;
mod detour;
mod dns;
mod filters;
mod flows;
mod installed;
mod machine;
mod redirects;
mod rules;
mod sets;
mod shield;

use crate::message::Batch;
use crate::network::BRIDGE;
use crate::nftables::{TableId, transaction};
use crate::own_table::BRIDGES;
use crate::socket::{Socket, unless};
use crate::{ClusterCidrs, Error, Subnet, link};
use claim::Claim;
use detour::Detour;
pub use dns::DnsRedirect;
use filters::Filters;
pub use filters::{Filter, PolicyFilters};
use installed::{Change, Installed};
use machine::Machine;
use rules::Layout;
use rustix::io::Errno;
pub(crate) use shield::{match_wildcard_socket, reject, shield};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

/// Messages of about this size, in bytes, go into one transaction. Every socket may send three times as much.
const TRANSACTION_BYTES: usize = 64 * 1024;
/// The numbers of TCP and UDP among the IP protocols.
const TCP: u8 = 6;
const UDP: u8 = 17;

/// A port of a Service at one of its addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServicePort {
    /// The number of its protocol, such as 6 for TCP.
    pub protocol: u8,
    /// The address to which clients connect.
    pub address: Ipv4Addr,
    /// The port to which clients connect.
    pub port: u16,
}

/// The pods behind a port of a Service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Endpoints {
    /// Addresses of pods, with the ports on which they listen.
    pub pods: BTreeSet<SocketAddrV4>,
    /// Session affinity: how long a client keeps its pod. `None` if each connection may go to another one.
    pub affinity: Option<Duration>,
    /// Whether connections are forwarded only if they come from a pod and keep its address. Others are left to the
    /// proxy. This is for endpoints that are not pods.
    pub only_for_pods: bool,
    /// Whether, while there are no pods, datagrams are rejected, and connections count as [refused](ServiceRules::rejections).
    pub rejects: bool,
    /// The clients that may connect, besides this machine itself, as in [`Exception::peers`](crate::Exception::peers).
    pub source_ranges: Option<Vec<(Ipv4Addr, Ipv4Addr)>>,
}

impl Endpoints {
    /// These pods, with or without session affinity.
    #[must_use]
    pub fn new(pods: BTreeSet<SocketAddrV4>, affinity: Option<Duration>) -> Self {
        Self { pods, affinity, ..Self::default() }
    }
}

/// The rules for the Services of one cluster on this machine. Dropping this leaves them in force for the pods that go
/// on running, unless the network of the pods is gone.
#[derive(Debug)]
pub struct ServiceRules {
    socket: Socket,
    layout: Layout,
    claim: Claim,
    detour: Option<Detour>,
    machine: Machine,
    /// Addresses of this machine, outside the cluster's range, at which Services are or were reached.
    outer: BTreeSet<Ipv4Addr>,
    installed: Installed,
    rejected: BTreeSet<ServicePort>,
    filters: Filters,
    /// The policies that the next update enforces.
    next_policies: Option<PolicyFilters>,
    passed_over: BTreeSet<Ipv4Addr>,
    redirects: BTreeMap<ServicePort, u16>,
    /// The redirections that the next update makes.
    next_redirects: Option<BTreeMap<ServicePort, u16>>,
    /// Whether the table has the rules of this process, and no longer those of a former one.
    is_synced: bool,
}

impl ServiceRules {
    /// Like [`Self::open_in`], for a cluster with the default ranges in this /16.
    ///
    /// # Errors
    /// The same.
    pub fn open(range: Subnet) -> Result<Option<Self>, Error> {
        Self::open_in(&ClusterCidrs::around(range.first()))
    }

    /// Creates an empty table, or takes over the table of a process that has ended: its rules stay in force until the
    /// first update. Returns `None` if the cluster's pods have no network on this machine.
    ///
    /// # Errors
    /// The kernel refuses. If permission is denied, another process may own the table.
    pub fn open_in(cidrs: &ClusterCidrs) -> Result<Option<Self>, Error> {
        let open = || -> io::Result<Option<Self>> {
            let (bridge, links) = (bridge(cidrs), Socket::route()?);
            let Some(index) = links.index(&bridge)? else { return Ok(None) };
            let mut machine = Machine::default();
            machine.hardware = link::hardware_of(&links, index)?;
            let (socket, table) = (Socket::filter()?, name(&bridge));
            let claim = Claim::take(&socket, TableId::ipv4(&table))?;
            let detour = Detour::open(&socket, &bridge, cidrs.pods(), machine.hardware);
            Ok(Some(Self {
                socket,
                layout: Layout {
                    table,
                    bridge,
                    cidrs: cidrs.clone(),
                    has_detour: detour.is_some(),
                },
                claim,
                detour,
                machine,
                outer: BTreeSet::new(),
                installed: Installed::default(),
                rejected: BTreeSet::new(),
                filters: Filters::default(),
                next_policies: None,
                passed_over: BTreeSet::new(),
                redirects: BTreeMap::new(),
                next_redirects: None,
                is_synced: false,
            }))
        };
        open().map_err(Error::doing("creating nftables rules for Services"))
    }

    /// Whether a pod keeps its address when it calls a pod of the same machine. That needs a kernel with nftables for
    /// bridges.
    #[must_use]
    pub fn keeps_sources(&self) -> bool {
        self.layout.has_detour
    }

    /// Whether rules of a process that has ended are still in force. The first update replaces them all.
    #[must_use]
    pub fn takes_over(&self) -> bool {
        self.claim.was_there && !self.is_synced
    }

    /// Removes the rules.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn remove(self) -> Result<(), Error> {
        self.remove_tables().map_err(Error::doing("removing the nftables rules for Services"))
    }

    fn remove_tables(&self) -> io::Result<()> {
        self.layout.table().remove(&self.socket)?;
        let detour = TableId { family: BRIDGES, name: &detour::name(&self.layout.bridge) };
        if self.detour.is_some() { detour.remove(&self.socket) } else { Ok(()) }
    }

    /// Like [`Self::remove_abandoned_in`], for a cluster with the default ranges in this /16.
    ///
    /// # Errors
    /// The same.
    pub fn remove_abandoned(range: Subnet) -> Result<(), Error> {
        Self::remove_abandoned_in(&ClusterCidrs::around(range.first()))
    }

    /// Removes the rules that a process has left behind for the cluster with these ranges.
    ///
    /// # Errors
    /// The kernel refuses, for example because another process owns the rules.
    pub fn remove_abandoned_in(cidrs: &ClusterCidrs) -> Result<(), Error> {
        clear_services(&bridge(cidrs))
            .map_err(Error::doing("removing former nftables rules for Services"))
    }

    /// Replaces all redirections with the next update. Connections to each of these ports that are not forwarded to a
    /// pod go to the other port, at the same address.
    pub fn redirect(&mut self, ports: BTreeMap<ServicePort, u16>) {
        self.next_redirects = Some(ports);
    }

    /// Replaces the policies with the next update. Open connections stay.
    pub fn enforce(&mut self, policies: PolicyFilters) {
        self.next_policies = Some(policies);
    }

    /// Replaces the endpoints of these ports. A port without pods is no longer served. Other ports stay as they are, at
    /// no cost. The rules skip connections of pods that are `passed_over`: these are left to the proxy.
    /// After an error the rules are gone, and this value cannot be used any more.
    ///
    /// # Errors
    /// The kernel refuses, or the network of the pods is gone. [`Error::Outdated`] if the rules could not be removed.
    pub fn update(
        &mut self,
        changed: &BTreeMap<ServicePort, Endpoints>,
        passed_over: &BTreeSet<Ipv4Addr>,
    ) -> Result<(), Error> {
        let updated = self.replace(changed, passed_over);
        updated.map_err(|error| self.give_up("changing the nftables rules for Services", error))
    }

    /// Removes the rules after an error, because nobody would keep them up to date. Connections then reach whoever
    /// listens on the addresses of Services.
    fn give_up(&self, doing: &str, error: io::Error) -> Error {
        match self.layout.table().remove(&self.socket) {
            Ok(()) => Error::doing(doing)(error),
            Err(_) => Error::Outdated { source: error },
        }
    }

    /// The number of ports that are served.
    #[must_use]
    pub fn ports(&self) -> usize {
        self.installed.ports().len()
    }

    /// How many connections each port has had since the number of its pods last changed.
    ///
    /// # Errors
    /// As for [`Self::update`]: somebody may have removed the rules.
    pub fn connections(&self) -> Result<BTreeMap<ServicePort, u64>, Error> {
        self.count(&[sets::SERVICES, sets::SERVICES_FOR_PODS])
    }

    /// How many connections each port has refused since it lost its last pod.
    ///
    /// # Errors
    /// The same.
    pub fn rejections(&self) -> Result<BTreeMap<ServicePort, u64>, Error> {
        self.count(&[sets::NO_ENDPOINTS])
    }

    fn count(&self, sets: &[&str]) -> Result<BTreeMap<ServicePort, u64>, Error> {
        if !self.is_synced {
            return Ok(BTreeMap::new());
        }
        let counted = sets::connections(&self.socket, self.layout.table(), sets);
        counted.map_err(|error| self.give_up("reading the counters of Services", error))
    }

    fn replace(
        &mut self,
        changed: &BTreeMap<ServicePort, Endpoints>,
        passed_over: &BTreeSet<Ipv4Addr>,
    ) -> io::Result<()> {
        let is_first = !self.is_synced;
        // The first rules replace the former ones in a single transaction, if the kernel takes that much at once.
        let least = if is_first { self.socket.room() } else { 0 };
        let mut batch = self.look_around(changed)?;
        let ranges = changed.iter().map(|(port, it)| (*port, it.source_ranges.as_ref()));
        let filters = self.filters.change(&self.layout, self.next_policies.take(), ranges);
        for part in filters.create {
            batch = self.carry_out(batch.join(&part), least.max(TRANSACTION_BYTES))?;
        }
        for (pods, there) in
            [(&self.passed_over - passed_over, false), (passed_over - &self.passed_over, true)]
        {
            for pod in pods {
                batch = rules::pass_over(batch, self.layout.table(), pod, there);
                batch = self.carry_out(batch, least.max(TRANSACTION_BYTES))?;
            }
        }
        self.passed_over.clone_from(passed_over);

        let (mut lost, nobody) = (BTreeSet::new(), Endpoints::default());
        batch = self.replace_redirects(batch, least.max(TRANSACTION_BYTES), &mut lost)?;
        for (port, endpoints) in changed {
            let rejects = endpoints.rejects && endpoints.pods.is_empty();
            let differs =
                if rejects { self.rejected.insert(*port) } else { self.rejected.remove(port) };
            if differs {
                batch = rules::refuse(batch, self.layout.table(), *port, rejects);
            }
            let endpoints =
                if endpoints.only_for_pods && !self.keeps_sources() { &nobody } else { endpoints };
            for change in self.installed.set(*port, endpoints) {
                if let Change::Pod { pod, there: false, .. } = change
                    && port.protocol == UDP
                    && !endpoints.pods.contains(&pod)
                {
                    lost.insert((*port, pod));
                }
                batch = rules::write(batch, self.layout.table(), change);
                batch = self.carry_out(batch, least.max(2 * TRANSACTION_BYTES))?;
            }
            batch = self.carry_out(batch, least.max(TRANSACTION_BYTES))?;
        }
        for change in self.installed.prune() {
            batch = rules::write(batch, self.layout.table(), change);
        }
        batch = self.carry_out(batch, 0)?;
        for part in filters.delete {
            batch = self.carry_out(batch.join(&part), TRANSACTION_BYTES)?;
        }
        self.carry_out(batch, 0)?;
        self.is_synced = true;
        // A UDP flow has no end at which the kernel would forget its pod.
        if is_first && changed.keys().any(|port| port.protocol == UDP) {
            flows::forget(|way| lost.contains(way) || is_stale(changed, way))
        } else if lost.is_empty() {
            Ok(())
        } else {
            flows::forget(|way| lost.contains(way))
        }
    }

    /// Adds the changes of the redirections to a batch, and the UDP flows that they outdate to `lost`.
    fn replace_redirects(
        &mut self,
        mut batch: Batch,
        most: usize,
        lost: &mut BTreeSet<flows::Flow>,
    ) -> io::Result<Batch> {
        let Some(next) = self.next_redirects.take() else { return Ok(batch) };
        for (of, other, there) in [(&self.redirects, &next, false), (&next, &self.redirects, true)]
        {
            for (port, to) in of.iter().filter(|(port, to)| other.get(port) != Some(to)) {
                if port.protocol == UDP {
                    // Flows that began before a redirection go to the port itself.
                    let former = if there { port.port } else { *to };
                    lost.insert((*port, SocketAddrV4::new(port.address, former)));
                }
                batch = redirects::write(batch, self.layout.table(), (*port, *to), there);
                batch = self.carry_out(batch, most)?;
            }
        }
        self.redirects = next;
        Ok(batch)
    }

    /// Starts a batch with what has changed in this machine's network, and at its addresses at which there are
    /// Services.
    fn look_around(&mut self, changed: &BTreeMap<ServicePort, Endpoints>) -> io::Result<Batch> {
        let Layout { bridge, cidrs, .. } = &self.layout;
        let served = changed.iter().filter(|(_, endpoints)| !endpoints.pods.is_empty());
        let outer = served.map(|(port, _)| port.address);
        self.outer.extend(outer.filter(|address| !cidrs.contains(*address)));
        let now = Machine::read(&self.machine, bridge, &self.outer)?.ok_or(Errno::NODEV)?;
        if let Some(detour) = self.detour.as_ref().filter(|_| now.hardware != self.machine.hardware)
        {
            detour.set(&self.socket, bridge, cidrs.pods(), now.hardware)?;
        }
        let before = std::mem::replace(&mut self.machine, now);
        let (batch, before) = match self.is_synced {
            true => (Batch::default(), Some(&before)),
            false => (rules::create(Batch::default(), &self.layout, &self.claim), None),
        };
        Ok(rules::follow(batch, &self.layout, before, &self.machine))
    }

    /// Sends the messages if they have more than `most` bytes. Returns those that are still to be sent.
    fn carry_out(&self, batch: Batch, most: usize) -> io::Result<Batch> {
        if batch.bytes().len() <= most {
            return Ok(batch);
        }
        self.socket.execute(&transaction(|bounds| bounds.join(&batch)))?;
        Ok(Batch::default())
    }
}

impl Drop for ServiceRules {
    fn drop(&mut self) {
        // Whoever has removed the pods' network could not remove the table, which this socket owns.
        if matches!(self.socket.index(&self.layout.bridge), Ok(None)) {
            // If this fails, the rules lead nowhere, and the next process replaces them.
            let _ = self.remove_tables();
        }
    }
}

/// Removes all rules for Services and DNS of the cluster with this bridge, except those that a process still owns: it
/// removes them itself.
pub(crate) fn clear(bridge: &str) -> io::Result<()> {
    unless(Errno::PERM, clear_services(bridge))?;
    let (socket, dns) = (Socket::filter()?, dns::prefix(bridge));
    for table in claim::tables(&socket)?.iter().filter(|table| table.starts_with(&dns)) {
        unless(Errno::PERM, claim::clear(TableId::ipv4(table)))?;
    }
    TableId::ipv4(&shield::name(bridge)).remove(&socket)
}

fn clear_services(bridge: &str) -> io::Result<()> {
    claim::clear(TableId::ipv4(&name(bridge)))?;
    let detour = TableId { family: BRIDGES, name: &detour::name(bridge) };
    unless(Errno::OPNOTSUPP, claim::clear(detour))
}

/// The name of a cluster's bridge.
fn bridge(cidrs: &ClusterCidrs) -> String {
    format!("{BRIDGE}{}", cidrs.id())
}

/// The name of a cluster's table.
fn name(bridge: &str) -> String {
    format!("{bridge}-services")
}

/// Whether a UDP flow still goes to a pod that was withdrawn while no process maintained the rules. Flows to the port
/// itself belong to whoever listens there.
fn is_stale(ports: &BTreeMap<ServicePort, Endpoints>, (port, pod): &flows::Flow) -> bool {
    let is_sent_on = *pod != SocketAddrV4::new(port.address, port.port);
    is_sent_on && ports.get(port).is_some_and(|now| !now.pods.contains(pod))
}
