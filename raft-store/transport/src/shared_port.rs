//! A port with mutual TLS that carries its owner's services and, while a member runs, Raft's.
//!
//! ALPN tells the two kinds of connections apart. Without a member, Raft's protocol is not offered, so callers know that
//! nothing was sent, as with a closed port.
//!
//! Invariant: no connection, in either direction, outlives a key that may have admitted it.

use crate::net::{BACKLOG, Caller, Dialer, HANDSHAKE, Liveness, Socket, Sockets, Url};
use crate::tls::{AuthorityKey, ClientTls, TlsError, error_text, tls_error};
use futures::StreamExt;
use futures::stream::BoxStream;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, WallTime, timeout};
use quorate_tls::HTTP2;
use rustls::{AlertDescription, ClientConfig, Error, ServerConfig};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tokio::sync::{mpsc, watch};
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;

/// The name of the services' protocol in ALPN.
const SERVICES: &[u8] = b"quorate/1";
/// A rejected member calls again with each heartbeat.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// A port that outlives the members which serve on it. Clones share it.
#[derive(Clone)]
pub struct SharedPort(Arc<Inner>);

struct Inner {
    addr: SocketAddr,
    clock: SharedClock,
    credentials: Mutex<Credentials>,
    raft_tls: ClientTls,
    services_tls: ClientTls,
    /// Takes Raft's connections. It is closed while no member runs.
    member: Mutex<mpsc::Sender<Socket>>,
    /// Ends the connections that are open at that time.
    disconnect: watch::Sender<()>,
    /// When a rejected connection may next be logged as a warning.
    next_warning: Mutex<Monotonic>,
}

struct Credentials {
    keys: Vec<AuthorityKey>,
    server: ServerConfig,
}

impl SharedPort {
    /// Accepts holders of any of the keys on sockets that were bound without TLS. Returns the connections for services;
    /// Raft's, too, are only accepted while that stream is polled. For `alive`, see [`Sockets::accept`].
    ///
    /// # Errors
    /// No certificate can be issued.
    pub fn open(
        sockets: Sockets,
        keys: &[AuthorityKey],
        expires: WallTime,
        clock: SharedClock,
        alive: watch::Receiver<()>,
    ) -> Result<(Self, BoxStream<'static, Socket>), TlsError> {
        let (server, client) = AuthorityKey::issue(keys, expires)?;
        let disconnect = watch::Sender::new(());
        let port = Self(Arc::new(Inner {
            addr: sockets.addr().unwrap_or(SocketAddr::from(([0, 0, 0, 0], 0))),
            clock: Arc::clone(&clock),
            credentials: Mutex::new(Credentials { keys: keys.to_vec(), server }),
            raft_tls: client_tls(&client, HTTP2, &disconnect),
            services_tls: client_tls(&client, SERVICES, &disconnect),
            member: Mutex::new(mpsc::channel(1).0),
            disconnect,
            next_warning: Mutex::new(clock.now()),
        }));
        let accepting = port.clone();
        // Only file descriptors limit the handshakes, so that silent ones delay nobody.
        let connections = sockets
            .for_peers()
            .accept(clock, alive)
            .map(move |socket| accepting.clone().establish(socket))
            .buffer_unordered(usize::MAX)
            .filter_map(std::future::ready);
        Ok((port, connections.boxed()))
    }

