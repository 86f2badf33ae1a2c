//! The network in production: HTTP/2 with mutual TLS, on one port.

mod certificate;
mod client;
mod framing;
mod server;

use crate::remote::secret::MAX_KEYS;
use crate::remote::{Network, Replies, Secret, Services};
use bytes::Bytes;
use certificate::Certificate;
use client::{Client, Lane};
use quorate_member::PeerSockets;
use quorate_seams::{Seams, TaskSet};
use quorate_transport::{SharedPort, Sockets, TlsError, Url};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Time without traffic after which the other end is pinged.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Time that it has to reply.
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// An instance's one port, and its connections to those of others. Dropping it closes them all.
#[derive(Debug)]
pub struct Port {
    shared: SharedPort,
    services: Services,
    client: Arc<Client>,
    certificate: Arc<Certificate>,
    tasks: TaskSet,
    /// The listening socket and each accepted connection hold a receiver.
    alive: watch::Sender<()>,
}

/// Why a port cannot be opened, or its secret cannot be changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PortError {
    /// The address cannot be bound.
    #[error("cannot listen on {address}: {source}")]
    #[non_exhaustive]
    Listen {
        /// The address.
        address: String,
        /// Why.
        source: io::Error,
    },
    /// More secrets than a rotation needs.
    #[error("an instance can hold at most {MAX_KEYS} secrets: remove those of finished rotations")]
    TooManySecrets,
    /// No certificate can be issued.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl Port {
    /// Listens on `host:port`; port 0 picks a free one.
    ///
    /// # Errors
    /// See [`PortError`].
    #[quorate_macros::boxed]
    pub async fn bind(
        listen: &str,
        secret: &Secret,
        seams: &Seams,
    ) -> Result<Arc<Self>, PortError> {
        check(secret)?;
        let sockets = bind(listen)
            .await
            .map_err(|source| PortError::Listen { address: listen.to_owned(), source })?;
        Self::open(sockets, secret, seams)
    }

    /// A port that only calls others: it listens nowhere.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn outbound(secret: &Secret, seams: &Seams) -> Result<Arc<Self>, PortError> {
        check(secret)?;
        let sockets = Sockets::bind(&[], None).await;
        let failed = |source| PortError::Listen { address: String::new(), source };
        Self::open(sockets.map_err(|error| failed(error.source))?, secret, seams)
    }

    fn open(sockets: Sockets, secret: &Secret, seams: &Seams) -> Result<Arc<Self>, PortError> {
        let alive = watch::Sender::new(());
        let clock = &seams.clock;
        let expires = certificate::expiry(&**clock);
        let (shared, connections) =
            SharedPort::open(sockets, &secret.keys, expires, Arc::clone(clock), alive.subscribe())?;
        let certificate =
            Arc::new(Certificate::new(shared.clone(), secret.clone(), expires, Arc::clone(clock)));
        let services = Services::default();
        let tasks = TaskSet::new();
        tasks.spawn(server::run(connections, services.clone()));
        tasks.spawn(Arc::clone(&certificate).keep_renewed());
        let client = Arc::new(Client::new(shared.clone(), Arc::clone(clock)));
        Ok(Arc::new(Self { shared, services, client, certificate, tasks, alive }))
    }

    /// The bound address.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.shared.local_addr()
    }

    /// The sockets for a member that serves on this port until it stops. Another member may follow it.
    #[must_use]
    pub fn peer_sockets(&self) -> PeerSockets {
        PeerSockets::shared(self.shared.clone())
    }

    /// Changes the secret. If that withdraws one, all connections are closed, so calls in flight fail.
    ///
    /// # Errors
    /// See [`PortError`]. Nothing has changed.
    pub fn set_secret(&self, secret: &Secret) -> Result<(), PortError> {
        check(secret)?;
        Ok(self.certificate.set_secret(secret)?)
    }

    /// Closes all connections, and returns when the address can be bound again.
    pub async fn close(&self) {
        self.client.close();
        self.alive.send_replace(());
        self.tasks.stop().await;
        self.alive.closed().await;
    }
}

impl Network for Port {
    fn call(&self, address: &str, service: &str, request: Bytes) -> Replies {
        Arc::clone(&self.client).call(Lane::System, address.to_owned(), service.to_owned(), request)
    }

    fn call_for_application(&self, address: &str, service: &str, request: Bytes) -> Replies {
        let client = Arc::clone(&self.client);
        client.call(Lane::Application, address.to_owned(), service.to_owned(), request)
    }

    fn services(&self) -> &Services {
        &self.services
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        self.client.close();
    }
}

fn check(secret: &Secret) -> Result<(), PortError> {
    if secret.keys.len() > MAX_KEYS { Err(PortError::TooManySecrets) } else { Ok(()) }
}

async fn bind(address: &str) -> io::Result<Sockets> {
    let url = Url::plain(address);
    if url.host_and_port().is_none() {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "the address must have the form host:port",
        ));
    }
    Sockets::bind(&[url], None).await.map_err(|error| error.source)
}
