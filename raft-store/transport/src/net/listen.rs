//! Bound sockets, and the connections that they accept.
//!
//! Invariants: a slow or silent handshake delays no other connection and ends within [`HANDSHAKE`];
//! an address accepts unencrypted connections only if an unencrypted URL names it, or while a
//! [`PlaintextFallback`] allows them; connections leave the store enough file descriptors.

use super::{Caller, Socket, Url};
use crate::tls::{PlaintextFallback, ServerTls};
use futures::{Stream, StreamExt};
use quorate_http::descriptors::Callers;
use quorate_seams::{SharedClock, spawn_detached, timeout};
use std::collections::BTreeMap;
use std::io;
use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UnixListener, UnixStream, lookup_host};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;

/// Time limit for a TLS handshake.
pub(crate) const HANDSHAKE: Duration = Duration::from_secs(10);
/// Most accepted connections that wait for the server.
pub(crate) const BACKLOG: usize = 128;
/// Most connections that wait in the kernel to be accepted.
const KERNEL_BACKLOG: u32 = 1024;
/// Pause after a failure to accept a connection, most often because file descriptors have run out.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);
/// First byte of every TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;

/// An address cannot be listened on.
#[derive(Debug, Error)]
#[error("cannot listen on {url}: {source}")]
pub struct ListenError {
    /// The URL.
    pub url: Url,
    /// Error from the operating system, or that there is no certificate.
    pub source: io::Error,
}

/// The kinds of connections that an address accepts.
#[derive(Clone, Copy, Debug, Default)]
struct Accepts {
    plain: bool,
    tls: bool,
}

#[derive(Debug)]
enum Bound {
    Tcp(TcpListener),
    Unix(UnixListener, PathBuf),
}

/// Bound sockets that do not accept connections yet.
#[derive(Debug)]
pub struct Sockets {
    bound: Vec<(Bound, Accepts)>,
    urls: Vec<Url>,
    addr: Option<SocketAddr>,
    tls: Option<Arc<ServerTls>>,
    rewrites_authority: bool,
    callers: Callers,
}

impl Sockets {
    /// Binds one socket per address. An address with both an encrypted and an unencrypted URL
    /// accepts both kinds of connections. The existing file of a Unix socket is replaced.
    ///
    /// # Errors
    /// Any error of the operating system, or an encrypted URL without a certificate.
    pub async fn bind(urls: &[Url], tls: Option<ServerTls>) -> Result<Self, ListenError> {
        Self::bind_with(urls, tls, false).await
    }

    /// As [`Sockets::bind`]; `reuse_port` sets `SO_REUSEPORT`, with which sockets of the same user
    /// can share a port.
    ///
    /// # Errors
    /// As [`Sockets::bind`].
    pub async fn bind_with(
        urls: &[Url],
        tls: Option<ServerTls>,
        reuse_port: bool,
    ) -> Result<Self, ListenError> {
        let mut addresses: BTreeMap<&str, (&Url, Accepts)> = BTreeMap::new();
        let mut order = Vec::new();
        for url in urls {
            if url.is_secure() && tls.is_none() {
                let source = io::Error::other("a certificate and a key are required");
                return Err(ListenError { url: url.clone(), source });
            }
            // Each URL with port 0 gets its own free port.
            let any = url.host_and_port().is_some_and(|(_, port)| port == 0);
            if any || !addresses.contains_key(url.address()) {
                order.push(url);
            }
            let (_, accepts) = addresses.entry(url.address()).or_insert((url, Accepts::default()));
            accepts.plain |= !url.is_secure();
            accepts.tls |= url.is_secure();
        }
        let (mut bound, mut actual, mut first) = (Vec::new(), Vec::new(), None);
        for url in order {
            let accepts = addresses.get(url.address()).map_or(Accepts::default(), |found| found.1);
            let failed = |source| ListenError { url: url.clone(), source };
            let socket = bind(url, reuse_port).await.map_err(failed)?;
            let addr = match &socket {
                Bound::Tcp(listener) => Some(listener.local_addr().map_err(failed)?),
                Bound::Unix(..) => None,
            };
            actual.push(addr.map_or_else(|| url.clone(), |addr| url.with_port(addr.port())));
            first = first.or(addr);
            bound.push((socket, accepts));
        }
        Ok(Self {
            bound,
            urls: actual,
            addr: first,
            tls: tls.map(Arc::new),
            rewrites_authority: false,
            callers: Callers::Clients,
        })
    }

