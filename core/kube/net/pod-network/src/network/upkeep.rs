//! Sets up the bridge and the rules, and keeps them in step with the machine and with the cluster's ranges.

use super::{BRIDGE, PodNetwork};
use crate::link::{self, Link};
use crate::message::Batch;
use crate::socket::{Socket, unless};
use crate::{
    ClusterCidrs, Error, Subnet, conntrack, filter, firewall, forwarding, route, services,
    source_guard, sysctl, uplink,
};
use rustix::io::Errno;
use std::io;
use std::sync::atomic::Ordering;

/// Routes with a shorter prefix are default routes, and do not take the cluster's range.
const MIN_SPECIFIC_PREFIX: u8 = 8;
/// How many ranges of each kind fit into the description of a bridge.
const MAX_DESCRIBED: usize = 6;

impl PodNetwork {
    /// Restores what others have changed: the bridge with its addresses, the kernel's settings and the rules, also those
    /// in the machine's firewalls. Adapts the MTU and forwarding to the machine's interfaces. A [`Monitor`](crate::Monitor)
    /// tells when that is due.
    ///
    /// # Errors
    /// The kernel refuses. A firewall that refuses is no error: see [`Self::missing_rules`].
    pub fn keep(&self) -> Result<(), Error> {
        let _upkeep = self.upkeep.lock();
        self.set_up()?;
        let rules = match &self.egress_error {
            None => self.rules().map_err(Error::doing("setting nftables rules")),
            Some(_) => Ok(()),
        };
        rules.and(self.follow_machine())
    }

    /// Changes the ranges of the cluster. Its first range of pods has to stay the same.
    ///
    /// # Errors
    /// [`Error::Routed`] for the first range that something else on this machine routes. It is left out, and the others
    /// are in force; if [`Self::open_in`] would have failed, nothing changes.
    pub fn set_cidrs(&self, cidrs: &ClusterCidrs) -> Result<(), Error> {
        let (vacant, left_out) = self.vacant(cidrs)?;
        let former = std::mem::replace(&mut *self.cidrs.lock(), vacant);
        let pruned =
            self.prune(&former).map_err(Error::doing("removing the routes of former ranges"));
        self.keep().and(pruned)?;
        left_out.map_or(Ok(()), Err)
    }

    /// Checks that nothing but their own cluster uses these ranges on this machine. Changes nothing, and needs no
    /// privileges.
    ///
    /// # Errors
    /// [`Error::Routed`], or the routes cannot be read.
    pub fn check_vacant(cidrs: &ClusterCidrs) -> Result<(), Error> {
        let network = Self::of(cidrs.pods()[0], format!("{BRIDGE}{}", cidrs.id()), cidrs.clone());
        network.vacant_besides(cidrs, None)?.1.map_or(Ok(()), Err)
    }

    /// The ranges that nothing else on this machine uses, and why the first of the others is left out.
    pub(super) fn vacant(
        &self,
        cidrs: &ClusterCidrs,
    ) -> Result<(ClusterCidrs, Option<Error>), Error> {
        let links = Socket::route()
            .and_then(|it| link::all(&it))
            .map_err(Error::doing("reading the interfaces"))?;
        let bridge = links.iter().find(|link| link.name == self.bridge);
        self.vacant_besides(cidrs, bridge.and_then(|it| described(&it.alias)).as_ref())
    }

    /// The same. Ranges that are `in_force` stay when a wider route appears, such as that of a VPN: their own routes win.
    fn vacant_besides(
        &self,
        cidrs: &ClusterCidrs,
        in_force: Option<&ClusterCidrs>,
    ) -> Result<(ClusterCidrs, Option<Error>), Error> {
        let read = Socket::route().and_then(|it| Ok((link::all(&it)?, route::all(&it)?)));
        let (links, routes) = read.map_err(Error::doing("reading the routes"))?;
        let conflict = |range: Subnet| {
            let is_in_force = in_force.is_some_and(|it| it.all().any(|own| own == range));
            let shortest = if is_in_force {
                range.prefix().max(MIN_SPECIFIC_PREFIX)
            } else {
                MIN_SPECIFIC_PREFIX
            };
            let narrow = routes.iter().filter(|route| route.to.prefix() >= shortest);
            narrow.filter(|route| route.leads && route.to.overlaps(range)).find_map(|route| {
                let link = links.iter().find(|link| Some(link.index) == route.device);
                let is_own = match link {
                    Some(link) if link.is_bridge() => link.name == self.bridge,
                    _ => route.ours || link.is_some_and(Link::is_tunnel),
                };
                let device = || link.map(|link| link.name.clone()).unwrap_or_default();
                (!is_own).then(|| Error::Routed { range, taken: route.to, device: device() })
            })
        };
        let (pods, services) = (cidrs.pods()[0], cidrs.services()[0]);
        let mut needed = [pods, services].into_iter().chain(cidrs.pod_range_of(self.pods.first()));
        if let Some(error) = needed.find_map(conflict) {
            return Err(error);
        }
        let is_vacant = |range: &Subnet| conflict(*range).is_none();
        let first = ClusterCidrs::new(pods, services).unwrap_or_else(|| cidrs.clone());
        let vacant =
            cidrs.pods().iter().copied().filter(is_vacant).fold(first, ClusterCidrs::with_pods);
        let services = cidrs.services().iter().copied().filter(is_vacant);
        Ok((services.fold(vacant, ClusterCidrs::with_services), cidrs.all().find_map(conflict)))
    }

