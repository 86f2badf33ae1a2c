//! A network backend that carries packets over TLS connections between agents.
//!
//! ```text
//! pod ── bridge ── interface ──► agent ══ TLS ══► agent ──► interface ── bridge ── pod
//! ```
//!
//! Each agent publishes its own certificate in its Node object, and accepts connections only from
//! agents whose certificates it knows from there. One connection is enough for both directions,
//! whichever agent opened it. If neither can dial the other, the same TLS session passes through a
//! [`Relay`], for as long as there are packets.
//!
//! Invariants: a slow connection delays nothing else, because packets that do not fit into its
//! queue are dropped, as by a router. From another machine, an agent accepts only packets that
//! nodes and pods of that machine have sent to this node or its pods.

mod connection;
mod handshake;
mod liveness;
mod peer;
mod verifier;

use super::{NetworkBackend, PeerNode, Relay};
use crate::{PodAddresses, Ports};
use peer::Peer;
use quorate_http::Io;
use quorate_kinds::k8s_openapi::ByteString;
use quorate_macros::async_impl;
use quorate_pod_network::Tunnel;
use quorate_seams::sync::{Mutex, RwLock};
use quorate_seams::{SharedClock, Task, TaskSet, spawn, spawn_blocking};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::net::Ipv4Addr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::unix::AsyncFd;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use verifier::PeerVerifier;

/// The pause after the interface could not be read.
const READ_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The version of the protocol between agents.
const VERSION: u32 = 1;
/// The maximum length of an IP packet.
const MAX_PACKET_BYTES: usize = u16::MAX as usize;

/// A backend in which the agents encrypt the packets. Its connections end with the agent, and the
/// next agent opens them again.
pub struct Tls {
    certificate: Vec<u8>,
    /// In PKCS #8 format.
    key: Vec<u8>,
    clock: SharedClock,
    ports: Ports,
    relay: Arc<OnceLock<Arc<dyn Relay>>>,
    running: Mutex<Option<Running>>,
}

/// What an agent publishes so that others can connect to it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BackendData {
    certificate: ByteString,
    port: u16,
    #[serde(default)]
    version: u32,
}

impl BackendData {
    /// Parses what another node has published. The error says why that node cannot be a peer.
    fn parse(text: &str) -> Result<Self, &'static str> {
        let data: Self = serde_json::from_str(text).map_err(|_| "it has no valid certificate")?;
        match data.version < VERSION {
            true => {
                Err("its agent is older than release 0.5: stop all servers and agents and upgrade \
                         them together, or upgrade through 0.5")
            }
            false => Ok(data),
        }
    }
}

/// The state of an open backend.
struct Running {
    interface: String,
    forwarder: Arc<Forwarder>,
    /// The other nodes by name, each with the task that keeps it connected.
    peers: BTreeMap<String, (Arc<Peer>, Task<()>)>,
    tasks: TaskSet,
}

/// Omits the key, which is secret.
impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}

impl Tls {
    /// Takes a certificate in DER format and its private key in PKCS #8 format. Any certificate
    /// that no other agent uses will do: agents take each other's certificates from the Node
    /// objects.
    #[must_use]
    pub fn new(certificate: Vec<u8>, key: Vec<u8>, clock: SharedClock) -> Self {
        Self {
            certificate,
            key,
            clock,
            ports: Ports::default(),
            relay: Arc::default(),
            running: Mutex::default(),
        }
    }

    /// Listens on the port that these settings have for the backend.
    #[must_use]
    pub fn ports(self, ports: Ports) -> Self {
        Self { ports, ..self }
    }

    pub(crate) fn set_relay(&self, relay: Arc<dyn Relay>) {
        self.relay.get_or_init(|| relay);
    }

    pub(crate) fn accept_relayed(&self, stream: Box<dyn Io>) {
        if let Some(running) = &*self.running.lock() {
            running.tasks.spawn(Arc::clone(&running.forwarder).answer(stream, None));
        }
    }

