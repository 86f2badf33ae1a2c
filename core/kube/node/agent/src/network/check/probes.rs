//! The connections that a round makes. Where one fails, further ones find out whose fault that is.
//!
//! No probe connects to a pod of a user. The Service that is tried is therefore that of the API.

use super::peers::{Path, Peer};
use super::pod::{CheckPod, PORT};
use super::report::{Fault, Reason};
use futures::future::join_all;
use quorate_http::allowance;
use quorate_kinds::{EndpointSlice, Service};
use quorate_reconcile::Snapshot;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, timeout};
use quorate_supervisor::probe::tls;
use quorate_types::{ObjectKey, Selector};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::{TcpSocket, TcpStream, UdpSocket};

/// Time limit of a probe in a local network. A lost SYN is repeated after a second.
const TIMEOUT: Duration = Duration::from_secs(3);
/// A query for the TXT record of `dns-version.cluster.local`, which only a cluster's DNS server has.
const QUERY: &[u8] = b"qr\0\0\0\x01\0\0\0\0\0\0\x0bdns-version\x07cluster\x05local\0\0\x10\0\x01";
/// The namespace and the name of the API's Service.
const API: (&str, &str) = ("default", "kubernetes");

pub(super) struct Probes<'a> {
    pub(super) pod: &'a CheckPod,
    pub(super) clock: &'a dyn Clock,
    /// The node's own address in the network of pods.
    pub(super) gateway: Ipv4Addr,
    /// How long the slowest successful probe has taken: in the round before, and in this one.
    pub(super) slowest: (Duration, Mutex<Duration>),
}