    /// The first bound TCP address.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.0.addr
    }

    /// TLS for a member's calls to others.
    #[must_use]
    pub fn raft_tls(&self) -> ClientTls {
        self.0.raft_tls.clone()
    }

    /// Connects to the services of another port.
    ///
    /// # Errors
    /// Those of the operating system and of TLS, or one that contains [`crate::NoCommonKey`].
    #[quorate_macros::boxed]
    pub async fn dial(&self, address: &str, limit: Duration) -> io::Result<Socket> {
        self.connect(self.dialer(address, limit)?).await
    }

    /// As [`Self::dial`], for a connection of HTTP/2 that fails once it is found dead.
    ///
    /// # Errors
    /// As [`Self::dial`].
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn dial_watched(
        &self,
        address: &str,
        limit: Duration,
        liveness: Liveness,
    ) -> io::Result<Socket> {
        self.connect(self.dialer(address, limit)?.watched(liveness)).await
    }

    fn dialer(&self, address: &str, limit: Duration) -> io::Result<Dialer> {
        let urls = Url::addresses(address).map_err(io::Error::other)?;
        Ok(Dialer::new(urls, Some(Arc::new(self.0.services_tls.clone())), limit))
    }

    async fn connect(&self, dialer: Dialer) -> io::Result<Socket> {
        let disconnect = self.0.disconnect.subscribe();
        Ok(Socket::new(dialer.connect().await?, Caller::default(), disconnect))
    }

    /// Issues a new certificate from these keys. If a former key is not among them, all connections end.
    ///
    /// # Errors
    /// No certificate can be issued. Nothing has changed.
    pub fn reissue(&self, keys: &[AuthorityKey], expires: WallTime) -> Result<(), TlsError> {
        let (server, client) = AuthorityKey::issue(keys, expires)?;
        let mut credentials = self.0.credentials.lock();
        let withdraws = credentials.keys.iter().any(|former| !keys.contains(former));
        *credentials = Credentials { keys: keys.to_vec(), server };
        self.0.raft_tls.replace(&client_tls(&client, HTTP2, &self.0.disconnect));
        self.0.services_tls.replace(&client_tls(&client, SERVICES, &self.0.disconnect));
        if withdraws {
            self.disconnect();
        }
        Ok(())
    }

    /// Ends all connections, in both directions.
    pub fn disconnect(&self) {
        self.0.disconnect.send_replace(());
    }

    /// Accepts Raft's connections until the stream is dropped. They end with the signal of `alive`.
    pub(crate) fn accept_raft(
        &self,
        alive: watch::Receiver<()>,
    ) -> BoxStream<'static, io::Result<Socket>> {
        let (member, connections) = mpsc::channel(BACKLOG);
        *self.0.member.lock() = member;
        let until_stopped = move |socket: Socket| {
            let mut alive = alive.clone();
            Ok(socket.until(async move { drop(alive.changed().await) }))
        };
        ReceiverStream::new(connections).map(until_stopped).boxed()
    }

    /// Performs the handshake. Returns a connection for services, and passes one for Raft to the member.
    async fn establish(self, plain: io::Result<Socket>) -> Option<Socket> {
        let plain = plain.ok()?;
        let caller = Caller { secure: true, ..plain.connect_info() };
        // Subscribing first means that no connection with a replaced configuration misses the signal.
        let disconnect = self.0.disconnect.subscribe();
        let member = self.0.member.lock().clone();
        let mut config = self.0.credentials.lock().server.clone();
        config.alpn_protocols = vec![SERVICES.to_vec()];
        if !member.is_closed() {
            config.alpn_protocols.push(HTTP2.to_vec());
        }
        let handshake = TlsAcceptor::from(Arc::new(config)).accept(plain);
        let outcome = timeout(&*self.0.clock, HANDSHAKE, handshake).await?;
        let stream = outcome.inspect_err(|error| self.0.log_rejection(&caller, error)).ok()?;
        let is_for_services = stream.get_ref().1.alpn_protocol() == Some(SERVICES);
        let socket = Socket::new(Box::new(stream), caller, disconnect);
        if is_for_services {
            return Some(socket);
        }
        drop(member.send(socket).await);
        None
    }
}

impl fmt::Debug for SharedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SharedPort").field(&self.0.addr).finish()
    }
}

fn client_tls(config: &ClientConfig, protocol: &[u8], disconnect: &watch::Sender<()>) -> ClientTls {
    let mut config = config.clone();
    config.alpn_protocols = vec![protocol.to_vec()];
    ClientTls::of_shared_port(config, disconnect.clone())
}

impl Inner {
    fn log_rejection(&self, caller: &Caller, error: &io::Error) {
        let remote = caller.addr.map(|addr| addr.to_string()).unwrap_or_default();
        match tls_error(error) {
            // Port checks hang up, and members also call instances that are none at the moment.
            None | Some(Error::NoApplicationProtocol) => {
                tracing::debug!(%remote, %error, "a TLS handshake was not completed");
            }
            Some(_) if !self.may_warn() => tracing::debug!(%remote, %error, "rejected connection"),
            Some(Error::AlertReceived(AlertDescription::UnknownCA)) => {
                tracing::warn!(%remote, "rejected connection: the caller has another secret");
            }
            Some(_) => tracing::warn!(%remote, error = %error_text(error), "rejected connection"),
        }
    }

    fn may_warn(&self) -> bool {
        let now = self.clock.now();
        let mut next = self.next_warning.lock();
        let is_due = now >= *next;
        if is_due {
            *next = now + WARNING_INTERVAL;
        }
        is_due
    }
}