    fn identity(&self) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let key = PrivatePkcs8KeyDer::from(self.key.clone());
        (vec![CertificateDer::from(self.certificate.clone())], PrivateKeyDer::from(key))
    }

    fn server(&self, verifier: &PeerVerifier) -> Result<TlsAcceptor, rustls::Error> {
        let (chain, key) = self.identity();
        let config = quorate_tls::server_builder()?
            .with_client_cert_verifier(Arc::new(verifier.clone()))
            .with_single_cert(chain, key)?;
        Ok(TlsAcceptor::from(Arc::new(config)))
    }

    fn client(&self, verifier: &PeerVerifier) -> Result<TlsConnector, rustls::Error> {
        let (chain, key) = self.identity();
        let config = quorate_tls::client_builder()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier.clone()))
            .with_client_auth_cert(chain, key)?;
        Ok(TlsConnector::from(Arc::new(config)))
    }

    async fn start(&self, own: &PeerNode) -> io::Result<(Running, u16)> {
        let pods = own.pods.subnet();
        let tunnel = spawn_blocking(move || Tunnel::open(pods)).await;
        let tunnel = tunnel.ok_or_else(|| {
            io::Error::other("opening the tunnel interface failed, see the agent's log")
        })?;
        let tunnel = tunnel.map_err(io::Error::other)?;
        let listener = self.ports.listen_for_tls(own.address.into(), &self.clock).await?;
        let (port, interface) = (listener.local_addr()?.port(), tunnel.name().to_owned());
        let verifier = PeerVerifier::default();
        let forwarder = Arc::new(Forwarder {
            packets: watched(tunnel.into_packets())?,
            pods: own.pods,
            peers: RwLock::default(),
            acceptor: self.server(&verifier).map_err(io::Error::other)?,
            connector: self.client(&verifier).map_err(io::Error::other)?,
            verifier,
            relay: Arc::clone(&self.relay),
            clock: Arc::clone(&self.clock),
        });
        let tasks = TaskSet::new();
        tasks.spawn(Arc::clone(&forwarder).accept(listener));
        tasks.spawn(Arc::clone(&forwarder).send_all());
        Ok((Running { interface, forwarder, peers: BTreeMap::new(), tasks }, port))
    }
}

#[async_impl]
impl NetworkBackend for Tls {
    fn name(&self) -> &'static str {
        "tls"
    }

    async fn open(&self, own: &PeerNode) -> Result<String, String> {
        self.close();
        let (running, port) = self.start(own).await.map_err(|error| error.to_string())?;
        *self.running.lock() = Some(running);
        let backend_data = BackendData {
            certificate: ByteString(self.certificate.clone()),
            port,
            version: VERSION,
        };
        serde_json::to_string(&backend_data).map_err(|error| error.to_string())
    }

    async fn reach(&self, peers: &[PeerNode]) -> Result<Option<String>, String> {
        let forwarder = self.running.lock().as_ref().map(|running| Arc::clone(&running.forwarder));
        let forwarder = forwarder.ok_or("the backend is not open")?;
        // Something else may have deleted the interface.
        let keep = move || Tunnel::keep(forwarder.packets.get_ref(), forwarder.pods.subnet());
        let kept = spawn_blocking(keep).await;
        let kept = kept.ok_or("checking the tunnel interface failed, see the agent's log")?;
        kept.map_err(|error| error.to_string())?;
        let mut running = self.running.lock();
        let running = running.as_mut().ok_or("the backend is not open")?;
        running.reach(peers);
        Ok(Some(running.interface.clone()))
    }

    fn as_tls(&self) -> Option<&Tls> {
        Some(self)
    }

    fn close(&self) {
        self.running.lock().take();
    }
}

