//! The network of a node's pods.

pub(crate) mod exposure;
mod removal;
mod routes;
mod upkeep;

use crate::firewall::Missing;
use crate::link::{self, Inner, LOOPBACK, port};
use crate::message::Batch;
use crate::socket::{Socket, unless};
use crate::{ClusterCidrs, Error, Exception, Restrictions, Subnet, restrict, route, sysctl};
use quorate_seams::sync::Mutex;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use rustix::thread::{CapabilitySet, LinkNameSpaceType, capabilities, move_into_link_name_space};
use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicBool, Ordering};

/// The prefix of the names of bridges.
pub(crate) const BRIDGE: &str = "quorate-";
/// The name of the interface in a pod, as in other container runtimes.
pub(crate) const POD_INTERFACE: &str = "eth0";
/// What pods may do in their own namespace, whatever user they run as: listen on every port and send pings.
const POD_SYSCTLS: [(&str, &str); 2] =
    [("ip_unprivileged_port_start", "0"), ("ping_group_range", "0 2147483647")];

/// The network of the pods of one node. It uses the bridge that all nodes of the cluster on this machine share.
#[derive(Debug)]
pub struct PodNetwork {
    /// The range of this node's pods. Its first usable address is the node's own, and the pods' gateway.
    pods: Subnet,
    bridge: String,
    cidrs: Mutex<ClusterCidrs>,
    egress_error: Option<String>,
    guards_sources: AtomicBool,
    guards_raw_sockets: AtomicBool,
    /// The rules that the firewalls lacked when they were last read.
    missing: Mutex<Vec<Missing>>,
    /// Held while the network is being repaired.
    upkeep: Mutex<()>,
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

    /// Like [`Self::open_in`], for a cluster with the default ranges [around](ClusterCidrs::around) these addresses.
    ///
    /// # Errors
    /// The same.
    pub fn open(pods: Subnet) -> Result<Self, Error> {
        Self::open_in(pods, &ClusterCidrs::around(pods.first()))
    }

    /// Creates the network for a node's range of pods, or takes over what an earlier agent has left of it. Further ranges
    /// of the cluster that something else on this machine routes are left out; [`Self::set_cidrs`] names them.
    ///
    /// # Errors
    /// [`Error::Routed`] if something else on this machine uses addresses of the cluster's first ranges or of the node's;
    /// [`Error::Kernel`] if this process lacks the permission, or the kernel a feature.
    pub fn open_in(pods: Subnet, cidrs: &ClusterCidrs) -> Result<Self, Error> {
        let mut network = Self::of(pods, format!("{BRIDGE}{}", cidrs.id()), cidrs.clone());
        network.cidrs = Mutex::new(network.vacant(cidrs)?.0);
        network.set_up()?;
        let rules = network.rules();
        network.egress_error =
            rules.err().map(|error| format!("cannot set nftables rules: {error}"));
        // The network is of use even so, and `keep` reports the error.
        let _ = network.follow_machine();
        Ok(network)
    }

    /// The range of this node's pods.
    #[must_use]
    pub fn pods(&self) -> Subnet {
        self.pods
    }

    /// The ranges of the cluster that are in force on this machine.
    #[must_use]
    pub fn cidrs(&self) -> ClusterCidrs {
        self.cidrs.lock().clone()
    }

    /// The rules that pods need and that could not be added to the machine's firewalls, as of the last
    /// [`keep`](Self::keep).
    #[must_use]
    pub fn missing_rules(&self) -> Vec<Missing> {
        self.missing.lock().clone()
    }

    /// The name of the bridge that connects the pods.
    #[must_use]
    pub fn bridge(&self) -> &str {
        &self.bridge
    }

    /// Why pods reach only the addresses of the cluster, if that is so.
    #[must_use]
    pub fn egress_error(&self) -> Option<&str> {
        self.egress_error.as_deref()
    }

    /// Whether the bridge drops what a pod sends under another address than its own. That needs a kernel with nftables
    /// for bridges.
    #[must_use]
    pub fn guards_sources(&self) -> bool {
        self.guards_sources.load(Ordering::Relaxed)
    }

    /// Whether egress rules hold for packet sockets and raw sockets: `false` once the kernel has lacked something for
    /// that.
    #[must_use]
    pub fn guards_raw_sockets(&self) -> bool {
        self.guards_raw_sockets.load(Ordering::Relaxed)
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
        let egress = with_peers(rules.egress.as_ref(), vec![(self.gateway(), self.gateway())]);
        self.isolate(namespace, &Restrictions { ingress: rules.ingress.clone(), egress })
    }

    /// Like [`Self::restrict`], but the pod may send to its node only as the rules say, and to Services only if they
    /// allow any egress.
    ///
    /// # Errors
    /// The same.
    pub fn isolate(&self, namespace: impl AsFd, rules: &Restrictions) -> Result<(), Error> {
        let (namespace, rules) = (namespace.as_fd(), self.with_node(rules));
        let restrict = || {
            enter(namespace)?;
            restrict::set(&rules)?;
            let is_guarded = restrict::raw::set(rules.egress.as_deref())?;
            self.guards_raw_sockets.fetch_and(is_guarded, Ordering::Relaxed);
            Ok(())
        };
        on_own_thread(restrict)
            .map_err(Error::doing("setting nftables rules for the traffic of a pod"))
    }

