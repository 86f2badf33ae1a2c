//! The sockets on which the proxy listens.
//!
//! Where pods have their own networks, the addresses of Services are local to the machine. A socket
//! on the port of a Service would conflict with every program that listens on that port of all
//! addresses. So the proxy listens on another port, and the kernel redirects connections to it.
//!
//! Invariant: all addresses share these ports, so there are only about as many as one Service has.

use crate::machine::is_taken_everywhere;
use crate::machine::listen::bind_when_free;
use crate::proxy::Shared;
use crate::proxy::machine_ports::wildcard;
use crate::proxy::refusals::Cause;
use crate::table::{Frontend, Protocol};
use quorate_seams::sync::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Once;
use tokio::net::{TcpListener, TcpSocket, UdpSocket};
use tokio::sync::watch;

/// The port on which the proxy listens for a frontend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    /// That of the frontend.
    Own,
    /// The same at an address of the machine, whose own programs come first.
    External,
    /// Another one, to which the kernel redirects connections.
    Redirected,
}

/// What the proxy's sockets and the kernel's rules have to know about each other.
#[derive(Debug, Default)]
pub(crate) struct Listeners {
    /// Where to listen for Services that have no loopback address. `None` while that is not known,
    /// another process serves them, or this machine does not have their addresses.
    pub(crate) services: watch::Sender<Option<Port>>,
    /// The addresses on which somebody else on this machine listens.
    pub(crate) occupied: watch::Sender<BTreeSet<Frontend>>,
    /// The frontends that are served on another port, with that port.
    pub(crate) redirects: watch::Sender<BTreeMap<Frontend, u16>>,
    /// The ports that the kernel has chosen so far.
    chosen: Mutex<BTreeSet<(Protocol, u16)>>,
}

/// A socket on which clients arrive.
pub(crate) trait Socket: Sized + Send {
    const PROTOCOL: Protocol;

    /// Returns the socket with its port.
    fn open(address: SocketAddr) -> impl Future<Output = io::Result<(Self, u16)>> + Send;
}

impl Socket for TcpListener {
    const PROTOCOL: Protocol = Protocol::Tcp;

    async fn open(mut address: SocketAddr) -> io::Result<(Self, u16)> {
        // A socket that stops listening keeps its port only if it has asked for it by number.
        let chooser;
        if address.port() == 0 {
            chooser = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
            chooser.bind(address)?;
            chooser.set_reuseaddr(true)?;
            address = chooser.local_addr()?;
        }
        let socket = Self::bind(address).await?;
        socket.local_addr().map(|bound| (socket, bound.port()))
    }
}

impl Socket for UdpSocket {
    const PROTOCOL: Protocol = Protocol::Udp;

    async fn open(address: SocketAddr) -> io::Result<(Self, u16)> {
        let socket = Self::bind(address).await?;
        socket.local_addr().map(|bound| (socket, bound.port()))
    }
}

/// Tells the kernel's rules about a frontend, for as long as this value exists.
pub(crate) struct FrontendRegistration<'l> {
    listeners: &'l Listeners,
    frontend: Frontend,
    /// The port to which it is redirected; `None` if somebody else listens on its address.
    to: Option<u16>,
}

impl<'l> FrontendRegistration<'l> {
    fn new(listeners: &'l Listeners, frontend: Frontend, to: Option<u16>) -> Self {
        match to {
            Some(port) => {
                listeners.redirects.send_if_modified(|all| all.insert(frontend, port) != to)
            }
            None => listeners.occupied.send_if_modified(|all| all.insert(frontend)),
        };
        Self { listeners, frontend, to }
    }
}

impl Drop for FrontendRegistration<'_> {
    fn drop(&mut self) {
        let Self { listeners, frontend, to } = *self;
        match to {
            // A Service that was deleted and created again may have its next socket already.
            Some(port) => listeners.redirects.send_if_modified(|all| {
                all.get(&frontend) == Some(&port) && all.remove(&frontend).is_some()
            }),
            None => listeners.occupied.send_if_modified(|all| all.remove(&frontend)),
        };
    }
}

/// Listens for an address as soon as that is possible. A redirection lasts as long as its notice.
pub(crate) async fn listen<S: Socket>(
    address: SocketAddr,
    port: Port,
    shared: &Shared,
) -> (S, Option<FrontendRegistration<'_>>) {
    let (listeners, frontend) = (&shared.listeners, Frontend { protocol: S::PROTOCOL, address });
    let (mut occupied, reported) = (None, Once::new());
    let is_taken =
        || is_taken_everywhere(S::PROTOCOL, address.port(), shared.seams.random.next_u64());
    let refused = |error: io::Error| {
        if port == Port::External && error.kind() == ErrorKind::AddrNotAvailable {
            return tracing::debug!(%address, "this machine does not have the address of a load balancer");
        }
        tracing::warn!(%address, %error, "cannot listen on the address of a Service, retrying");
        match (port, error.kind()) {
            (Port::Own | Port::External, ErrorKind::PermissionDenied) => {
                shared.refusals.record(Cause::Privileged(address));
            }
            (Port::Own | Port::External, ErrorKind::AddrInUse) => {
                occupied = Some(FrontendRegistration::new(listeners, frontend, None));
                // A socket on just this address usually belongs to another proxy of the cluster.
                match port {
                    _ if reported.is_completed() || !is_taken() => {}
                    Port::External => shared.machine_ports.record(wildcard(frontend)),
                    _ => shared.refusals.record(Cause::Taken(address)),
                }
            }
            _ => {}
        }
    };
    let open = || async {
        if port == Port::External
            && let Some(remedy) = shared.machine_ports.remedy(frontend)
        {
            reported.call_once(|| {
                tracing::warn!(%address, remedy, "leaving a port to the program that has listened there");
                shared.refusals.record(Cause::Reserved(address, remedy));
            });
            return Err(ErrorKind::AddrInUse.into());
        }
        match port {
            Port::Own | Port::External => S::open(address).await,
            Port::Redirected => listeners.open_elsewhere(address).await,
        }
    };
    let retry = shared.options.bind_retry;
    let (socket, bound) = bind_when_free(open, &shared.seams.clock, retry, refused).await;
    drop(occupied);
    (
        socket,
        (port == Port::Redirected)
            .then(|| FrontendRegistration::new(listeners, frontend, Some(bound))),
    )
}

impl Listeners {
    /// Listens on a port that other addresses use already, or else on one that the kernel chooses.
    async fn open_elsewhere<S: Socket>(&self, address: SocketAddr) -> io::Result<(S, u16)> {
        let chosen = self.chosen.lock().clone();
        for (_, port) in chosen.into_iter().filter(|(protocol, _)| *protocol == S::PROTOCOL) {
            match S::open(SocketAddr::new(address.ip(), port)).await {
                Err(error) if error.kind() == ErrorKind::AddrInUse => {}
                opened => return opened,
            }
        }
        let (socket, port) = S::open(SocketAddr::new(address.ip(), 0)).await?;
        self.chosen.lock().insert((S::PROTOCOL, port));
        Ok((socket, port))
    }
}
