//! The requests that API servers send to nodes about their pods, as to a kubelet: logs, exec, attach and port-forward.
//! Monitoring reads metrics from the same port.
//!
//! A node with a process of its own runs a [`NodeServer`], and API servers call it with
//! a [`NodeClient`]: directly, or through the [`Tunnels`] that nodes open to them.

mod authentication;
mod client;
mod endpoint;
mod error;
mod frame;
mod limits;
#[cfg(feature = "server")]
mod pods;
mod request;
mod review;
mod routes;
mod server;
mod session;
mod tunnel;

pub use authentication::Authenticator;
pub(crate) use authentication::ClusterTrust;
pub use client::NodeClient;
pub use error::NodeError;
#[cfg(feature = "server")]
pub use pods::{Pods, RemoteNodes};
pub use review::TokenReviewer;
pub use server::NodeServer;
pub use tunnel::Tunnels;

/// The annotation of a node that contains the fingerprint of its serving certificate.
pub(crate) const CERTIFICATE: &str = "quorate.dev/agent-certificate";

/// The protocol of upgraded connections between servers and nodes.
const PROTOCOL: &str = "quorate-pod";
