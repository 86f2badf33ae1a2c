//! The sockets of a DNS server.
//!
//! Queries for the cluster's names are answered at once. The number of forwarded queries and that of TCP connections
//! are bounded: beyond its client's share, a query fails with SERVFAIL, and a connection is closed.

mod forwarders;
mod limit;
mod udp;

use crate::dns::answers::Answers;
use crate::dns::respond::{FAILED, Outcome, Transport, refusal, respond};
use crate::dns::upstream::{Forwarder, read_message, write_message};
use crate::dns::{LiveZone, Upstreams};
use forwarders::Forwarders;
use limit::FairLimit;
use quorate_seams::{Seams, TaskSet, timeout};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};

/// Limit on queries that are being forwarded at the same time.
const MAX_FORWARDED: usize = 512;
/// Limit on simultaneous TCP connections.
const MAX_CONNECTIONS: usize = 256;
/// A TCP connection is closed after this time without a query.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Options of a [`DnsServer`].
#[derive(Clone, Debug)]
pub struct DnsOptions {
    upstreams: Upstreams,
    upstream_timeout: Duration,
    public_port: Option<u16>,
}

impl Default for DnsOptions {
    fn default() -> Self {
        Self {
            upstreams: Upstreams::default(),
            upstream_timeout: Duration::from_secs(2),
            public_port: None,
        }
    }
}

impl DnsOptions {
    /// The servers that resolve names outside the cluster; the machine's own resolvers by default.
    #[must_use]
    pub fn upstreams(self, upstreams: Upstreams) -> Self {
        Self { upstreams, ..self }
    }

    /// The timeout for each upstream server; 2 s by default. The last one has twice as long.
    #[must_use]
    pub fn upstream_timeout(self, upstream_timeout: Duration) -> Self {
        Self { upstream_timeout, ..self }
    }

    /// The port to which clients send, if the kernel redirects it to the server's. The server forwards no query there.
    #[must_use]
    pub(crate) fn public_port(self, port: u16) -> Self {
        Self { public_port: Some(port), ..self }
    }
}

/// A DNS server for the names of a cluster, over UDP and TCP. Dropping it closes its sockets.
#[derive(Debug)]
pub struct DnsServer {
    address: SocketAddr,
    _tasks: TaskSet,
}

impl DnsServer {
    /// Binds UDP and TCP sockets to an address and starts serving. Port 0 picks a free port.
    ///
    /// # Errors
    /// The address is in use or does not belong to this machine, the port requires privileges, or there is no tokio
    /// runtime.
    #[quorate_macros::boxed]
    pub async fn bind(
        address: SocketAddr,
        zone: LiveZone,
        options: DnsOptions,
        seams: Seams,
    ) -> io::Result<Self> {
        let (udp, tcp) = sockets(address).await?;
        let address = udp.local_addr()?;
        let DnsOptions { upstreams, upstream_timeout, public_port } = options;
        let own = SocketAddr::new(address.ip(), public_port.unwrap_or(address.port()));
        let forwarder = Forwarder::new(upstreams, own, upstream_timeout, seams.clone());
        let shared = Arc::new(Shared {
            zone,
            answers: Answers::default(),
            address,
            forwarders: Forwarders::new(forwarder),
            forwarded: FairLimit::new(MAX_FORWARDED),
            connections: FairLimit::new(MAX_CONNECTIONS),
            seams,
        });
        let tasks = TaskSet::new();
        tasks.spawn(udp::serve(udp, Arc::clone(&shared)));
        tasks.spawn(serve_tcp(tcp, shared));
        Ok(Self { address, _tasks: tasks })
    }

    /// The address on which the server listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// Binds the same port for both protocols. With port 0, the port that is free for UDP may be taken for TCP: try again.
async fn sockets(address: SocketAddr) -> io::Result<(UdpSocket, TcpListener)> {
    const ATTEMPTS: usize = 16;
    // A simulated world has no runtime, and no sockets.
    tokio::runtime::Handle::try_current().map_err(io::Error::other)?;
    let mut attempt = 1;
    loop {
        let udp = UdpSocket::bind(address).await?;
        match TcpListener::bind(udp.local_addr()?).await {
            Ok(tcp) => return Ok((udp, tcp)),
            Err(_) if address.port() == 0 && attempt < ATTEMPTS => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

#[derive(Debug)]
struct Shared {
    zone: LiveZone,
    answers: Answers,
    address: SocketAddr,
    forwarders: Forwarders,
    forwarded: FairLimit,
    connections: FairLimit,
    seams: Seams,
}

impl Shared {
    fn respond(&self, packet: &[u8], transport: Transport) -> Outcome {
        self.zone.with(|zone| respond(zone, self.address.ip(), packet, transport))
    }

    /// Completes a response that may depend on upstream servers; `None` if the packet gets no response.
    async fn finish(
        &self,
        outcome: Outcome,
        packet: &[u8],
        transport: Transport,
        client: IpAddr,
    ) -> Option<Vec<u8>> {
        let header = packet.first_chunk::<12>()?;
        let forwarder = match outcome {
            Outcome::Ignored => return None,
            Outcome::Answered(reply) => return Some(reply),
            Outcome::Elsewhere(ref servers) => self.forwarders.get(servers.as_ref()),
            Outcome::Alias(ref alias) => self.forwarders.get(alias.servers.as_ref()),
        };
        let place = self.forwarded.try_acquire(client);
        if place.is_none() {
            return Some(refusal(header, FAILED));
        }
        if let Outcome::Alias(alias) = outcome {
            let (code, records) = forwarder.look_up(alias.question.clone()).await;
            return Some(alias.complete(code, records));
        }
        let answer = forwarder.ask(packet, transport).await;
        Some(answer.unwrap_or_else(|| refusal(header, FAILED)))
    }

    /// Waits after a socket error, such as running out of file descriptors or memory.
    async fn pause(&self, error: &io::Error) {
        tracing::warn!(address = %self.address, %error, "cannot receive DNS requests");
        self.seams.clock.sleep(Duration::from_millis(10)).await;
    }
}

async fn serve_tcp(listener: TcpListener, shared: Arc<Shared>) {
    let connections = TaskSet::new();
    loop {
        match quorate_http::descriptors::accept(&listener).await {
            Ok((stream, client)) => {
                let Some(place) = shared.connections.try_acquire(client.ip()) else { continue };
                let shared = Arc::clone(&shared);
                connections.spawn(async move {
                    // An error just means that the client has closed the connection.
                    let _ = serve_connection(stream, client.ip(), &shared).await;
                    drop(place);
                });
            }
            Err(error) => shared.pause(&error).await,
        }
    }
}

async fn serve_connection(
    mut stream: TcpStream,
    client: IpAddr,
    shared: &Shared,
) -> io::Result<()> {
    let clock = &*shared.seams.clock;
    while let Some(packet) = timeout(clock, IDLE_TIMEOUT, read_message(&mut stream)).await {
        let packet = packet?;
        let outcome = shared.respond(&packet, Transport::Tcp);
        let Some(reply) = shared.finish(outcome, &packet, Transport::Tcp, client).await else {
            break;
        };
        let written = timeout(clock, IDLE_TIMEOUT, write_message(&mut stream, &reply)).await;
        written.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