    /// Removes the routes of ranges that the cluster no longer has.
    fn prune(&self, former: &ClusterCidrs) -> io::Result<()> {
        let (socket, cidrs) = (Socket::route()?, self.cidrs());
        let bridge = socket.index(&self.bridge)?;
        for route in route::all(&socket)?.into_iter().filter(|route| route.ours) {
            let gone = match route.device.is_some() && route.device == bridge {
                // Single addresses are those of pods that share the machine's network.
                true if route.to.prefix() == 32 || cidrs.services().contains(&route.to) => continue,
                true => route::remove_local(route.to),
                false if cidrs.is_pod(route.to.first()) || !former.is_pod(route.to.first()) => {
                    continue;
                }
                false => route::remove(route.to),
            };
            unless(Errno::SRCH, socket.execute(&gone))?;
        }
        Ok(())
    }

    pub(super) fn set_up(&self) -> Result<(), Error> {
        self.raise().map_err(Error::doing(format!("creating the bridge {}", self.bridge)))
    }

    pub(super) fn rules(&self) -> io::Result<()> {
        let cidrs = self.cidrs();
        // A kernel without the module nft_socket refuses. Ports that Services have are safe without this.
        let _ = services::shield(&self.bridge, cidrs.services());
        // So does one without nftables for bridges: see `guards_sources`.
        let guarded = source_guard::set(&self.bridge, self.pods);
        self.guards_sources.store(guarded.is_ok(), Ordering::Relaxed);
        // That loads the module which has the setting.
        filter::translate(&self.bridge, &cidrs).inspect(|()| conntrack::tune())
    }

    /// Adapts forwarding, the MTU and the firewalls to the machine as it is now.
    pub(super) fn follow_machine(&self) -> Result<(), Error> {
        let read = || -> io::Result<_> {
            let socket = Socket::route()?;
            let bridge = link::get(&socket, self.index(&socket)?)?;
            Ok((link::all(&socket)?, route::all(&socket)?, bridge, socket))
        };
        let (links, routes, bridge, socket) =
            read().map_err(Error::doing("reading the interfaces"))?;
        let forwards = forwarding::enable(&links, &routes);
        let mtu = uplink::follow_mtu(&socket, &bridge, &links, &routes);
        let uplink = uplink::main(&links, &routes).map(|index| (index, socket.name(index)));
        let admitted = firewall::admit((bridge.index, &bridge.name), self.cidrs().pods(), uplink);
        let admitted = admitted.map(|missing| *self.missing.lock() = missing);
        forwards.map_err(Error::doing("enabling IP forwarding for pods"))?;
        mtu.map_err(Error::doing("changing the MTU of pods"))?;
        admitted.map_err(Error::doing("reading the rules of the firewalls"))
    }

    fn raise(&self) -> io::Result<()> {
        let (socket, cidrs) = (Socket::route()?, self.cidrs());
        if socket.index(&self.bridge)?.is_none() {
            // Another node of this machine may be creating it at the same time.
            unless(Errno::EXIST, socket.execute(&link::bridge(&self.bridge, self.gateway())))?;
        }
        let bridge = self.index(&socket)?;
        let up = link::up(Batch::default(), bridge);
        let pods = route::add_address(up, bridge, self.gateway(), self.pods.prefix());
        let add = |batch, range: &Subnet| route::add_local(batch, *range, bridge);
        socket.execute(&cidrs.services().iter().fold(pods, add))?;
        let description = describe(&cidrs);
        if link::get(&socket, bridge)?.alias != description {
            socket.execute(&link::set_alias(bridge, &description))?;
        }
        sysctl::set(&format!("conf/{}/proxy_arp", self.bridge), "1")?;
        sysctl::set(&format!("neigh/{}/proxy_delay", self.bridge), "0")?;
        sysctl::set(&format!("conf/{}/forwarding", self.bridge), "1")
    }
}

/// The description of a bridge, from which a later process learns its ranges: `pods 10.42.0.0/16 services 10.43.0.0/16`.
fn describe(cidrs: &ClusterCidrs) -> String {
    let list = |ranges: &[Subnet]| {
        ranges.iter().take(MAX_DESCRIBED).map(Subnet::to_string).collect::<Vec<_>>().join(",")
    };
    format!("pods {} services {}", list(cidrs.pods()), list(cidrs.services()))
}

/// The ranges of pods in the description of a bridge, and the first one of Services.
pub(super) fn described(description: &str) -> Option<ClusterCidrs> {
    let (pods, services) = description.strip_prefix("pods ")?.split_once(" services ")?;
    let mut pods = pods.split(',').filter_map(|range| range.parse().ok());
    let first = ClusterCidrs::new(pods.next()?, services.split(',').next()?.parse().ok()?)?;
    Some(pods.fold(first, ClusterCidrs::with_pods))
}