impl Probes<'_> {
    /// Asks the name server that pods are given.
    pub(super) async fn dns(&self, server: Option<IpAddr>) -> Result<(), Fault> {
        let Some(server) = server else {
            return Err(Reason::DnsUnreachable.because(format!(
                "pods have no DNS server, because the agent cannot listen at {}:53: stop the \
                 program that has this port ('ss -lunp sport :53'), or bind it to other addresses",
                self.gateway
            )));
        };
        let ask = async {
            let socket = self.pod.open(|| std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)));
            let socket = socket.await?;
            socket.set_nonblocking(true)?;
            let (socket, mut reply) = (UdpSocket::from_std(socket)?, [0; 512]);
            socket.connect((server, 53)).await?;
            socket.send(QUERY).await?;
            // An error that ICMP reports does not make a socket readable.
            let ready = Interest::READABLE | Interest::ERROR;
            socket.ready(ready).await?;
            socket.take_error()?.map_or(Ok(()), Err)?;
            let length = socket.recv(&mut reply).await?;
            match reply[..length] {
                [b'q', b'r', _, code, _, _, 0, 1..=255, ..] if code & 0x0f == 0 => Ok(()),
                _ => Err(io::Error::other("the answer is not from the cluster's DNS server")),
            }
        };
        self.within(ask).await.map_err(|error| {
            Reason::DnsUnreachable.because(format!(
                "pods cannot resolve names at {server}:53 ({error}): let this machine's firewall \
                 accept all input from the interfaces quorate-*"
            ))
        })
    }

    /// Connects to the API through its Service, if the cluster has one. If that fails, it depends
    /// on the servers whether the fault is [`Reason::ServicesUnreachable`], or
    /// [`Reason::ApiUnreachable`], which may just mean that a server is down.
    pub(super) async fn api(&self, objects: &Snapshot) -> Result<(), Fault> {
        let Some((service, servers)) = api_addresses(objects) else { return Ok(()) };
        let through =
            || self.within(async move { handshake(self.connect(service).await?, service).await });
        let Err(error) = through().await else { return Ok(()) };
        let direct = servers.iter().copied().map(|server| {
            self.within(async move { handshake(TcpStream::connect(server).await?, server).await })
        });
        // On a lossy link, one failure proves nothing.
        let (Err(_), direct) = tokio::join!(through(), join_all(direct)) else { return Ok(()) };
        Err(match servers.iter().zip(direct).find(|(_, answer)| answer.is_err()) {
            Some((server, _)) => Reason::ApiUnreachable.because(format!(
                "pods cannot reach the API, because this machine cannot connect to {server}, where \
                 a server serves it to pods: open this port in the firewall of that server and of \
                 the network"
            )),
            None => Reason::ServicesUnreachable.because(format!(
                "pods cannot reach the Service kubernetes at {service} ({error}), although this \
                 machine reaches the servers behind it: let its firewall accept and forward all \
                 packets from the interfaces quorate-*"
            )),
        })
    }

    /// Finds out how far packets get on the way to the pods of another machine.
    pub(super) async fn peer(&self, peer: &Peer) -> Path {
        let target = SocketAddr::from((peer.pod, PORT));
        if self.within(self.connect(target)).await.is_ok() {
            return Path::Open;
        }
        // The same packets as a pod's, except that this machine does not have to forward them.
        let unforwarded = async {
            let socket = TcpSocket::new_v4()?;
            socket.bind((self.gateway, 0).into())?;
            socket.connect(target).await
        };
        // The first attempt may have been lost, or have waited for a relay.
        let (again, unforwarded, gateway, machine) = tokio::join!(
            self.within(self.connect(target)),
            self.within(unforwarded),
            self.within(self.connect((peer.gateway, PORT).into())),
            self.within(TcpStream::connect(peer.machine)),
        );
        let answers = |outcome: io::Result<TcpStream>| {
            outcome.err().is_none_or(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        };
        match (unforwarded.is_ok(), answers(gateway), answers(machine)) {
            _ if again.is_ok() => Path::Open,
            (true, _, _) => Path::BlockedHere,
            (_, true, _) => Path::BlockedThere,
            (_, _, true) => Path::BlockedBetween,
            _ => Path::Silent,
        }
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<TcpStream> {
        self.pod.open(TcpSocket::new_v4).await?.connect(to).await
    }

    async fn within<T>(&self, probe: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let (began, slowest) = (self.clock.now(), self.slowest.0.max(*self.slowest.1.lock()));
        // That is usually the probe of the API, which takes two round trips.
        let outcome = timeout(self.clock, TIMEOUT + allowance(slowest / 2), probe).await;
        if let Some(Ok(_)) = outcome {
            let mut slowest = self.slowest.1.lock();
            *slowest = (self.clock.now() - began).max(*slowest);
        }
        outcome.unwrap_or_else(|| Err(io::Error::new(io::ErrorKind::TimedOut, "no answer")))
    }
}

/// A proxy accepts a connection even if nothing is behind it; only a server completes a handshake.
async fn handshake(stream: TcpStream, server: SocketAddr) -> io::Result<()> {
    tls::wrap(stream, None, server.ip(), b"http/1.1").await.map(drop).map_err(io::Error::other)
}

/// The address of the API's Service, and those of the servers behind it; `None` without any.
fn api_addresses(objects: &Snapshot) -> Option<(SocketAddr, Vec<SocketAddr>)> {
    let service = objects.get::<Service>(&ObjectKey::namespaced(API.0, API.1))?;
    let spec = service.spec.as_ref()?;
    let port = u16::try_from(spec.ports.as_ref()?.first()?.port).ok()?;
    let address = SocketAddr::new(spec.cluster_ip.as_ref()?.parse().ok()?, port);
    let named = Selector::from_labels([("kubernetes.io/service-name", API.1)]);
    let mut servers = Vec::new();
    for slice in objects.select::<EndpointSlice>(API.0, &named) {
        let port = slice.ports.iter().flatten().find_map(|port| u16::try_from(port.port?).ok());
        let ips = slice.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses);
        servers.extend(ips.filter_map(|ip| Some(SocketAddr::new(ip.parse().ok()?, port?))));
    }
    (!servers.is_empty()).then_some((address, servers))
}
