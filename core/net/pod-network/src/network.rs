//! The network of a node's pods.

use crate::link::{self, Inner};
use crate::message::Batch;
use crate::route::Hop;
use crate::socket::{Socket, unless};
use crate::{
    Error, Exception, NextHop, Restrictions, Subnet, filter, guard, restrict, route, services,
    sysctl, tunnel, wireguard,
};
use quorate_seams::sync::Mutex;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use rustix::thread::{CapabilitySet, LinkNameSpaceType, capabilities, move_into_link_name_space};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::slice;

/// The prefix of the names of bridges.
const BRIDGE: &str = "quorate-";
/// The name of the interface in a pod, as in other container runtimes.
const POD_INTERFACE: &str = "eth0";
/// The index of the loopback interface in every namespace.
const LOOPBACK: u32 = 1;
/// Routes with a shorter prefix are default routes, and do not take the cluster's range.
const MIN_SPECIFIC_PREFIX: u8 = 8;
/// What pods may do in their own namespace, whatever user they run as: listen on every port and send pings.
const POD_SYSCTLS: [(&str, &str); 2] =
    [("ip_unprivileged_port_start", "0"), ("ping_group_range", "0 2147483647")];

/// The network of the pods of one node. It uses the bridge that all nodes of the cluster on this machine share.
///
/// The cluster's range is the /16 that contains the node's addresses: its lower half is for pods, its upper half for
/// Services.
#[derive(Debug)]
pub struct PodNetwork {
    /// The range of this node's pods. Its first usable address is the node's own, and the pods' gateway.
    pods: Subnet,
    bridge: String,
    egress_error: Option<String>,
    /// Held while a pod is being connected, because its containers may start at the same time.
    turn: Mutex<()>,
}

impl PodNetwork {
    /// Whether this process has the capabilities that pod networks need: `CAP_NET_ADMIN` and `CAP_SYS_ADMIN`.
    /// [`open`](Self::open) may still fail for other reasons.
    #[must_use]
    pub fn is_permitted() -> bool {
        let needed = CapabilitySet::NET_ADMIN | CapabilitySet::SYS_ADMIN;
        capabilities(None).is_ok_and(|own| own.effective.contains(needed))
    }