    /// Also accepts clients that send something other than a host where HTTP/2 requires one: a
    /// whole URL, as `etcdctl` up to 3.4 does, or a list of addresses, as gRPC's C core does.
    #[must_use]
    pub fn for_old_clients(mut self) -> Self {
        self.rewrites_authority = true;
        self
    }

    /// Still accepts connections when clients have used up their share of the file descriptors.
    pub(crate) fn for_peers(mut self) -> Self {
        self.callers = Callers::Peers;
        self
    }

    /// The URLs, with the actual ports in place of port 0.
    #[must_use]
    pub fn urls(&self) -> &[Url] {
        &self.urls
    }

    /// The first TCP address.
    #[must_use]
    pub fn addr(&self) -> Option<SocketAddr> {
        self.addr
    }

    /// Starts to accept connections. When the sender of `alive` sends a signal or is dropped, all
    /// connections end and the sockets close. The sockets also close when the stream is dropped.
    /// Until they are closed, a receiver of `alive` is kept.
    pub fn accept(
        self,
        clock: SharedClock,
        alive: watch::Receiver<()>,
    ) -> impl Stream<Item = io::Result<Socket>> + use<> {
        let (accepted, connections) = mpsc::channel(BACKLOG);
        let rewrites_authority = self.rewrites_authority;
        for (bound, accepts) in self.bound {
            let tls = self.tls.clone();
            let acceptor = Acceptor {
                accepts,
                callers: self.callers,
                tls,
                clock: Arc::clone(&clock),
                alive: alive.clone(),
            };
            drop(spawn_detached(acceptor.run(bound, accepted.clone())));
        }
        ReceiverStream::new(connections).map(move |socket: io::Result<Socket>| {
            match rewrites_authority {
                true => socket.map(Socket::rewrites_authority),
                false => socket,
            }
        })
    }
}

async fn bind(url: &Url, reuse_port: bool) -> io::Result<Bound> {
    if let Some(path) = url.path() {
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        return Ok(Bound::Unix(UnixListener::bind(&path)?, path));
    }
    let (host, port) = url.host_and_port().ok_or(io::ErrorKind::InvalidInput)?;
    // As in Go, the IPv4 address of a host name takes precedence over its IPv6 address.
    let mut addresses: Vec<_> = lookup_host((host, port)).await?.collect();
    addresses.sort_by_key(SocketAddr::is_ipv6);
    let first = addresses.first().copied().ok_or(io::ErrorKind::AddrNotAvailable)?;
    let socket = if first.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(reuse_port)?;
    if first.is_ipv6() && first.ip().is_unspecified() {
        // Both families, whatever the machine's default is.
        socket2::SockRef::from(&socket).set_only_v6(false)?;
    }
    socket.bind(first)?;
    socket.listen(KERNEL_BACKLOG).map(Bound::Tcp)
}

type Accepted = mpsc::Sender<io::Result<Socket>>;

/// Accepts the connections of one address.
#[derive(Clone, Debug)]
struct Acceptor {
    accepts: Accepts,
    callers: Callers,
    tls: Option<Arc<ServerTls>>,
    clock: SharedClock,
    alive: watch::Receiver<()>,
}

impl Acceptor {
    async fn run(self, bound: Bound, accepted: Accepted) {
        let mut alive = self.alive.clone();
        let accepting = self.accept(&bound, &accepted);
        tokio::select! {
            () = accepting => {}
            () = accepted.closed() => {}
            _ = alive.changed() => {}
        }
        if let Bound::Unix(_, path) = &bound
            && let Err(error) = std::fs::remove_file(path)
        {
            tracing::debug!(%error, path = %path.display(), "cannot remove the file of a socket");
        }
    }

