//! Tunnels: a node keeps a connection to each server, in which the server opens streams to it.
//!
//! ```text
//! node ── TLS, upgraded ──► server          the server's ID in eight bytes, then HTTP/2 with the server as the client
//!      ◄── POST /kubelet ── this or another server
//!      ◄── POST /network ── another node, relayed
//! ```
//!
//! Invariants: a stream carries the same TLS session as a direct connection to that port would, so nobody trusts a
//! tunnel or a relay; only servers open streams, and only to these two ports; a stream that is not read holds up no other.

mod connection;
mod dialer;
#[cfg(feature = "server")]
mod requests;
mod stream;
mod table;

pub(crate) use dialer::keep_open;
pub(crate) use stream::Accept;
pub use table::Tunnels;

use quorate_api_client::{Call, Channel};
use quorate_http::Io;
use std::io;
use std::time::Duration;

const PATH: &str = "/quorate/tunnel";
const PROTOCOL: &str = "quorate-tunnel";
/// The time limit for a new stream. It is enough for a node to find out that its NAT has forgotten the tunnel.
const OPEN_TIMEOUT: Duration = Duration::from_secs(25);

/// What a stream leads to on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Kubelet,
    /// The network backend `tls`.
    Network,
}

impl Port {
    fn name(self) -> &'static str {
        match self {
            Self::Kubelet => "kubelet",
            Self::Network => "network",
        }
    }

    fn named(name: &str) -> Option<Self> {
        [Self::Kubelet, Self::Network].into_iter().find(|port| port.name() == name)
    }
}

/// Asks a server for a stream to a node.
async fn through(server: Channel, call: Call) -> io::Result<Box<dyn Io>> {
    let stream = server.upgrade(&call.timeout(OPEN_TIMEOUT), PROTOCOL).await;
    Ok(Box::new(stream.map_err(io::Error::other)?))
}

#[cfg(test)]
pub(crate) mod tests;
