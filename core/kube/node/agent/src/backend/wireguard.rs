//! A network backend based on the kernel's WireGuard. Its interface outlives the agent, as pods do.

use super::{NetworkBackend, PeerNode};
use crate::Ports;
use quorate_kinds::k8s_openapi::ByteString;
use quorate_macros::async_impl;
use quorate_pod_network::{WireGuard as Interface, WireGuardPeer};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, SharedRandom, SystemClock, spawn_blocking};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::time::Duration;

/// How long a new peer has for its first handshake, which is tried every five seconds.
const FIRST_HANDSHAKE: Duration = Duration::from_secs(8);
/// Keys last three minutes, and the next keepalive renews them.
const MAX_HANDSHAKE_SECONDS: i64 = 240;

/// A backend in which the kernel encrypts the packets. All nodes on a machine share one interface
/// and its private key, which never leaves the machine.
#[derive(Debug)]
pub struct WireGuard {
    random: SharedRandom,
    ports: Ports,
    interface: Mutex<Option<Interface>>,
    /// Since when each node is a peer, by its name and key.
    peers: Mutex<Peers>,
    /// The kernel's clock, which dates the handshakes.
    clock: SharedClock,
}

type Peers = BTreeMap<(String, [u8; 32]), Monotonic>;

/// What a node publishes so that others can reach its machine.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BackendData {
    public_key: ByteString,
    port: u16,
}

impl WireGuard {
    /// Takes the source of randomness for private keys.
    #[must_use]
    pub fn new(random: SharedRandom) -> Self {
        Self {
            random,
            ports: Ports::default(),
            interface: Mutex::default(),
            peers: Mutex::default(),
            clock: SystemClock::shared(),
        }
    }

    /// Listens on the port that these settings have for the backend.
    #[must_use]
    pub fn ports(self, ports: Ports) -> Self {
        Self { ports, ..self }
    }
}

#[async_impl]
impl NetworkBackend for WireGuard {
    fn name(&self) -> &'static str {
        "wireguard"
    }

    async fn open(&self, own: &PeerNode) -> Result<String, String> {
        let mut secret = [0; 32];
        for part in secret.chunks_exact_mut(8) {
            part.copy_from_slice(&self.random.next_u64().to_ne_bytes());
        }
        let (pods, address, ports) = (own.pods.subnet(), own.address, self.ports.for_wireguard());
        let opened =
            spawn_blocking(move || Interface::open_on(pods, address, &secret, &ports)).await;
        let opened = opened.ok_or("opening the WireGuard interface failed, see the agent's log")?;
        let interface = opened.map_err(|error| error.to_string())?;
        let public_key = ByteString(interface.public_key().to_vec());
        let backend_data = BackendData { public_key, port: interface.port() };
        *self.interface.lock() = Some(interface);
        serde_json::to_string(&backend_data).map_err(|error| error.to_string())
    }

    async fn reach(&self, peers: &[PeerNode]) -> Result<Option<String>, String> {
        let interface = self.interface.lock().clone().ok_or("the backend is not open")?;
        let (name, machines) = (interface.name().to_owned(), machines(peers));
        let set = spawn_blocking(move || interface.set_peers(&machines)).await;
        let set = set.ok_or("setting the WireGuard peers failed, see the agent's log")?;
        let (mut known, now) = (self.peers.lock(), self.clock.now());
        let peers = peers.iter().filter_map(|it| Some((it.name.clone(), key(&it.backend_data)?.0)));
        *known =
            peers.map(|peer| (peer.clone(), known.get(&peer).copied().unwrap_or(now))).collect();
        set.map_err(|error| error.to_string()).map(|()| Some(name))
    }

    async fn silent_peers(&self) -> BTreeSet<String> {
        let interface = self.interface.lock().clone();
        let handshakes = spawn_blocking(move || interface?.handshakes().ok()).await.flatten();
        let now = (self.clock.now(), self.clock.wall().as_secs());
        silent(&self.peers.lock(), &handshakes.unwrap_or_default(), now)
    }
}

/// The nodes whose handshake is overdue.
fn silent(
    peers: &Peers,
    handshakes: &BTreeMap<[u8; 32], i64>,
    (now, wall): (Monotonic, i64),
) -> BTreeSet<String> {
    let overdue = peers.iter().filter(|((_, key), since)| {
        now - **since > FIRST_HANDSHAKE
            && handshakes.get(key).is_some_and(|last| wall - last > MAX_HANDSHAKE_SECONDS)
    });
    overdue.map(|((name, _), _)| name.clone()).collect()
}

/// The machines of these nodes by their public keys. Nodes that have published an invalid text are
/// skipped.
fn machines(peers: &[PeerNode]) -> BTreeMap<[u8; 32], WireGuardPeer> {
    let mut machines = BTreeMap::new();
    for peer in peers {
        let Some((key, port)) = key(&peer.backend_data) else {
            tracing::warn!(node = peer.name, "ignoring a node without a valid WireGuard key");
            continue;
        };
        let endpoint = SocketAddrV4::new(peer.address, port);
        let new = || WireGuardPeer::new(endpoint, BTreeSet::new());
        let machine: &mut WireGuardPeer = machines.entry(key).or_insert_with(new);
        machine.allowed_ips.insert(peer.pods.subnet());
    }
    machines
}

/// The public key and the port from the text that a node has published.
fn key(backend_data: &str) -> Option<([u8; 32], u16)> {
    let backend_data: BackendData = serde_json::from_str(backend_data).ok()?;
    Some((<[u8; 32]>::try_from(backend_data.public_key.0).ok()?, backend_data.port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_silent_once_its_handshake_is_overdue() {
        let at = |seconds| Monotonic(Duration::from_secs(seconds));
        let all = [
            ("new", 1, 995, 0),
            ("never", 2, 980, 0),
            ("reached", 3, 0, 4800),
            ("lost", 4, 0, 4700),
        ];
        let peers = all.map(|(name, key, since, _)| ((name.to_owned(), [key; 32]), at(since)));
        let handshakes = all.map(|(_, key, _, last)| ([key; 32], last));
        assert_eq!(
            Vec::from_iter(silent(&peers.into(), &handshakes.into(), (at(1000), 5000))),
            ["lost", "never"]
        );
    }

    #[test]
    fn nodes_of_one_machine_share_its_key() {
        let node = |third: u8, backend_data: &str| PeerNode {
            name: format!("node-{third}"),
            address: [192, 168, 7, 2].into(),
            pods: crate::PodAddresses::new([10, 20, third, 0].into(), 24).unwrap(),
            backend_data: backend_data.to_owned(),
        };
        let backend_data = BackendData { public_key: ByteString(vec![7; 32]), port: 51820 };
        let backend_data = serde_json::to_string(&backend_data).unwrap();
        let short = r#"{"PublicKey":"AAAA","Port":1}"#;
        let nodes = [node(3, &backend_data), node(4, &backend_data), node(5, ""), node(6, short)];
        let found = machines(&nodes);
        assert_eq!(found.len(), 1);
        let machine = &found[&[7; 32]];
        assert_eq!(machine.endpoint, "192.168.7.2:51820".parse().unwrap());
        assert_eq!(machine.allowed_ips, nodes[..2].iter().map(|it| it.pods.subnet()).collect());
    }
}