impl Running {
    /// Connects to these nodes and disconnects from all others. Connections to unchanged nodes stay
    /// open.
    fn reach(&mut self, nodes: &[PeerNode]) {
        let mut former = std::mem::take(&mut self.peers);
        for node in nodes {
            let backend_data = match BackendData::parse(&node.backend_data) {
                Ok(backend_data) => backend_data,
                Err(reason) => {
                    tracing::warn!(node = node.name, reason, "the backend tls ignores a node");
                    continue;
                }
            };
            let beside = nodes.iter().filter(|other| other.address == node.address);
            let sources: Vec<PodAddresses> = beside.map(|other| other.pods).collect();
            let peer = Peer::new(node.clone(), backend_data, sources);
            let entry = match former.remove(&node.name) {
                Some(known) if known.0.is_same(&peer) => known,
                changed => {
                    changed.iter().for_each(|(former, _)| former.hang_up());
                    let peer = Arc::new(peer);
                    let calling = Arc::clone(&self.forwarder).keep_connected(Arc::clone(&peer));
                    (peer, spawn(calling))
                }
            };
            self.peers.insert(node.name.clone(), entry);
        }
        former.values().for_each(|(peer, _)| peer.hang_up());
        let peers = self.peers.values().map(|(peer, _)| peer);
        self.forwarder
            .verifier
            .replace(peers.clone().map(|peer| peer.certificate.clone()).collect());
        let peers = peers.map(|peer| (peer.node.pods.subnet().first(), Arc::clone(peer)));
        *self.forwarder.peers.write() = peers.collect();
    }
}

/// Forwards packets between the interface and the connections.
struct Forwarder {
    packets: AsyncFd<File>,
    /// The addresses of this node's pods.
    pods: PodAddresses,
    /// The other nodes by the first address of their pod ranges.
    peers: RwLock<BTreeMap<Ipv4Addr, Arc<Peer>>>,
    verifier: PeerVerifier,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    relay: Arc<OnceLock<Arc<dyn Relay>>>,
    clock: SharedClock,
}

impl Forwarder {
    /// Forwards the packets that arrive at the interface.
    async fn send_all(self: Arc<Self>) {
        let mut packet = vec![0; MAX_PACKET_BYTES];
        while let Ok(mut ready) = self.packets.readable().await {
            match ready.try_io(|packets| packets.get_ref().read(&mut packet)) {
                Ok(Ok(length)) => self.send(&packet[..length]),
                Ok(Err(error)) => {
                    tracing::warn!(%error, "cannot read packets from the tunnel interface");
                    self.clock.sleep(READ_RETRY_INTERVAL).await;
                }
                // The wake-up was spurious.
                Err(_) => {}
            }
        }
    }

    fn send(&self, packet: &[u8]) {
        let Some((_, to)) = peer::ends(packet) else { return };
        let peers = self.peers.read();
        let peer = peers.range(..=to).next_back().map(|(_, peer)| peer);
        if let Some(peer) = peer.filter(|peer| peer.node.pods.subnet().contains(to)) {
            peer.send(packet);
        }
    }
}

/// Registers the interface with the runtime, which reports when packets are available.
#[allow(unsafe_code, reason = "the runtime wants to be told that a descriptor stays open")]
fn watched(packets: File) -> io::Result<AsyncFd<File>> {
    // SAFETY: the file owns its descriptor, and nothing replaces or closes it before the file is
    // dropped.
    Ok(unsafe { AsyncFd::register(packets) }?)
}

#[cfg(test)]
mod tests {
    use super::BackendData;

    #[test]
    fn a_peer_without_a_protocol_version_is_refused_with_the_way_to_upgrade() {
        let current = BackendData::parse(r#"{"Certificate":"AQ==","Port":7,"Version":1}"#);
        assert_eq!(current.unwrap().port, 7);
        let refusal = BackendData::parse(r#"{"Certificate":"AQ==","Port":7}"#).unwrap_err();
        assert!(refusal.contains("stop all") && refusal.contains("through 0.5"), "{refusal}");
    }
}
