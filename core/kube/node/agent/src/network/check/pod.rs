//! The stand-in for a pod: a network namespace on the node's bridge, without processes.
//!
//! It stays connected between rounds: other nodes probe it, and each new interface is logged by the
//! kernel and announced to every program that watches the machine's network.

use super::report::{Fault, Reason};
use crate::network::{NetworkManager, NetworkMode};
use quorate_pod_network::Namespace;
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task, spawn, spawn_blocking};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

/// The port at which it accepts connections and closes them: that of the discard protocol. A closed
/// port would not do, because a firewall that rejects a connection looks the same.
pub(super) const PORT: u16 = 9;
/// Pause after a connection could not be accepted, as when the process is out of files.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// Dropping it removes its port from the bridge, which blocks briefly.
#[derive(Debug)]
pub(super) struct CheckPod {
    address: Ipv4Addr,
    shared: Arc<Shared>,
    accepting: Option<Task<()>>,
}

#[derive(Debug)]
struct Shared {
    namespace: Namespace,
    /// Locked while the namespace is connected or disconnected, so that an agent that stops in the
    /// middle leaves no port, which would keep the bridge.
    is_dropped: Mutex<bool>,
}

impl CheckPod {
    /// Connects a new namespace in the same way as a pod's. `None` if the address is no longer spare.
    pub(super) async fn connect(
        manager: &Arc<NetworkManager>,
        address: Ipv4Addr,
        clock: &SharedClock,
    ) -> Result<Option<Self>, Fault> {
        let failed = |error: String| {
            Reason::PodNotConnected.because(format!(
                "a pod cannot be given a network: {error}; 'mini-kube doctor' tells what the \
                 machine lacks"
            ))
        };
        let Some(namespace) = spawn_blocking(Namespace::new).await else { return Ok(None) };
        let namespace = namespace.map_err(|error| failed(error.to_string()))?;
        let shared = Arc::new(Shared { namespace, is_dropped: Mutex::new(false) });
        let mut pod = Self { address, shared: shared.clone(), accepting: None };
        let manager = manager.clone();
        let connected = spawn_blocking(move || shared.connect(&manager, address)).await;
        let Some(connected) = connected.flatten() else { return Ok(None) };
        let listener = connected.and_then(TcpListener::from_std);
        let listener = listener.map_err(|error| failed(error.to_string()))?;
        pod.accepting = Some(spawn(accept(listener, clock.clone())));
        Ok(Some(pod))
    }

    pub(super) fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// Opens a socket in its network.
    pub(super) async fn open<S: Send + 'static>(
        &self,
        open: fn() -> io::Result<S>,
    ) -> io::Result<S> {
        let shared = self.shared.clone();
        let opened = spawn_blocking(move || shared.namespace.run(open)).await;
        opened.unwrap_or_else(|| Err(io::Error::other("opening a socket panicked")))
    }
}

impl Shared {
    fn connect(
        &self,
        manager: &NetworkManager,
        address: Ipv4Addr,
    ) -> Option<io::Result<std::net::TcpListener>> {
        let is_dropped = self.is_dropped.lock();
        let NetworkMode::Own(network) = manager.mode() else { return None };
        if *is_dropped || manager.addresses.lock().spare() != Some(address) {
            return None;
        }
        let listen = || {
            let listener = std::net::TcpListener::bind((address, PORT))?;
            listener.set_nonblocking(true).map(|()| listener)
        };
        let connected = network.connect(&self.namespace, address).map_err(io::Error::other);
        Some(connected.and_then(|()| self.namespace.run(listen)))
    }
}

impl Drop for CheckPod {
    fn drop(&mut self) {
        self.accepting.take();
        *self.shared.is_dropped.lock() = true;
        if let Err(error) = self.shared.namespace.disconnect() {
            tracing::debug!(%error, "cannot disconnect the namespace of the network check");
        }
    }
}

async fn accept(listener: TcpListener, clock: SharedClock) {
    loop {
        if listener.accept().await.is_err() {
            clock.sleep(ACCEPT_PAUSE).await;
        }
    }
}
