//! Addresses of interfaces, and routes.

use crate::Subnet;
use crate::kernel::{
    AF_INET, IFA_ADDRESS, IFA_LOCAL, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL,
    NLM_F_REPLACE, RT_SCOPE_HOST, RT_SCOPE_UNIVERSE, RT_TABLE_LOCAL, RT_TABLE_MAIN, RTA_DST,
    RTA_GATEWAY, RTA_OIF, RTM_DELADDR, RTM_DELROUTE, RTM_GETADDR, RTM_GETROUTE, RTM_NEWADDR,
    RTM_NEWROUTE, RTN_LOCAL, RTN_UNICAST, RTPROT_QUORATE,
};
use crate::message::{Batch, array, attributes, part};
use crate::socket::Socket;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Length of `struct ifaddrmsg`.
const ADDRESS: usize = 8;
/// Length of `struct rtmsg`.
const ROUTE: usize = 12;

/// Constants of `linux/rtnetlink.h` for routes without a gateway.
const RTA_PREFSRC: u16 = 7;
const RTN_BROADCAST: u8 = 3;
const RTN_UNREACHABLE: u8 = 7;
const RT_SCOPE_LINK: u8 = 253;
/// The next hops of a route that has several.
const RTA_MULTIPATH: u16 = 9;
/// A gateway of another family: the number of that, and the address.
const RTA_VIA: u16 = 18;
const AF_INET6: u16 = 10;
/// For removals: any scope, and any type.
const RT_SCOPE_NOWHERE: u8 = 255;
const RTN_UNSPEC: u8 = 0;

/// Creates or replaces.
const SET: u16 = NLM_F_CREATE | NLM_F_REPLACE | NLM_F_ACK;

/// A route as the kernel has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) to: Subnet,
    /// Whether packets get anywhere by this route; others reject or drop them.
    pub(crate) leads: bool,
    /// Whether this crate has created it.
    pub(crate) ours: bool,
    pub(crate) device: Option<u32>,
    pub(crate) gateway: Option<IpAddr>,
    /// The source address that packets of this machine itself get.
    pub(crate) source: Option<Ipv4Addr>,
}

/// The next hop of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hop {
    /// A neighbour.
    Gateway(Ipv4Addr),
    /// A neighbour on a link without IPv4 addresses. Packets of this machine itself get the source address.
    Ipv6Gateway { gateway: Ipv6Addr, source: Ipv4Addr },
    /// An interface. Packets of this machine itself get the source address.
    Device { index: u32, source: Ipv4Addr },
    /// None: packets are rejected, and their sender is notified.
    Refused,
}

/// Adds an address to an interface, through which all addresses with the same prefix are then reached.
pub(crate) fn add_address(batch: Batch, device: u32, address: Ipv4Addr, prefix: u8) -> Batch {
    on_device(batch, (RTM_NEWADDR, SET), device, address, prefix)
}

/// Removes an address from an interface.
pub(crate) fn remove_address(device: u32, address: Ipv4Addr, prefix: u8) -> Batch {
    on_device(Batch::default(), (RTM_DELADDR, NLM_F_ACK), device, address, prefix)
}

fn on_device(
    batch: Batch,
    (kind, flags): (u16, u16),
    device: u32,
    address: Ipv4Addr,
    prefix: u8,
) -> Batch {
    let mut head = [0; ADDRESS];
    (head[0], head[1]) = (AF_INET, prefix);
    head[4..].copy_from_slice(&device.to_ne_bytes());
    batch.add(kind, flags, &head, |of| {
        of.put(IFA_LOCAL, &address.octets());
        of.put(IFA_ADDRESS, &address.octets());
    })
}

/// The addresses of an interface.
pub(crate) fn addresses(socket: &Socket, device: u32) -> io::Result<Vec<Ipv4Addr>> {
    let all = all_addresses(socket)?.into_iter();
    Ok(all.filter(|(of, _)| *of == device).map(|(_, address)| address).collect())
}

/// The interface that has an address.
pub(crate) fn holder(socket: &Socket, address: Ipv4Addr) -> io::Result<Option<u32>> {
    let mut all = all_addresses(socket)?.into_iter();
    Ok(all.find(|(_, other)| *other == address).map(|(device, _)| device))
}

/// The addresses of this machine, each with its interface.
pub(crate) fn all_addresses(socket: &Socket) -> io::Result<Vec<(u32, Ipv4Addr)>> {
    Ok(with_prefixes(socket)?.into_iter().map(|(device, address, _)| (device, address)).collect())
}

/// The same with the length of each address's prefix.
pub(crate) fn with_prefixes(socket: &Socket) -> io::Result<Vec<(u32, Ipv4Addr, u8)>> {
    let all =
        Batch::default().add(RTM_GETADDR, NLM_F_DUMP, &[AF_INET, 0, 0, 0, 0, 0, 0, 0], |_| {});
    socket.dump(&all, |_, body, found| {
        let Some(device) = array(body, 4).map(u32::from_ne_bytes) else { return };
        let Some(&prefix) = body.get(1) else { return };
        let parts = attributes(body.get(ADDRESS..).unwrap_or_default());
        let local = parts.filter(|(kind, _)| *kind == IFA_LOCAL);
        let local = local.filter_map(|(_, value)| array::<4>(value, 0));
        found.extend(local.map(|address| (device, Ipv4Addr::from(address), prefix)));
    })
}

fn head(to: Subnet, table: u8, scope: u8, kind: u8) -> [u8; ROUTE] {
    [AF_INET, to.prefix(), 0, 0, table, RTPROT_QUORATE, scope, kind, 0, 0, 0, 0]
}

