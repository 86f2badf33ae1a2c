//! The parts of this machine's network on which the rules for Services depend.

use crate::kernel::{IFLA_LINKINFO, IFLA_MASTER, NLM_F_ACK, NLM_F_DUMP, RTM_GETLINK, RTM_NEWLINK};
use crate::link::{HEAD, hardware_of, head};
use crate::message::{Batch, array, part};
use crate::network::exposure::is_reached;
use crate::socket::{Socket, unless};
use crate::{Subnet, route, sysctl};
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::Ipv4Addr;

/// The setting by which the rules for IP also see the packets that a bridge carries from one pod to another.
const FILTERS_BRIDGES: &str = "/proc/sys/net/bridge/bridge-nf-call-iptables";

/// Constants of `linux/if_link.h` for the ports of bridges.
const IFLA_INFO_SLAVE_KIND: u16 = 4;
const IFLA_INFO_SLAVE_DATA: u16 = 5;
const IFLA_BRPORT_MODE: u16 = 4;

/// How pods are reached, and on which interfaces clients arrive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Machine {
    /// The MAC address of the bridge that connects the pods of this machine.
    pub(super) hardware: [u8; 6],
    /// An address of a node of this machine, to which the pods of all machines can send responses.
    pub(super) node: Option<Ipv4Addr>,
    /// Interfaces with forwarding enabled. Packets from other interfaces only reach this machine itself.
    pub(super) forwarding: BTreeSet<String>,
    /// Ports of the bridge in hairpin mode, which send a pod's own packets back to it.
    reflecting: BTreeSet<u32>,
}

impl Machine {
    /// Reads the current state of the pod network with this bridge, and of the interfaces that have the `outer`
    /// addresses. `before` is the former state. Returns `None` if there is no such network.
    pub(super) fn read(
        before: &Self,
        name: &str,
        outer: &BTreeSet<Ipv4Addr>,
    ) -> io::Result<Option<Self>> {
        let socket = Socket::route()?;
        let Some(bridge) = socket.index(name)? else { return Ok(None) };
        let node = match route::addresses(&socket, bridge)?.as_slice() {
            [only] => Some(*only),
            all => all.iter().copied().min_by_key(|it| (!is_reached(name, *it), *it)),
        };
        let reflecting = match fs::read_to_string(FILTERS_BRIDGES).is_ok_and(|it| it.trim() == "1")
        {
            true => reflect(&socket, bridge, &before.reflecting)?,
            false => BTreeSet::new(),
        };
        let routes = if outer.is_empty() { Vec::new() } else { route::all(&socket)? };
        // Packets for an address that the machine does not have arrive from where it would send them.
        let mut absent = outer.clone();
        for route in routes.iter().filter(|route| route.to.prefix() == 32) {
            absent.remove(&route.to.first());
        }
        let is_outer = |to: Subnet| match to.prefix() {
            32 => outer.contains(&to.first()),
            _ => absent.range(to.first()..).next().is_some_and(|address| to.contains(*address)),
        };
        let routes = routes.into_iter().filter(|route| route.leads && is_outer(route.to));
        let forwarding = routes.filter_map(|route| route.device).map(|device| socket.name(device));
        let forwarding =
            forwarding.filter(|interface| forwards(interface)).chain([name.to_owned()]).collect();
        Ok(Some(Self { hardware: hardware_of(&socket, bridge)?, node, forwarding, reflecting }))
    }
}

/// Whether the machine forwards packets that arrive on an interface.
fn forwards(interface: &str) -> bool {
    sysctl::get(&format!("conf/{interface}/forwarding")).is_ok_and(|it| it != "0")
}

/// Enables hairpin mode on all ports of a bridge, except those in `done`. A pod may connect to a Service and be its
/// endpoint, too. The destination is translated before the packet is routed, so the bridge has to send it back by the
/// port by which it came.
fn reflect(socket: &Socket, bridge: u32, done: &BTreeSet<u32>) -> io::Result<BTreeSet<u32>> {
    let mut ports = BTreeSet::new();
    let all = Batch::default().add(RTM_GETLINK, NLM_F_DUMP, &head(0, 0), |_| {});
    socket.query(&all, |_, body| {
        let master = part(body.get(HEAD..).unwrap_or_default(), IFLA_MASTER);
        if master.and_then(|it| array(it, 0)).map(u32::from_ne_bytes) == Some(bridge) {
            ports.extend(array(body, 4).map(u32::from_ne_bytes));
        }
    })?;
    for port in ports.difference(done) {
        let reflects = Batch::default().add(RTM_NEWLINK, NLM_F_ACK, &head(*port, 0), |of| {
            of.nest(IFLA_LINKINFO, |of| {
                of.text(IFLA_INFO_SLAVE_KIND, "bridge");
                of.nest(IFLA_INFO_SLAVE_DATA, |of| of.put(IFLA_BRPORT_MODE, &[1]));
            });
        });
        // The pod may have ended.
        unless(Errno::NODEV, socket.execute(&reflects))?;
    }
    Ok(ports)
}