    /// Removes the networks without pods that killed agents have left behind. `is_owned` gets the first address of each
    /// range, and returns whether somebody still uses it.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn remove_abandoned(is_owned: impl Fn(Ipv4Addr) -> bool) -> Result<(), Error> {
        let remove = || -> io::Result<()> {
            let socket = Socket::route()?;
            for name in link::named(&socket, BRIDGE)? {
                let Some(network) = Self::named(&name) else { continue };
                // Another process may have removed it already.
                let Some(bridge) = socket.index(&name)? else { continue };
                if !link::has_ports(&socket, bridge)? && !is_owned(network.pods.first()) {
                    network.demolish(&socket)?;
                }
            }
            Ok(())
        };
        remove().map_err(Error::doing("removing the networks of former clusters"))
    }

    /// Opens an unconnected TCP socket in a pod's network, to reach what listens on `127.0.0.1` there.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn socket_in(namespace: impl AsFd) -> Result<OwnedFd, Error> {
        let namespace = namespace.as_fd();
        let open = || -> io::Result<OwnedFd> {
            enter(namespace)?;
            let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
            Ok(socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)?)
        };
        on_own_thread(open).map_err(Error::doing("opening a socket in a pod's network"))
    }

    /// Creates the network, or takes over what an earlier agent has left of it.
    ///
    /// # Errors
    /// [`Error::Routed`] if something else on this machine uses addresses of the cluster's range; [`Error::Kernel`] if
    /// this process lacks the permission, or the kernel a feature.
    pub fn open(pods: Subnet) -> Result<Self, Error> {
        let mut network = Self::of(pods);
        network.check_vacant()?;
        network.set_up()?;
        let rules = network.rules();
        network.egress_error =
            rules.err().map(|error| format!("cannot set nftables rules: {error}"));
        Ok(network)
    }

    /// Why pods reach only the addresses of the cluster, if that is so.
    #[must_use]
    pub fn egress_error(&self) -> Option<&str> {
        self.egress_error.as_deref()
    }

    /// The former name of [`Self::egress_error`].
    #[deprecated(note = "renamed to `egress_error`")]
    #[must_use]
    pub fn shortcoming(&self) -> Option<&str> {
        self.egress_error()
    }

    /// Restores what others have changed: the bridge with its addresses, the kernel's settings and the rules.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn keep(&self) -> Result<(), Error> {
        self.set_up()?;
        match &self.egress_error {
            None => self.rules().map_err(Error::doing("setting nftables rules")),
            Some(_) => Ok(()),
        }
    }

    /// Connects a pod: creates an interface with this address in the network namespace, unless it is there already.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn connect(&self, namespace: impl AsFd, address: Ipv4Addr) -> Result<(), Error> {
        let namespace = namespace.as_fd();
        let _turn = self.turn.lock();
        let connect = || on_own_thread(|| self.plug(namespace, address));
        let doing = format!("connecting the pod at {address}");
        // Somebody may have removed the bridge: create it again and retry.
        connect().or_else(|_| self.keep().and_then(|()| connect().map_err(Error::doing(doing))))
    }

    /// Restricts what a pod may receive and send, except traffic with its own node. Replaces the former restrictions.
    /// Open connections stay.
    ///
    /// # Errors
    /// The kernel refuses; the former restrictions stay in force.
    pub fn restrict(&self, namespace: impl AsFd, rules: &Restrictions) -> Result<(), Error> {
        let (namespace, rules) = (namespace.as_fd(), self.with_node(rules));
        let restrict = || {
            enter(namespace)?;
            restrict::set(&rules)
        };
        on_own_thread(restrict)
            .map_err(Error::doing("setting nftables rules for the traffic of a pod"))
    }

    /// Adds exceptions for the pod's gateway and for the Services behind it: the Service proxy itself checks which pods
    /// may connect to each other.
    fn with_node(&self, rules: &Restrictions) -> Restrictions {
        let gateway = (self.gateway(), self.gateway());
        let services = self.services().first();
        let last = Ipv4Addr::from_bits(services.to_bits() | 0x7fff);
        let with = |rules: &Option<Vec<Exception>>, peers: &[(Ipv4Addr, Ipv4Addr)]| {
            let node = Exception { peers: Some(peers.to_vec()), ports: None };
            rules.as_ref().map(|rules| [slice::from_ref(&node), rules.as_slice()].concat())
        };
        Restrictions {
            ingress: with(&rules.ingress, &[gateway]),
            egress: with(&rules.egress, &[gateway, (services, last)]),
        }
    }

    /// Makes a pod's address local to this machine, for pods that share the machine's network.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn hold(&self, address: Ipv4Addr) -> Result<(), Error> {
        let hold = || {
            let socket = Socket::route()?;
            let bridge = self.index(&socket)?;
            socket.tell(&route::add_local(Batch::default(), Subnet::new(address, 32), bridge))
        };
        hold().map_err(Error::doing(format!("reserving the address {address}")))
    }

    /// Removes the interface or the address of a pod that has ended. The kernel would do so, too, but later.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn release(&self, address: Ipv4Addr) -> Result<(), Error> {
        let release = || {
            let socket = Socket::route()?;
            unless(Errno::NODEV, socket.tell(&link::remove(&port(address))))?;
            unless(Errno::SRCH, socket.tell(&route::remove_local(Subnet::new(address, 32))))
        };
        release().map_err(Error::doing(format!("releasing the address {address}")))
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
        let routes = Socket::route().and_then(|socket| self.ways(&socket));
        routes.map_err(Error::doing("reading the routes"))
    }

    /// The former name of [`Self::set_routes`].
    ///
    /// # Errors
    /// The same.
    #[deprecated(note = "renamed to `set_routes`")]
    pub fn reach_by(&self, others: &BTreeMap<Subnet, NextHop>) -> Result<(), Error> {
        self.set_routes(others)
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
        let present = self.ways(&socket).map_err(doing)?;
        let (mut stale, mut outcome) = (present.clone(), Ok(()));
        for (to, way) in others {
            if present.get(to) != Some(way) {
                let hop = self.hop(&socket, way);
                let made = hop.and_then(|hop| socket.tell(&route::add(Batch::default(), *to, hop)));
                if let Err(error) = made {
                    let doing = Error::doing(format!("adding the route to {to} via {way}"));
                    outcome = outcome.and(Err(doing(error)));
                    continue;
                }
            }
            stale.remove(to);
        }
        for to in stale.into_keys() {
            let gone = unless(Errno::SRCH, socket.tell(&route::remove(to)));
            let doing = Error::doing(format!("removing the route to {to}"));
            outcome = outcome.and(gone.map_err(doing));
        }
        let through = self.let_through(&socket);
        let outcome = outcome.and(through.map_err(Error::doing("enabling IP forwarding for pods")));
        let guarded = self.guard(others);
        outcome.and(guarded.map_err(Error::doing("dropping packets with spoofed pod addresses")))
    }

    /// Removes this node's part of the network, and everything if this was the last node. The node must have no pods
    /// left.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn close(&self) -> Result<(), Error> {
        let close = || {
            let socket = Socket::route()?;
            let Some(bridge) = socket.index(&self.bridge)? else { return Ok(()) };
            let gateway = route::remove_address(bridge, self.gateway(), self.pods.prefix());
            unless(Errno::ADDRNOTAVAIL, socket.tell(&gateway))?;
            if let Some(encrypted) = socket.index(&wireguard::name(self.pods))? {
                let gateway = route::remove_address(encrypted, self.gateway(), 32);
                unless(Errno::ADDRNOTAVAIL, socket.tell(&gateway))?;
            }
            if link::has_ports(&socket, bridge)? || !route::addresses(&socket, bridge)?.is_empty() {
                return Ok(());
            }
            self.demolish(&socket)
        };
        close().map_err(Error::doing(format!("removing the bridge {}", self.bridge)))
    }

    fn of(pods: Subnet) -> Self {
        let [first, second, ..] = pods.first().octets();
        let bridge = format!("{BRIDGE}{first}-{second}");
        Self { pods, bridge, egress_error: None, turn: Mutex::default() }
    }

    /// The network of a whole cluster, given by the name of its bridge; `None` for other interfaces.
    fn named(bridge: &str) -> Option<Self> {
        let (first, second) = bridge.strip_prefix(BRIDGE)?.split_once('-')?;
        let first = Ipv4Addr::new(first.parse().ok()?, second.parse().ok()?, 0, 0);
        Some(Self::of(Subnet::new(first, 16)))
    }

    /// The current routes to the pods of other machines.
    fn ways(&self, socket: &Socket) -> io::Result<BTreeMap<Subnet, NextHop>> {
        let bridge = socket.index(&self.bridge)?;
        let routes = route::all(socket)?.into_iter();
        let ours = routes.filter(|route| {
            let own = bridge.is_some() && route.device == bridge;
            route.ours && !own && self.cluster().overlaps(route.to)
        });
        let way = |route: route::Route| match (route.gateway, route.device) {
            (Some(gateway), _) => NextHop::Gateway(gateway),
            (None, Some(device)) if route.leads => NextHop::Interface(socket.name(device)),
            _ => NextHop::Nowhere,
        };
        Ok(ours.map(|route| (route.to, way(route))).collect())
    }

    /// The next hop for a way.
    fn hop(&self, socket: &Socket, way: &NextHop) -> io::Result<Hop> {
        Ok(match way {
            NextHop::Gateway(gateway) => Hop::Gateway(*gateway),
            NextHop::Interface(name) => {
                let index = socket.index(name)?.ok_or(Errno::NODEV)?;
                // Masqueraded packets need a source address that the other machines know.
                let address = route::add_address(Batch::default(), index, self.gateway(), 32);
                socket.tell(&address)?;
                Hop::Device { index, source: self.gateway() }
            }
            NextHop::Nowhere => Hop::Refused,
        })
    }

    /// Drops packets that claim to come from pods but arrive on other interfaces, if [`Self::set_routes`] requires that.
    fn guard(&self, others: &BTreeMap<Subnet, NextHop>) -> io::Result<()> {
        if self.egress_error.is_some() {
            return Ok(());
        }
        let all = |to: &Subnet| to.prefix() < self.pods.prefix() && to.contains(self.pods.first());
        if !others.iter().any(|(to, way)| *way == NextHop::Nowhere && all(to)) {
            return guard::remove(&self.guard_table());
        }
        let interfaces = others.values().filter_map(|way| match way {
            NextHop::Interface(name) => Some(name.as_str()),
            _ => None,
        });
        let interfaces: BTreeSet<&str> = interfaces.chain(["lo", &self.bridge]).collect();
        guard::set(&self.guard_table(), self.net(), interfaces)
    }

    fn guard_table(&self) -> String {
        format!("{}-plain", self.bridge)
    }

    /// Removes the bridge and everything that was made for it.
    fn demolish(&self, socket: &Socket) -> io::Result<()> {
        // These routes lead through other interfaces; the kernel removes all others with the bridge.
        for to in self.ways(socket)?.into_keys() {
            unless(Errno::SRCH, socket.tell(&route::remove(to)))?;
        }
        unless(Errno::NODEV, socket.tell(&link::remove(&wireguard::name(self.pods))))?;
        unless(Errno::NODEV, socket.tell(&link::remove(&self.bridge)))?;
        guard::remove(&self.guard_table())?;
        // A process that still owns the rules removes them itself.
        unless(Errno::PERM, services::clear(&services::name(self.net())))?;
        filter::remove(&self.bridge)
    }

    fn cluster(&self) -> Subnet {
        Subnet::new(self.pods.first(), 16)
    }

    /// The first two bytes of the cluster's addresses.
    fn net(&self) -> [u8; 2] {
        let [first, second, ..] = self.pods.first().octets();
        [first, second]
    }

    fn services(&self) -> Subnet {
        let [first, second] = self.net();
        Subnet::new([first, second, 128, 0].into(), 17)
    }

    fn gateway(&self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.pods.first().to_bits() + 1)
    }

    fn index(&self, socket: &Socket) -> io::Result<u32> {
        socket.index(&self.bridge)?.ok_or_else(|| Errno::NODEV.into())
    }

    /// Fails if something else on this machine uses addresses of the cluster's range.
    fn check_vacant(&self) -> Result<(), Error> {
        let doing = |error| Error::doing("reading the routes")(error);
        let socket = Socket::route().map_err(doing)?;
        let own = [self.bridge.clone(), tunnel::name(self.pods), wireguard::name(self.pods)];
        let own = own.iter().map(|name| socket.index(name)).collect::<io::Result<Vec<_>>>();
        let own: Vec<u32> = own.map_err(doing)?.into_iter().flatten().collect();
        let range = self.cluster();
        let taken = route::all(&socket).map_err(doing)?.into_iter().find(|route| {
            let narrow = route.to.prefix() >= MIN_SPECIFIC_PREFIX && route.to.overlaps(range);
            let elsewhere = route.device.is_none_or(|device| !own.contains(&device));
            narrow && route.leads && !route.ours && elsewhere
        });
        taken.map_or(Ok(()), |route| {
            let device = route.device.map_or_else(String::new, |index| socket.name(index));
            Err(Error::Routed { range, taken: route.to, device })
        })
    }

    fn set_up(&self) -> Result<(), Error> {
        self.raise().map_err(Error::doing(format!("creating the bridge {}", self.bridge)))
    }

    fn rules(&self) -> io::Result<()> {
        filter::translate(&self.bridge, self.net())?;
        filter::admit(&self.bridge, self.net())
    }

    fn raise(&self) -> io::Result<()> {
        let socket = Socket::route()?;
        if socket.index(&self.bridge)?.is_none() {
            // Another node of this machine may be creating it at the same time.
            unless(Errno::EXIST, socket.tell(&link::bridge(&self.bridge, self.gateway())))?;
        }
        let bridge = self.index(&socket)?;
        let up = link::up(Batch::default(), bridge);
        let pods = route::add_address(up, bridge, self.gateway(), self.pods.prefix());
        socket.tell(&route::add_local(pods, self.services(), bridge))?;
        sysctl::set(&format!("conf/{}/proxy_arp", self.bridge), "1")?;
        sysctl::set(&format!("neigh/{}/proxy_delay", self.bridge), "0")?;
        self.let_through(&socket)
    }

    /// Enables forwarding on the bridge and on the interfaces that lead to other machines.
    fn let_through(&self, socket: &Socket) -> io::Result<()> {
        let ways = route::all(socket)?.into_iter().filter(|route| {
            let others = route.ours && self.cluster().overlaps(route.to);
            others || (route.leads && route.to.prefix() == 0)
        });
        let ways: BTreeSet<u32> = ways.filter_map(|route| route.device).collect();
        let names = ways.into_iter().map(|index| socket.name(index));
        for name in names.chain([self.bridge.clone()]) {
            sysctl::set(&format!("conf/{name}/forwarding"), "1")?;
        }
        Ok(())
    }

    /// Connects a namespace. The calling thread enters it and cannot leave it again.
    fn plug(&self, namespace: BorrowedFd<'_>, address: Ipv4Addr) -> io::Result<()> {
        let outside = Socket::route()?;
        let bridge = self.index(&outside)?;
        enter(namespace)?;
        let inside = Socket::route()?;
        let port = port(address);
        let pair = link::pair(&port, bridge, Inner { namespace, name: POD_INTERFACE, address });
        match outside.tell(&pair) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                // Do not look this up earlier: for a missing interface, the kernel starts programs that search for a
                // module.
                if let Some(index) = inside.index(POD_INTERFACE)? {
                    if route::addresses(&inside, index)?.contains(&address) {
                        return Ok(());
                    }
                    inside.tell(&link::remove(POD_INTERFACE))?;
                }
                // The port of a former namespace with this address, which the kernel has not cleaned up yet.
                unless(Errno::NODEV, outside.tell(&link::remove(&port)))?;
                outside.tell(&pair)?;
            }
            made => made?,
        }
        let device = inside.index(POD_INTERFACE)?.ok_or(Errno::NODEV)?;
        let up = link::up(link::up(Batch::default(), LOOPBACK), device);
        // All pods of the cluster count as neighbours; the bridge answers ARP requests for those of other machines.
        let addressed = route::add_address(up, device, address, 17);
        let everywhere = Subnet::new(Ipv4Addr::UNSPECIFIED, 0);
        inside.tell(&route::add_gateway(addressed, everywhere, self.gateway()))?;
        POD_SYSCTLS.iter().try_for_each(|(name, value)| sysctl::set(name, value))
    }
}

/// Moves the calling thread into a pod's network namespace, for good.
fn enter(namespace: BorrowedFd<'_>) -> io::Result<()> {
    let pod = File::from(namespace.try_clone_to_owned()?).metadata()?;
    if pod.ino() == File::open("/proc/thread-self/ns/net")?.metadata()?.ino() {
        return Err(io::Error::other("the pod is in this machine's own network namespace"));
    }
    Ok(move_into_link_name_space(namespace, Some(LinkNameSpaceType::Network))?)
}

/// The name of the bridge's port that leads to a pod.
fn port(address: Ipv4Addr) -> String {
    format!("qr{:08x}", address.to_bits())
}

/// Runs `work` in a thread of its own, which ends with it, since it may enter a namespace for good.
fn on_own_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let ended = std::thread::scope(|scope| scope.spawn(work).join());
    ended.unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
}