    /// Adds exceptions for the pod's gateway and for the Services behind it: the machine checks connections to these
    /// once it has chosen an endpoint.
    fn with_node(&self, rules: &Restrictions) -> Restrictions {
        let services = self.cidrs().services().iter().map(|it| (it.first(), it.last())).collect();
        let egress = with_peers(rules.egress.as_ref().filter(|all| !all.is_empty()), services);
        Restrictions {
            ingress: with_peers(rules.ingress.as_ref(), vec![(self.gateway(), self.gateway())]),
            egress: egress.or_else(|| rules.egress.clone()),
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
            socket.execute(&route::add_local(Batch::default(), Subnet::new(address, 32), bridge))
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
            unless(Errno::NODEV, socket.execute(&link::remove(&port(address))))?;
            unless(Errno::SRCH, socket.execute(&route::remove_local(Subnet::new(address, 32))))
        };
        release().map_err(Error::doing(format!("releasing the address {address}")))
    }

    /// The name of the machine's interface that leads to the pod with this address.
    #[must_use]
    pub fn interface_to(address: Ipv4Addr) -> String {
        port(address)
    }

    fn of(pods: Subnet, bridge: String, cidrs: ClusterCidrs) -> Self {
        let (guards_sources, missing, upkeep, turn) = Default::default();
        let cidrs = Mutex::new(cidrs);
        Self {
            pods,
            bridge,
            cidrs,
            egress_error: None,
            guards_sources,
            guards_raw_sockets: true.into(),
            missing,
            upkeep,
            turn,
        }
    }

    fn gateway(&self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.pods.first().to_bits() + 1)
    }

    /// The source address of the machine's own programs on routes that cannot carry the machine's address. It is not
    /// the gateway, because all pods admit the proxies that connect from there.
    fn tunnel_address(&self) -> Ipv4Addr {
        self.pods.first()
    }

    fn index(&self, socket: &Socket) -> io::Result<u32> {
        socket.index(&self.bridge)?.ok_or_else(|| Errno::NODEV.into())
    }

    /// Connects a namespace. The calling thread enters it and cannot leave it again.
    fn plug(&self, namespace: BorrowedFd<'_>, address: Ipv4Addr) -> io::Result<()> {
        let outside = Socket::route()?;
        let bridge = link::get(&outside, self.index(&outside)?)?;
        // An earlier run of the pod may have listened at its address in the node's network.
        unless(Errno::SRCH, outside.execute(&route::remove_local(Subnet::new(address, 32))))?;
        enter(namespace)?;
        let inside = Socket::route()?;
        let port = port(address);
        let pair = link::pair(&port, &bridge, Inner { namespace, name: POD_INTERFACE, address });
        match outside.execute(&pair) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                // Do not look this up earlier: for a missing interface, the kernel starts programs that search for a
                // module.
                if let Some(index) = inside.index(POD_INTERFACE)? {
                    if route::addresses(&inside, index)?.contains(&address) {
                        return Ok(());
                    }
                    inside.execute(&link::remove(POD_INTERFACE))?;
                }
                // The port of a former namespace with this address, which the kernel has not cleaned up yet.
                unless(Errno::NODEV, outside.execute(&link::remove(&port)))?;
                outside.execute(&pair)?;
            }
            made => made?,
        }
        let device = inside.index(POD_INTERFACE)?.ok_or(Errno::NODEV)?;
        let up = link::up(link::up(Batch::default(), LOOPBACK), device);
        // All pods of the range count as neighbours; the bridge answers ARP requests for those of other machines.
        let range = self.cidrs().pod_range_of(address).unwrap_or(self.pods);
        let addressed = route::add_address(up, device, address, range.prefix());
        let everywhere = Subnet::new(Ipv4Addr::UNSPECIFIED, 0);
        inside.execute(&route::add_gateway(addressed, everywhere, self.gateway()))?;
        // That may be the tunnel address of the first node.
        unless(Errno::SRCH, inside.execute(&route::remove_broadcast(range.first())))?;
        POD_SYSCTLS.iter().try_for_each(|(name, value)| sysctl::set(name, value))
    }
}

/// The exceptions of a restricted direction, and one for these peers.
fn with_peers(
    rules: Option<&Vec<Exception>>,
    peers: Vec<(Ipv4Addr, Ipv4Addr)>,
) -> Option<Vec<Exception>> {
    Some([&[Exception { peers: Some(peers), ports: None }], rules?.as_slice()].concat())
}

/// Moves the calling thread into a pod's network namespace, for good.
pub(crate) fn enter(namespace: BorrowedFd<'_>) -> io::Result<()> {
    let pod = File::from(namespace.try_clone_to_owned()?).metadata()?;
    if pod.ino() == File::open("/proc/thread-self/ns/net")?.metadata()?.ino() {
        return Err(io::Error::other("the pod is in this machine's own network namespace"));
    }
    Ok(move_into_link_name_space(namespace, Some(LinkNameSpaceType::Network))?)
}

/// Runs `work` in a thread of its own, which ends with it, since it may enter a namespace for good.
pub(crate) fn on_own_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let ended = std::thread::scope(|scope| scope.spawn(work).join());
    ended.unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
}
