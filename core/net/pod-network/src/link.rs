//! Network interfaces: the bridge, and the pairs that connect pods to it.

use crate::kernel::{
    IFF_UP, IFLA_ADDRESS, IFLA_IFNAME, IFLA_INFO_DATA, IFLA_INFO_KIND, IFLA_LINKINFO, IFLA_MASTER,
    IFLA_NET_NS_FD, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, RTM_DELLINK, RTM_GETLINK,
    RTM_NEWLINK, VETH_INFO_PEER,
};
use crate::message::{Attributes, Batch, array, attributes};
use crate::socket::Socket;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, BorrowedFd};

/// Length of `struct ifinfomsg`.
const HEAD: usize = 16;
/// Constants of `linux/if_link.h`: the MTU, and the numbers of queues.
const IFLA_MTU: u16 = 4;
const QUEUES: [u16; 2] = [31, 32];

/// `struct ifinfomsg`: the index of an interface, and the flags to set.
fn head(index: u32, flags: u32) -> [u8; HEAD] {
    let mut head = [0; HEAD];
    head[4..8].copy_from_slice(&index.to_ne_bytes());
    head[8..12].copy_from_slice(&flags.to_ne_bytes());
    // The mask of the flags to change.
    head[12..].copy_from_slice(&flags.to_ne_bytes());
    head
}

/// The MAC address that belongs to an IP address. A pod that comes back with its address has the same one, so that the
/// ARP caches of others stay valid.
fn hardware(address: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = address.octets();
    [0x0a, 0x58, a, b, c, d]
}

/// Creates a bridge with the MAC address that belongs to this address.
pub(crate) fn bridge(name: &str, address: Ipv4Addr) -> Batch {
    let flags = NLM_F_CREATE | NLM_F_EXCL | NLM_F_ACK;
    Batch::default().add(RTM_NEWLINK, flags, &head(0, IFF_UP), |of| {
        of.text(IFLA_IFNAME, name);
        // A fixed address: otherwise it changes with the bridge's ports.
        of.put(IFLA_ADDRESS, &hardware(address));
        of.nest(IFLA_LINKINFO, |of| of.text(IFLA_INFO_KIND, "bridge"));
    })
}

/// Creates an interface of a type that needs no further attributes.
pub(crate) fn of_kind(name: &str, kind: &str, mtu: u32) -> Batch {
    let flags = NLM_F_CREATE | NLM_F_EXCL | NLM_F_ACK;
    Batch::default().add(RTM_NEWLINK, flags, &head(0, 0), |of| {
        of.text(IFLA_IFNAME, name);
        of.number(IFLA_MTU, mtu);
        of.nest(IFLA_LINKINFO, |of| of.text(IFLA_INFO_KIND, kind));
    })
}

/// The MTU of an interface.
pub(crate) fn mtu(socket: &Socket, index: u32) -> io::Result<Option<u32>> {
    let mut found = None;
    let all = Batch::default().add(RTM_GETLINK, NLM_F_DUMP, &head(0, 0), |_| {});
    socket.ask(&all, |_, body| {
        if array(body, 4).map(u32::from_ne_bytes) == Some(index) {
            let mut parts = attributes(body.get(HEAD..).unwrap_or_default());
            let mtu = parts.find(|(kind, _)| *kind == IFLA_MTU);
            found = mtu.and_then(|(_, value)| array(value, 0)).map(u32::from_ne_bytes);
        }
    })?;
    Ok(found)
}

/// Brings an interface up.
pub(crate) fn up(batch: Batch, index: u32) -> Batch {
    batch.add(RTM_NEWLINK, NLM_F_ACK, &head(index, IFF_UP), |_| {})
}

/// The pod's end of a pair.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Inner<'n> {
    pub(crate) namespace: BorrowedFd<'n>,
    pub(crate) name: &'n str,
    pub(crate) address: Ipv4Addr,
}

/// Creates a pair of interfaces: one is a port of the bridge, the other is in a pod's namespace.
pub(crate) fn pair(name: &str, bridge: u32, inner: Inner<'_>) -> Batch {
    let flags = NLM_F_CREATE | NLM_F_EXCL | NLM_F_ACK;
    Batch::default().add(RTM_NEWLINK, flags, &head(0, IFF_UP), |of| {
        of.text(IFLA_IFNAME, name);
        of.number(IFLA_MASTER, bridge);
        one_queue(of);
        of.nest(IFLA_LINKINFO, |of| {
            of.text(IFLA_INFO_KIND, "veth");
            of.nest(IFLA_INFO_DATA, |of| {
                // Neither end can be brought up before the other one exists.
                of.nest_after(VETH_INFO_PEER, &head(0, 0), |of| {
                    of.text(IFLA_IFNAME, inner.name);
                    one_queue(of);
                    of.put(IFLA_ADDRESS, &hardware(inner.address));
                    of.put(IFLA_NET_NS_FD, &inner.namespace.as_raw_fd().to_ne_bytes());
                });
            });
        });
    })
}

/// One queue in each direction. By default the kernel creates one for each processor, uses a single one, and waits for
/// two RCU grace periods because of the others.
fn one_queue(of: &mut Attributes<'_>) {
    QUEUES.into_iter().for_each(|queues| of.number(queues, 1));
}

/// Removes an interface and its peer.
pub(crate) fn remove(name: &str) -> Batch {
    Batch::default().add(RTM_DELLINK, NLM_F_ACK, &head(0, 0), |of| of.text(IFLA_IFNAME, name))
}

/// The names of all interfaces that start with a text.
pub(crate) fn named(socket: &Socket, beginning: &str) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    let all = Batch::default().add(RTM_GETLINK, NLM_F_DUMP, &head(0, 0), |_| {});
    socket.ask(&all, |_, body| {
        let name = attributes(body.get(HEAD..).unwrap_or_default())
            .find(|(kind, _)| *kind == IFLA_IFNAME)
            .and_then(|(_, value)| std::str::from_utf8(value).ok());
        let name = name.map(|name| name.trim_end_matches('\0'));
        names.extend(name.filter(|name| name.starts_with(beginning)).map(str::to_owned));
    })?;
    Ok(names)
}

/// Whether a bridge has ports.
pub(crate) fn has_ports(socket: &Socket, bridge: u32) -> io::Result<bool> {
    let mut found = false;
    let all = Batch::default().add(RTM_GETLINK, NLM_F_DUMP, &head(0, 0), |_| {});
    socket.ask(&all, |_, body| {
        let master = attributes(body.get(HEAD..).unwrap_or_default())
            .find(|(kind, _)| *kind == IFLA_MASTER)
            .and_then(|(_, value)| array(value, 0));
        found |= master.map(u32::from_ne_bytes) == Some(bridge);
    })?;
    Ok(found)
}
