//! Network interfaces: the bridge, and the pairs that connect pods to it.

use crate::kernel::{
    IFF_UP, IFLA_ADDRESS, IFLA_IFNAME, IFLA_INFO_DATA, IFLA_INFO_KIND, IFLA_LINKINFO, IFLA_MASTER,
    IFLA_NET_NS_FD, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, RTM_DELLINK, RTM_GETLINK,
    RTM_NEWLINK, VETH_INFO_PEER,
};
use crate::message::{Attributes, Batch, array, part, text};
use crate::network::BRIDGE;
use crate::socket::Socket;
use crate::{tunnel, wireguard};
use rustix::io::Errno;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, BorrowedFd};

/// Length of `struct ifinfomsg`.
pub(crate) const HEAD: usize = 16;
/// Constants of `linux/if_link.h`: the MTU, the other end of a pair and its namespace, the description, and the numbers of
/// queues.
const IFLA_MTU: u16 = 4;
const IFLA_LINK: u16 = 5;
const IFLA_LINK_NETNSID: u16 = 37;
const IFLA_IFALIAS: u16 = 20;
const QUEUES: [u16; 2] = [31, 32];
/// The index of the loopback interface in every namespace.
pub(crate) const LOOPBACK: u32 = 1;
/// The prefix of the names of the bridges' ports, which is followed by a pod's address.
pub(crate) const PORT: &str = "qr";

/// An interface as the kernel has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) index: u32,
    pub(crate) name: String,
    pub(crate) alias: String,
    pub(crate) mtu: u32,
    pub(crate) is_up: bool,
    /// The bridge of which it is a port.
    pub(crate) master: Option<u32>,
    /// The number of the namespace in which the other end of its pair is, and the index there.
    pub(crate) peer: Option<(u32, u32)>,
}

impl Link {
    pub(crate) fn is_loopback(&self) -> bool {
        self.index == LOOPBACK
    }

    /// Whether it is the bridge of a cluster.
    pub(crate) fn is_bridge(&self) -> bool {
        self.name
            .strip_prefix(BRIDGE)
            .is_some_and(|id| id.bytes().all(|it| it == b'-' || it.is_ascii_hexdigit()))
    }

    /// The address of the pod to which it leads, if it is a port of such a bridge.
    pub(crate) fn pod(&self) -> Option<Ipv4Addr> {
        let digits = self.name.strip_prefix(PORT).filter(|digits| digits.len() == 8)?;
        u32::from_str_radix(digits, 16).ok().map(Ipv4Addr::from_bits)
    }

    /// Whether it encrypts packets for other machines.
    pub(crate) fn is_tunnel(&self) -> bool {
        [tunnel::PREFIX, wireguard::PREFIX].iter().any(|prefix| self.name.starts_with(prefix))
    }

    /// Whether this crate has created it.
    pub(crate) fn is_own(&self) -> bool {
        self.is_bridge() || self.pod().is_some() || self.is_tunnel()
    }
}

/// The name of the bridge's port that leads to a pod.
pub(crate) fn port(address: Ipv4Addr) -> String {
    format!("{PORT}{:08x}", address.to_bits())
}

/// `struct ifinfomsg`: the index of an interface, and the flags to set.
pub(crate) fn head(index: u32, flags: u32) -> [u8; HEAD] {
    let mut head = [0; HEAD];
    head[4..8].copy_from_slice(&index.to_ne_bytes());
    head[8..12].copy_from_slice(&flags.to_ne_bytes());
    // The mask of the flags to change.
    head[12..].copy_from_slice(&flags.to_ne_bytes());
    head
}

/// The MAC address that belongs to an IP address. A pod that comes back with its address has the same one, so that the
/// ARP caches of others stay valid.
pub(crate) fn hardware(address: Ipv4Addr) -> [u8; 6] {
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

/// Changes the MTU of an interface.
pub(crate) fn set_mtu(index: u32, mtu: u32) -> Batch {
    Batch::default().add(RTM_NEWLINK, NLM_F_ACK, &head(index, 0), |of| of.number(IFLA_MTU, mtu))
}

/// Changes the description of an interface, of which the kernel keeps 255 bytes.
pub(crate) fn set_alias(index: u32, alias: &str) -> Batch {
    Batch::default()
        .add(RTM_NEWLINK, NLM_F_ACK, &head(index, 0), |of| of.put(IFLA_IFALIAS, alias.as_bytes()))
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
pub(crate) fn pair(name: &str, bridge: &Link, inner: Inner<'_>) -> Batch {
    let flags = NLM_F_CREATE | NLM_F_EXCL | NLM_F_ACK;
    Batch::default().add(RTM_NEWLINK, flags, &head(0, IFF_UP), |of| {
        of.text(IFLA_IFNAME, name);
        of.number(IFLA_MASTER, bridge.index);
        of.number(IFLA_MTU, bridge.mtu);
        one_queue(of);
        of.nest(IFLA_LINKINFO, |of| {
            of.text(IFLA_INFO_KIND, "veth");
            of.nest(IFLA_INFO_DATA, |of| {
                // Neither end can be brought up before the other one exists.
                of.nest_after(VETH_INFO_PEER, &head(0, 0), |of| {
                    of.text(IFLA_IFNAME, inner.name);
                    of.number(IFLA_MTU, bridge.mtu);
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

/// All interfaces.
pub(crate) fn all(socket: &Socket) -> io::Result<Vec<Link>> {
    let all = Batch::default().add(RTM_GETLINK, NLM_F_DUMP, &head(0, 0), |_| {});
    socket.dump(&all, |kind, body, links| links.extend(read(body).filter(|_| kind == RTM_NEWLINK)))
}

/// The interface with an index.
pub(crate) fn get(socket: &Socket, index: u32) -> io::Result<Link> {
    let mut found = None;
    let wanted = Batch::default().add(RTM_GETLINK, 0, &head(index, 0), |_| {});
    socket.query(&wanted, |_, body| found = read(body))?;
    found.ok_or_else(|| Errno::NODEV.into())
}

/// The MAC address of an interface.
pub(crate) fn hardware_of(socket: &Socket, index: u32) -> io::Result<[u8; 6]> {
    let mut found = None;
    socket.query(&Batch::default().add(RTM_GETLINK, 0, &head(index, 0), |_| {}), |_, body| {
        found =
            part(body.get(HEAD..).unwrap_or_default(), IFLA_ADDRESS).and_then(|it| array(it, 0));
    })?;
    found.ok_or_else(|| Errno::NODEV.into())
}

/// The interface in a message.
pub(crate) fn read(body: &[u8]) -> Option<Link> {
    let parts = body.get(HEAD..)?;
    let number = |kind| array(part(parts, kind)?, 0).map(u32::from_ne_bytes);
    Some(Link {
        index: u32::from_ne_bytes(array(body, 4)?),
        name: text(parts, IFLA_IFNAME),
        alias: text(parts, IFLA_IFALIAS),
        mtu: number(IFLA_MTU)?,
        is_up: u32::from_ne_bytes(array(body, 8)?) & IFF_UP != 0,
        master: number(IFLA_MASTER),
        peer: number(IFLA_LINK_NETNSID).zip(number(IFLA_LINK)),
    })
}
