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
//! ```
//!
//! With session affinity, a third map holds the clients of a Service and the pod that each of them has.
//!
//! Invariants:
//! - Connections to anything that is not in the map reach whoever listens on the address of the Service.
//! - A change of a Service is atomic, unless it affects a thousand of its pods. Open connections stay as they are.
//!   A first packet that is passing the rules at that instant may match none, and then reaches that listener, too.
//! - A response that is not translated back, because it comes too late for its connection, is dropped: the client would
//!   answer it by a reset, which ends the connection.
//! - One process owns the table at a time. From Linux 6.9 on, the kernel refuses changes by others.
//! - The table outlives its process, as pods do, even if that is killed. The next process takes it over, and replaces
//!   all rules at once.

mod chains;
mod claim;
mod flows;
mod known;
mod machine;
mod rules;
mod sets;

use crate::filter::Net;
use crate::message::Batch;
use crate::nftables::transaction;
use crate::socket::Socket;
use crate::{Error, Subnet};
pub(crate) use claim::clear;
use claim::{Claim, remove};
use known::{Change, Known};
use machine::Machine;
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

/// Messages of about this size, in bytes, go into one transaction. Every socket may send three times as much.
const TRANSACTION_BYTES: usize = 64 * 1024;
/// The number of UDP among the IP protocols.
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
}

impl Endpoints {
    /// These pods, with or without session affinity.
    #[must_use]
    pub fn new(pods: BTreeSet<SocketAddrV4>, affinity: Option<Duration>) -> Self {
        Self { pods, affinity }
    }
}

/// The rules for the Services of one cluster on this machine. Dropping this leaves them in force for the pods that go
/// on running, unless the network of the pods is gone.
#[derive(Debug)]
pub struct ServiceRules {
    socket: Socket,
    table: String,
    claim: Claim,
    net: Net,
    machine: Machine,
    /// Addresses of this machine, outside the cluster's range, at which Services are or were reached.
    outer: BTreeSet<Ipv4Addr>,
    known: Known,
    passed_over: BTreeSet<Ipv4Addr>,
    /// Whether the table has the rules of this process, and no longer those of a former one.
    is_synced: bool,
}

impl ServiceRules {
    /// Creates an empty table, or takes over the table of a process that has ended: its rules stay in force until the
    /// first update. `range` is that of the cluster. Returns `None` if its pods have no network on this machine.
    ///
    /// # Errors
    /// The kernel refuses. If permission is denied, another process may own the table.
    pub fn open(range: Subnet) -> Result<Option<Self>, Error> {
        let net = net(range);
        let open = || -> io::Result<Option<Self>> {
            let Some(machine) = Machine::read(&Machine::default(), net, &BTreeSet::new())? else {
                return Ok(None);
            };
            let (socket, table) = (Socket::filter()?, name(net));
            let claim = Claim::take(&socket, &table)?;
            Ok(Some(Self {
                socket,
                table,
                claim,
                net,
                machine,
                outer: BTreeSet::new(),
                known: Known::default(),
                passed_over: BTreeSet::new(),
                is_synced: false,
            }))
        };
        open().map_err(Error::doing("creating nftables rules for Services"))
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
        let removed = remove(&self.socket, &self.table);
        removed.map_err(Error::doing("removing the nftables rules for Services"))
    }

    /// Removes the rules that a process has left behind for the cluster with this range.
    ///
    /// # Errors
    /// The kernel refuses, for example because another process owns the rules.
    pub fn remove_abandoned(range: Subnet) -> Result<(), Error> {
        clear(&name(net(range)))
            .map_err(Error::doing("removing former nftables rules for Services"))
    }

