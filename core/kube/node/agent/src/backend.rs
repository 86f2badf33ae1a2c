//! Network backends, which carry packets between pods on different machines. They apply to pods
//! that have networks of their own.
//!
//! | backend | how packets travel |
//! |---|---|
//! | [`HostGateway`] | plain routes through the nodes' addresses, for machines in one network |
//! | [`WireGuard`] | encrypted by the kernel |
//! | [`Tls`] | encrypted by the agents, for kernels without WireGuard; by a [`Relay`] if neither can dial the other |
//!
//! Each node publishes its backends in its Node object. Two nodes use the first backend of their
//! lists that they have in common, or the next one while that gets no answer. Without one, they
//! exchange no packets, and never fall back to an unencrypted route. If plain routes come first,
//! the other backends are opened only once a node needs them.

mod choice;
pub(crate) mod ports;
mod tls;
mod wireguard;

pub use choice::Backend;
pub use tls::Tls;
pub use wireguard::WireGuard;

use crate::PodAddresses;
use async_trait::async_trait;
use quorate_http::Io;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::io;
use std::net::Ipv4Addr;

/// A node as other nodes reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerNode {
    /// The node's name.
    pub name: String,
    /// The address of its machine, or of the NAT that leads there. Several nodes may share a machine.
    pub address: Ipv4Addr,
    /// The addresses of its pods.
    pub pods: PodAddresses,
    /// The text that [`NetworkBackend::open`] returned on that node; empty for the node itself.
    pub backend_data: String,
}

/// A way to carry packets between nodes. Nodes that run in one process may share a backend.
#[async_trait]
pub trait NetworkBackend: Debug + Send + Sync + 'static {
    /// A name such as `wireguard`, by which nodes find out whether they have this backend in
    /// common.
    fn name(&self) -> &'static str;

    /// Prepares the backend for a node. It may be called again when the node's addresses change.
    /// Returns what other nodes need to know to reach this one: a short text, which is published in
    /// the Node object and therefore not secret.
    ///
    /// # Errors
    /// Why this backend does not work on this machine.
    async fn open(&self, own: &PeerNode) -> Result<String, String>;

    /// Connects to these nodes on other machines, and disconnects from all others. Returns the
    /// network interface that leads to their pods, or `None` if they are reached through the
    /// addresses of their machines. It is called after every change and also periodically.
    ///
    /// # Errors
    /// Why none of the nodes can be reached.
    async fn reach(&self, peers: &[PeerNode]) -> Result<Option<String>, String>;

    /// The names of those among these nodes that do not answer. Their packets take the next backend
    /// that encrypts, so both nodes have to come to the same result. It is called every few seconds.
    async fn silent_peers(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    #[doc(hidden)]
    fn as_tls(&self) -> Option<&Tls> {
        None
    }

    /// Called when the agent stops. Whatever pods that keep running need may stay.
    fn close(&self) {}
}

/// Connects the backends [`Tls`] of nodes that cannot dial each other. It is not trusted.
#[async_trait]
pub trait Relay: Debug + Send + Sync + 'static {
    /// Opens a stream whose other end the node gets in [`Agent::accept_relayed`](crate::Agent::accept_relayed).
    ///
    /// # Errors
    /// The node is not reached in time.
    async fn connect(&self, node: &str) -> io::Result<Box<dyn Io>>;
}

/// Plain routes through the addresses of the nodes, which have to be in one network. Flannel uses
/// the same name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HostGateway;

impl HostGateway {
    pub(crate) const NAME: &str = "host-gw";
}

#[quorate_macros::async_impl]
impl NetworkBackend for HostGateway {
    fn name(&self) -> &'static str {
        Self::NAME
    }

    async fn open(&self, _: &PeerNode) -> Result<String, String> {
        Ok(String::new())
    }

    async fn reach(&self, _: &[PeerNode]) -> Result<Option<String>, String> {
        Ok(None)
    }
}