    async fn accept(&self, bound: &Bound, accepted: &Accepted) {
        loop {
            let connection = match bound {
                Bound::Tcp(listener) => listener.accept().await.map(|(tcp, _)| Raw::Tcp(tcp)),
                Bound::Unix(listener, _) => {
                    listener.accept().await.map(|(unix, _)| Raw::Unix(unix))
                }
            };
            match connection {
                Ok(Raw::Tcp(tcp)) if !self.callers.may_keep(&tcp) => {}
                Ok(Raw::Unix(unix)) if !self.callers.may_keep(&unix) => {}
                Ok(raw) if self.accepts.tls => {
                    drop(spawn_detached(self.clone().establish(raw, accepted.clone())));
                }
                Ok(raw) => {
                    let socket = raw.plain(self.alive.clone());
                    drop(accepted.send(socket).await);
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    self.clock.sleep(ACCEPT_RETRY).await;
                }
            }
        }
    }

    async fn establish(self, raw: Raw, accepted: Accepted) {
        let caller = raw.caller();
        let shaken = timeout(&*self.clock, HANDSHAKE, self.handshake(raw)).await;
        let error = match shaken {
            Some(Ok(socket)) => return drop(accepted.send(Ok(socket)).await),
            Some(Err(error)) => error,
            None => io::Error::new(io::ErrorKind::TimedOut, "the handshake took too long"),
        };
        let remote = caller.addr.map(|addr| addr.to_string()).unwrap_or_default();
        // Port checks and cancelled requests just hang up. A client that distrusts this side sends an alert.
        if matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe) {
            return tracing::debug!(%remote, %error, "client has left during the TLS handshake");
        }
        tracing::warn!(%remote, error = %crate::tls::error_text(&error), "rejected connection");
    }

    async fn handshake(&self, raw: Raw) -> io::Result<Socket> {
        let Some(tls) = &self.tls else { return raw.plain(self.alive.clone()) };
        if self.accepts.plain && !raw.begins_tls().await? {
            return raw.plain(self.alive.clone());
        }
        if let Some(fallback) = tls.fallback.clone().filter(PlaintextFallback::is_allowed)
            && !raw.begins_tls().await?
        {
            return Ok(raw.plain(self.alive.clone())?.until(fallback.disabled()));
        }
        let mut caller = raw.caller();
        let (stream, common_name) = match raw {
            Raw::Tcp(tcp) => {
                tcp.set_nodelay(true)?;
                tls.accept(tcp).await?
            }
            Raw::Unix(unix) => tls.accept(unix).await?,
        };
        caller.secure = true;
        caller.common_name = common_name;
        Ok(Socket::new(stream, caller, self.alive.clone()))
    }
}

/// A connection from which nothing has been read yet.
enum Raw {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl Raw {
    fn caller(&self) -> Caller {
        let addr = match self {
            Self::Tcp(tcp) => tcp.peer_addr().ok(),
            Self::Unix(_) => None,
        };
        Caller { addr, ..Caller::default() }
    }

    fn plain(self, alive: watch::Receiver<()>) -> io::Result<Socket> {
        let caller = self.caller();
        Ok(match self {
            Self::Tcp(tcp) => {
                tcp.set_nodelay(true)?;
                Socket::new(Box::new(tcp), caller, alive)
            }
            Self::Unix(unix) => Socket::new(Box::new(unix), caller, alive),
        })
    }

    async fn begins_tls(&self) -> io::Result<bool> {
        match self {
            Self::Tcp(tcp) => {
                let mut first = [0];
                tcp.peek(&mut first).await?;
                Ok(first[0] == TLS_HANDSHAKE)
            }
            Self::Unix(_) => Ok(true),
        }
    }
}
