//! Removes networks, with everything that was made for them.

use super::upkeep::described;
use super::{BRIDGE, PodNetwork};
use crate::link::{self, Link};
use crate::socket::{Socket, unless};
use crate::{
    ClusterCidrs, Error, Subnet, conntrack, firewall, forwarding, own_table, route, services,
    source_guard, wireguard,
};
use rustix::io::Errno;
use std::io;
use std::net::Ipv4Addr;

impl PodNetwork {
    /// Removes this node's part of the network, and everything if this was the last node. The node must have no pods
    /// left.
    ///
    /// # Errors
    /// The kernel or a firewall refuses.
    pub fn close(&self) -> Result<(), Error> {
        let _upkeep = self.upkeep.lock();
        let close = || {
            let socket = Socket::route()?;
            let links = link::all(&socket)?;
            self.remove_source(&socket)?;
            for tunnel in links.iter().filter(|link| link.is_tunnel()) {
                let gateway = route::remove_address(tunnel.index, self.gateway(), 32);
                unless(Errno::NODEV, unless(Errno::ADDRNOTAVAIL, socket.execute(&gateway)))?;
            }
            if let Some(bridge) = links.iter().find(|link| link.name == self.bridge) {
                let gateway =
                    route::remove_address(bridge.index, self.gateway(), self.pods.prefix());
                unless(Errno::NODEV, unless(Errno::ADDRNOTAVAIL, socket.execute(&gateway)))?;
                if has_ports(&links, bridge) || !route::addresses(&socket, bridge.index)?.is_empty()
                {
                    own_table::remove(|table| table == self.exposure_table())?;
                    return self.remove_source_guard(&links);
                }
            }
            self.tear_down(&socket)
        };
        close().map_err(Error::doing(format!("removing the bridge {}", self.bridge)))
    }

    /// Removes what this node had on the same bridge for a former range of pods.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn close_former(&self, pods: Subnet) -> Result<(), Error> {
        Self::of(pods, self.bridge.clone(), self.cidrs()).close()
    }

    /// Like [`Self::close`], for a node whose agent is gone: `bridge` and `pods` are what its network had. Removes the
    /// interfaces and addresses that its pods have left, too.
    ///
    /// # Errors
    /// The kernel or a firewall refuses.
    pub fn remove(bridge: &str, pods: Subnet) -> Result<(), Error> {
        let read = Socket::route().and_then(|it| Ok((link::all(&it)?, route::all(&it)?)));
        let (links, routes) = read.map_err(Error::doing("reading the interfaces"))?;
        let cidrs = links.iter().find(|link| link.name == bridge).and_then(cidrs_of);
        let alone = || ClusterCidrs::new(pods, Subnet::new(Ipv4Addr::BROADCAST, 32));
        let cidrs = cidrs.or_else(|| default_cidrs(bridge)).or_else(alone);
        let cidrs = cidrs.unwrap_or_else(|| ClusterCidrs::around(pods.first()));
        let network = Self::of(pods, bridge.to_owned(), cidrs);
        let held = routes.iter().filter(|route| route.ours && route.to.prefix() == 32);
        let left = held.map(|route| route.to.first()).chain(links.iter().filter_map(Link::pod));
        left.filter(|address| pods.contains(*address)).try_for_each(|it| network.release(it))?;
        network.close()
    }

    /// Removes the networks without pods that killed agents have left behind. `is_owned` gets the first address of each
    /// range, and returns whether somebody still uses it.
    ///
    /// # Errors
    /// The kernel or a firewall refuses.
    pub fn remove_abandoned(is_owned: impl Fn(Ipv4Addr) -> bool) -> Result<(), Error> {
        let remove = || -> io::Result<()> {
            let socket = Socket::route()?;
            let links = link::all(&socket)?;
            for bridge in links.iter().filter(|link| link.is_bridge()) {
                let Some(cidrs) = cidrs_of(bridge) else { continue };
                let pods = cidrs.pods()[0];
                if !has_ports(&links, bridge) && !is_owned(pods.first()) {
                    Self::of(pods, bridge.name.clone(), cidrs).tear_down(&socket)?;
                }
            }
            Ok(())
        };
        remove().map_err(Error::doing("removing the networks of former clusters"))
    }

    /// Removes the guard of this node's ports, unless one of them is left.
    fn remove_source_guard(&self, links: &[Link]) -> io::Result<()> {
        if links.iter().filter_map(Link::pod).any(|pod| self.pods.contains(pod)) {
            return Ok(());
        }
        let name = source_guard::name(&self.bridge, self.pods);
        own_table::remove(|table| table == name)
    }

    /// Removes the bridge and everything that was made for it.
    fn tear_down(&self, socket: &Socket) -> io::Result<()> {
        // These routes lead through other interfaces; the kernel removes all others with the bridge.
        for to in self.next_hops(socket)?.into_keys() {
            unless(Errno::SRCH, socket.execute(&route::remove(to)))?;
        }
        unless(Errno::NODEV, socket.execute(&link::remove(&self.bridge)))?;
        let (links, cidrs) = (link::all(socket)?, self.cidrs());
        let others: Vec<ClusterCidrs> = links.iter().filter_map(cidrs_of).collect();
        for link in &links {
            // Two small clusters in one /16 share the interface.
            let Some(range) = wireguard::range_of(&link.name) else { continue };
            let uses = |cidrs: &ClusterCidrs| cidrs.pods().iter().any(|pods| pods.overlaps(range));
            if uses(&cidrs) && !others.iter().any(uses) {
                unless(Errno::NODEV, socket.execute(&link::remove(&link.name)))?;
            }
        }
        let mut forwarding = Ok(());
        if others.is_empty() {
            conntrack::restore();
            forwarding = forwarding::restore(&links);
        }
        let own = [self.bridge.clone(), self.guard_table()];
        let guards = source_guard::prefix(&self.bridge);
        let tables = own_table::remove(|table| {
            own.iter().any(|name| name == table)
                || table.starts_with(&guards)
                || table.starts_with(&self.exposure_prefix())
        });
        let services = services::clear(&self.bridge);
        firewall::withdraw(&self.bridge).and(forwarding).and(tables).and(services)
    }
}

fn has_ports(links: &[Link], bridge: &Link) -> bool {
    links.iter().any(|link| link.master == Some(bridge.index))
}

/// The ranges of the cluster to which a bridge belongs; `None` for other interfaces.
fn cidrs_of(link: &Link) -> Option<ClusterCidrs> {
    described(&link.alias).or_else(|| default_cidrs(&link.name)).filter(|_| link.is_bridge())
}

/// The ranges that the name of a bridge stands for, if they are default ones.
fn default_cidrs(bridge: &str) -> Option<ClusterCidrs> {
    let (first, second) = bridge.strip_prefix(BRIDGE)?.split_once('-')?;
    Some(ClusterCidrs::around(Ipv4Addr::new(first.parse().ok()?, second.parse().ok()?, 0, 0)))
}
