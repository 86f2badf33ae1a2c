//! The interfaces by which this machine reaches others, and the MTU that pods get from them.

use crate::kernel::NLM_F_ACK;
use crate::link::{self, Link};
use crate::message::{Batch, array, part};
use crate::network::{enter, on_own_thread};
use crate::route::Route;
use crate::socket::{Socket, unless};
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::path::PathBuf;

/// The largest MTU of a bridge.
const MAX_MTU: u32 = 65_535;
/// Constants of `linux/net_namespace.h`: the request for the number of a namespace, and its attributes.
const RTM_GETNSID: u16 = 90;
const NETNSA_NSID: u16 = 1;
const NETNSA_FD: u16 = 3;

/// The interfaces of default routes, and those of plain routes to other nodes.
pub(crate) fn all(routes: &[Route]) -> BTreeSet<u32> {
    let leading = routes.iter().filter(|route| {
        route.leads && (route.to.prefix() == 0 || (route.ours && route.gateway.is_some()))
    });
    leading.filter_map(|route| route.device).collect()
}

/// The one by which other nodes are most likely to reach this machine.
pub(crate) fn main(links: &[Link], routes: &[Route]) -> Option<u32> {
    let is_real = |index: &u32| {
        links.iter().any(|link| link.index == *index && !link.is_own() && !link.is_loopback())
    };
    let first = |is_meant: fn(&Route) -> bool| {
        routes.iter().filter(|it| it.leads && is_meant(it)).filter_map(|it| it.device).find(is_real)
    };
    first(|route| route.ours && route.gateway.is_some())
        .or_else(|| first(|route| route.to.prefix() == 0))
        .or_else(|| first(|_| true))
}

/// Gives a bridge and its pods the smallest MTU of the uplinks. While there is none, they keep theirs.
pub(crate) fn follow_mtu(
    socket: &Socket,
    bridge: &Link,
    links: &[Link],
    routes: &[Route],
) -> io::Result<()> {
    let uplinks = all(routes);
    let uplinks = links.iter().filter(|link| uplinks.contains(&link.index) && !link.is_loopback());
    let mtu = uplinks.map(|link| link.mtu).min().unwrap_or(bridge.mtu).min(MAX_MTU);
    if bridge.mtu != mtu {
        socket.execute(&link::set_mtu(bridge.index, mtu))?;
    }
    let ports = links.iter().filter(|link| link.master == Some(bridge.index) && link.mtu != mtu);
    let mut ports: BTreeMap<u32, (u32, u32)> = ports
        .filter_map(|port| port.peer.map(|(namespace, inner)| (namespace, (port.index, inner))))
        .collect();
    if ports.is_empty() {
        return Ok(());
    }
    // The pod's end of a pair can be changed only from within its namespace.
    for namespace in namespaces().filter_map(|path| File::open(path).ok()) {
        let Some((port, inner)) = number(socket, &namespace).and_then(|it| ports.remove(&it))
        else {
            continue;
        };
        let inside = on_own_thread(|| enter(namespace.as_fd()).and_then(|()| Socket::route()))?;
        // The pod may have ended.
        unless(Errno::NODEV, inside.execute(&link::set_mtu(inner, mtu)))?;
        unless(Errno::NODEV, socket.execute(&link::set_mtu(port, mtu)))?;
    }
    Ok(())
}

/// A file for each network namespace that this process holds open, or that has a process in it.
fn namespaces() -> impl Iterator<Item = PathBuf> {
    let list = |dir| fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let files = list("/proc/self/fd").chain(list("/proc").map(|process| process.join("ns/net")));
    let mut seen = BTreeSet::new();
    files.filter(move |file| {
        fs::read_link(file)
            .is_ok_and(|it| it.to_string_lossy().starts_with("net:[") && seen.insert(it))
    })
}

/// The number by which the interfaces of this machine name a namespace.
fn number(socket: &Socket, namespace: &File) -> Option<u32> {
    let wanted = Batch::default().add(RTM_GETNSID, NLM_F_ACK, &[0; 4], |of| {
        of.put(NETNSA_FD, &namespace.as_raw_fd().to_ne_bytes());
    });
    let mut found = None;
    let on_message = |_, body: &[u8]| {
        found =
            body.get(4..).and_then(|it| array(part(it, NETNSA_NSID)?, 0)).map(u32::from_ne_bytes);
    };
    socket.query(&wanted, on_message).ok()?;
    found
}