    /// Replaces the endpoints of these ports. A port without pods is no longer served. Other ports stay as they are, at
    /// no cost. The rules skip connections of pods that are `passed_over`: these reach whoever listens on the address
    /// of the Service. After an error the rules are gone, and this value cannot be used any more.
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
        match remove(&self.socket, &self.table) {
            Ok(()) => Error::doing(doing)(error),
            Err(_) => Error::Outdated { source: error },
        }
    }

    /// The number of ports that are served.
    #[must_use]
    pub fn ports(&self) -> usize {
        self.known.ports().len()
    }

    /// How many connections each port has had since the number of its pods last changed.
    ///
    /// # Errors
    /// As for [`Self::update`]: somebody may have removed the rules.
    pub fn connections(&self) -> Result<BTreeMap<ServicePort, u64>, Error> {
        if !self.is_synced {
            return Ok(BTreeMap::new());
        }
        let counted = sets::connections(&self.socket, &self.table);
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
        for (pods, there) in
            [(&self.passed_over - passed_over, false), (passed_over - &self.passed_over, true)]
        {
            for pod in pods {
                batch = rules::pass_over(batch, &self.table, pod, there);
                batch = self.carry_out(batch, least.max(TRANSACTION_BYTES))?;
            }
        }
        self.passed_over.clone_from(passed_over);

        let mut lost = BTreeSet::new();
        for (port, endpoints) in changed {
            for change in self.known.set(*port, endpoints) {
                if let Change::Pod { pod, there: false, .. } = change
                    && port.protocol == UDP
                    && !endpoints.pods.contains(&pod)
                {
                    lost.insert((*port, pod));
                }
                batch = rules::write(batch, &self.table, change);
                batch = self.carry_out(batch, least.max(2 * TRANSACTION_BYTES))?;
            }
            batch = self.carry_out(batch, least.max(TRANSACTION_BYTES))?;
        }
        for change in self.known.tidy() {
            batch = rules::write(batch, &self.table, change);
        }
        self.carry_out(batch, 0)?;
        self.is_synced = true;
        // A UDP flow has no end at which the kernel would forget its pod.
        if is_first && changed.keys().any(|port| port.protocol == UDP) {
            flows::forget(|way| is_stale(changed, way))
        } else if lost.is_empty() {
            Ok(())
        } else {
            flows::forget(|way| lost.contains(way))
        }
    }

    /// Starts a batch with what has changed in this machine's network, and at its addresses at which there are
    /// Services.
    fn look_around(&mut self, changed: &BTreeMap<ServicePort, Endpoints>) -> io::Result<Batch> {
        let served = changed.iter().filter(|(_, endpoints)| !endpoints.pods.is_empty());
        let outer = served.map(|(port, _)| port.address);
        let outer = outer.filter(|address| !address.octets().starts_with(&self.net));
        self.outer.extend(outer);
        let now = Machine::read(&self.machine, self.net, &self.outer)?.ok_or(Errno::NODEV)?;
        let before = std::mem::replace(&mut self.machine, now);
        let (batch, before) = match self.is_synced {
            true => (Batch::default(), before),
            false => {
                let new = rules::create(Batch::default(), &self.table, &self.claim, self.net);
                (new, Machine::default())
            }
        };
        Ok(rules::follow(batch, &self.table, self.net, &before, &self.machine))
    }

    /// Sends the messages if they have more than `most` bytes. Returns those that are still to be sent.
    fn carry_out(&self, batch: Batch, most: usize) -> io::Result<Batch> {
        if batch.bytes().len() <= most {
            return Ok(batch);
        }
        self.socket.tell(&transaction(|bounds| bounds.join(&batch)))?;
        Ok(Batch::default())
    }
}

impl Drop for ServiceRules {
    fn drop(&mut self) {
        // Whoever has removed the pods' network could not remove the table, which this socket owns.
        if matches!(self.socket.index(&self.machine.bridge), Ok(None)) {
            // If this fails, the rules lead nowhere, and the next process replaces them.
            let _ = remove(&self.socket, &self.table);
        }
    }
}

/// The first two bytes of a cluster's addresses.
fn net(range: Subnet) -> Net {
    let [first, second, ..] = range.first().octets();
    [first, second]
}

/// The name of a cluster's table.
pub(crate) fn name([first, second]: Net) -> String {
    format!("quorate-{first}-{second}-services")
}

/// Whether a UDP flow still goes to a pod that was withdrawn while no process maintained the rules. Flows to the port
/// itself belong to whoever listens there.
fn is_stale(ports: &BTreeMap<ServicePort, Endpoints>, (port, pod): &flows::Flow) -> bool {
    let is_sent_on = *pod != SocketAddrV4::new(port.address, port.port);
    is_sent_on && ports.get(port).is_some_and(|now| !now.pods.contains(pod))
}