/// Makes addresses local to this machine: a program that listens on one of them is reached through this interface.
pub(crate) fn add_local(batch: Batch, to: Subnet, device: u32) -> Batch {
    batch.add(RTM_NEWROUTE, SET, &head(to, RT_TABLE_LOCAL, RT_SCOPE_HOST, RTN_LOCAL), |of| {
        of.put(RTA_DST, &to.first().octets());
        of.number(RTA_OIF, device);
    })
}

/// Undoes [`add_local`].
pub(crate) fn remove_local(to: Subnet) -> Batch {
    let head = head(to, RT_TABLE_LOCAL, RT_SCOPE_HOST, RTN_LOCAL);
    Batch::default().add(RTM_DELROUTE, NLM_F_ACK, &head, |of| of.put(RTA_DST, &to.first().octets()))
}

/// Makes the first address of an interface's range an ordinary one. Before Linux 5.14 it is for broadcasts.
pub(crate) fn remove_broadcast(address: Ipv4Addr) -> Batch {
    let head = [AF_INET, 32, 0, 0, RT_TABLE_LOCAL, 0, RT_SCOPE_NOWHERE, RTN_BROADCAST, 0, 0, 0, 0];
    Batch::default().add(RTM_DELROUTE, NLM_F_ACK, &head, |of| of.put(RTA_DST, &address.octets()))
}

/// Adds a route through a gateway.
pub(crate) fn add_gateway(batch: Batch, to: Subnet, gateway: Ipv4Addr) -> Batch {
    add(batch, to, Hop::Gateway(gateway), true)
}

/// Adds a route. Unless it `replaces`, that fails if there is one to the same addresses.
pub(crate) fn add(batch: Batch, to: Subnet, hop: Hop, replaces: bool) -> Batch {
    let flags = if replaces { SET } else { NLM_F_CREATE | NLM_F_EXCL | NLM_F_ACK };
    let (scope, kind) = match hop {
        Hop::Gateway(_) | Hop::Ipv6Gateway { .. } => (RT_SCOPE_UNIVERSE, RTN_UNICAST),
        Hop::Device { .. } => (RT_SCOPE_LINK, RTN_UNICAST),
        Hop::Refused => (RT_SCOPE_UNIVERSE, RTN_UNREACHABLE),
    };
    batch.add(RTM_NEWROUTE, flags, &head(to, RT_TABLE_MAIN, scope, kind), |of| {
        of.put(RTA_DST, &to.first().octets());
        match hop {
            Hop::Gateway(gateway) => of.put(RTA_GATEWAY, &gateway.octets()),
            Hop::Ipv6Gateway { gateway, source } => {
                of.put(RTA_VIA, &[&AF_INET6.to_ne_bytes()[..], &gateway.octets()].concat());
                of.put(RTA_PREFSRC, &source.octets());
            }
            Hop::Device { index, source } => {
                of.number(RTA_OIF, index);
                of.put(RTA_PREFSRC, &source.octets());
            }
            Hop::Refused => {}
        }
    })
}

/// Removes our route to these addresses, wherever it leads.
pub(crate) fn remove(to: Subnet) -> Batch {
    let head = head(to, RT_TABLE_MAIN, RT_SCOPE_NOWHERE, RTN_UNSPEC);
    Batch::default().add(RTM_DELROUTE, NLM_F_ACK, &head, |of| of.put(RTA_DST, &to.first().octets()))
}

/// All routes of all tables. A multipath route appears once for each of its interfaces.
pub(crate) fn all(socket: &Socket) -> io::Result<Vec<Route>> {
    let every = [AF_INET, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    let all = Batch::default().add(RTM_GETROUTE, NLM_F_DUMP, &every, |_| {});
    socket.dump(&all, |kind, body, routes| {
        let Some(route) = read(body).filter(|_| kind == RTM_NEWROUTE) else { return };
        match part(body.get(ROUTE..).unwrap_or_default(), RTA_MULTIPATH) {
            Some(hops) => {
                routes.extend(devices(hops).map(|it| Route { device: Some(it), ..route }));
            }
            None => routes.push(route),
        }
    })
}

/// The interfaces in a list of `struct rtnexthop`, each of which begins with its length.
fn devices(mut hops: &[u8]) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let (length, device) = (u16::from_ne_bytes(array(hops, 0)?), array(hops, 4)?);
        hops = hops.get(usize::from(length).max(8).next_multiple_of(4)..).unwrap_or_default();
        Some(u32::from_ne_bytes(device))
    })
}

/// The route in a message.
pub(crate) fn read(body: &[u8]) -> Option<Route> {
    let [_, prefix, _, _, _, protocol, _, kind] = array::<8>(body, 0)?;
    let value = |wanted| array::<4>(part(body.get(ROUTE..)?, wanted)?, 0);
    let first = value(RTA_DST).map_or(Ipv4Addr::UNSPECIFIED, Ipv4Addr::from);
    let via = || array::<16>(part(body.get(ROUTE..)?, RTA_VIA)?, 2).map(IpAddr::from);
    Some(Route {
        to: Subnet::new(first, prefix),
        leads: matches!(kind, RTN_UNICAST | RTN_LOCAL),
        ours: protocol == RTPROT_QUORATE,
        device: value(RTA_OIF).map(u32::from_ne_bytes),
        gateway: value(RTA_GATEWAY).map(IpAddr::from).or_else(via),
        source: value(RTA_PREFSRC).map(Ipv4Addr::from),
    })
}
