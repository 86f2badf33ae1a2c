//! The routes to the pods of other machines.

use super::PodNetwork;
use crate::message::Batch;
use crate::route::Hop;
use crate::socket::{Socket, unless};
use crate::{Error, NextHop, Subnet, forwarding, guard, link, own_table, route};
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr};

impl PodNetwork {
    /// The addresses of this machine's interfaces.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn machine_addresses() -> Result<BTreeSet<Ipv4Addr>, Error> {
        let all = Socket::route().and_then(|socket| route::all_addresses(&socket));
        let all = all.map_err(Error::doing("reading the addresses"))?;
        Ok(all.into_iter().map(|(_, address)| address).collect())
    }

    /// Routes packets to pods of other machines through their nodes' addresses, and removes all other routes to pods.
    ///
    /// # Errors
    /// The first address that cannot be a gateway, because it is in no network of this machine. The other routes are
    /// made.
    pub fn reach(&self, others: &BTreeMap<Subnet, Ipv4Addr>) -> Result<(), Error> {
        self.set_routes(&others.iter().map(|(to, by)| (*to, NextHop::Gateway(*by))).collect())
    }

    /// The routes to pods of other machines that are in force, including those that an earlier agent has made.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn routes(&self) -> Result<BTreeMap<Subnet, NextHop>, Error> {
        let routes = Socket::route().and_then(|socket| self.next_hops(&socket));
        routes.map_err(Error::doing("reading the routes"))
    }

    /// Routes packets to pods of other machines by these ways, and removes all other routes to pods. A route that
    /// changes is replaced without a gap. If the cluster's whole range leads to [`NextHop::Nowhere`], so that only known
    /// pods are reached, packets that claim to come from a pod are accepted only from the interfaces of the other ways.
    ///
    /// # Errors
    /// The first route that cannot be made. The others are made.
    pub fn set_routes(&self, others: &BTreeMap<Subnet, NextHop>) -> Result<(), Error> {
        let doing = |error| Error::doing("reading the routes")(error);
        let socket = Socket::route().map_err(doing)?;
        let present = self.next_hops(&socket).map_err(doing)?;
        let (mut stale, mut outcome) = (present.clone(), Ok(()));
        let outdated = self.with_wrong_source(&socket).map_err(doing)?;
        for (to, way) in others {
            if present.get(to) != Some(way) || outdated.contains(to) {
                let hop = self.hop(&socket, way);
                let made =
                    hop.and_then(|hop| self.add_route(&socket, *to, hop, present.contains_key(to)));
                if let Err(error) = made {
                    let doing = Error::doing(format!("adding the route to {to} via {way}"));
                    outcome = outcome.and(Err(doing(error)));
                    continue;
                }
            }
            stale.remove(to);
        }
        for to in stale.into_keys() {
            let gone = unless(Errno::SRCH, socket.execute(&route::remove(to)));
            let doing = Error::doing(format!("removing the route to {to}"));
            outcome = outcome.and(gone.map_err(doing));
        }
        // A new route may lead through an interface that had none.
        let through = match present == *others {
            true => Ok(()),
            false => {
                link::all(&socket).and_then(|it| forwarding::enable(&it, &route::all(&socket)?))
            }
        };
        let outcome = outcome.and(through.map_err(Error::doing("enabling IP forwarding for pods")));
        let guarded = self.guard(others);
        outcome.and(guarded.map_err(Error::doing("dropping packets with spoofed pod addresses")))
    }

    /// The routes whose source is not the tunnel address of a node of this machine. Those of release 0.2 have a gateway.
    fn with_wrong_source(&self, socket: &Socket) -> io::Result<BTreeSet<Subnet>> {
        let mut ours = route::all(socket)?;
        ours.retain(|route| route.ours);
        let all: BTreeSet<Subnet> = ours.iter().map(|route| route.to).collect();
        ours.retain(|it| it.source.is_some_and(|source| !all.contains(&Subnet::new(source, 32))));
        Ok(ours.into_iter().map(|route| route.to).collect())
    }

    /// Makes the tunnel address local to this machine, and returns it.
    fn source(&self, socket: &Socket) -> io::Result<Ipv4Addr> {
        let address = Subnet::new(self.tunnel_address(), 32);
        socket.execute(&route::add_local(Batch::default(), address, self.index(socket)?))?;
        Ok(address.first())
    }

    /// Undoes that. The kernel would keep the routes that have it as their source.
    pub(super) fn remove_source(&self, socket: &Socket) -> io::Result<()> {
        let address = self.tunnel_address();
        for route in route::all(socket)?.iter().filter(|it| it.ours && it.source == Some(address)) {
            unless(Errno::SRCH, socket.execute(&route::remove(route.to)))?;
        }
        unless(Errno::SRCH, socket.execute(&route::remove_local(Subnet::new(address, 32))))
    }

    /// Never replaces the route of another program, nor that of the bridge: another node of this machine may just have
    /// opened the range.
    fn add_route(&self, socket: &Socket, to: Subnet, hop: Hop, is_ours: bool) -> io::Result<()> {
        match socket.execute(&route::add(Batch::default(), to, hop, is_ours)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            added => return added,
        }
        let bridge = socket.index(&self.bridge)?;
        let mut present = route::all(socket)?;
        present.retain(|route| route.to == to);
        if bridge.is_some() && present.iter().any(|route| route.device == bridge) {
            return Ok(());
        }
        match (present.iter().find(|route| !route.ours), hop) {
            (None, _) => socket.execute(&route::add(Batch::default(), to, hop, true)),
            (Some(other), Hop::Gateway(gateway)) if other.gateway == Some(gateway.into()) => Ok(()),
            (Some(other), Hop::Refused) if !other.leads => Ok(()),
            (Some(_), _) => Err(io::Error::new(
                io::ErrorKind::AlreadyExists,
                "another program has a route to these addresses: delete it",
            )),
        }
    }

    /// The current routes to the pods of other machines.
    pub(super) fn next_hops(&self, socket: &Socket) -> io::Result<BTreeMap<Subnet, NextHop>> {
        let (bridge, cidrs) = (socket.index(&self.bridge)?, self.cidrs());
        let ours = route::all(socket)?.into_iter().filter(|route| {
            let own = bridge.is_some() && route.device == bridge;
            // In a pod of another cluster, the default route has this crate's protocol, too.
            let is_for = |range: Subnet| {
                range.covers(route.to) || (!route.leads && range.overlaps(route.to))
            };
            route.ours && !own && cidrs.all().any(is_for)
        });
        let mut names = BTreeMap::new();
        let mut way = |route: route::Route| match (route.gateway, route.device) {
            (Some(IpAddr::V4(gateway)), _) => NextHop::Gateway(gateway),
            (Some(IpAddr::V6(gateway)), _) => NextHop::Ipv6Gateway(gateway),
            (None, Some(device)) if route.leads => NextHop::Interface(
                names.entry(device).or_insert_with(|| socket.name(device)).clone(),
            ),
            _ => NextHop::Nowhere,
        };
        Ok(ours.map(|route| (route.to, way(route))).collect())
    }

    /// The next hop for a way.
    fn hop(&self, socket: &Socket, way: &NextHop) -> io::Result<Hop> {
        Ok(match way {
            NextHop::Gateway(gateway) => Hop::Gateway(*gateway),
            NextHop::Ipv6Gateway(gateway) => {
                Hop::Ipv6Gateway { gateway: *gateway, source: self.source(socket)? }
            }
            NextHop::Interface(name) => {
                let index = socket.index(name)?.ok_or(Errno::NODEV)?;
                // Masqueraded packets need a source address that the other machines know.
                let address = route::add_address(Batch::default(), index, self.gateway(), 32);
                socket.execute(&address)?;
                Hop::Device { index, source: self.source(socket)? }
            }
            NextHop::Nowhere => Hop::Refused,
        })
    }

    /// Drops packets that claim to come from pods but arrive on other interfaces, if [`Self::set_routes`] requires that.
    fn guard(&self, others: &BTreeMap<Subnet, NextHop>) -> io::Result<()> {
        if self.egress_error.is_some() {
            return Ok(());
        }
        let cidrs = self.cidrs();
        let is_all = |to: &Subnet| cidrs.pods().iter().any(|range| to.covers(*range));
        if !others.iter().any(|(to, way)| *way == NextHop::Nowhere && is_all(to)) {
            return own_table::remove(|table| table == self.guard_table());
        }
        let interfaces = others.values().filter_map(|way| match way {
            NextHop::Interface(name) => Some(name.as_str()),
            _ => None,
        });
        guard::set(&self.guard_table(), &cidrs, &interfaces.chain(["lo", &self.bridge]).collect())
    }

    pub(super) fn guard_table(&self) -> String {
        format!("{}-plain", self.bridge)
    }
}
