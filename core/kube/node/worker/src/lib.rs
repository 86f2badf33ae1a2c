//! A node with a process of its own: an ordinary client of the HTTP API.
//!
//! The nodes of a cluster's own process read its store; here the same agent and service
//! proxy use the API instead: reflectors fill their cache, and writes are requests with the node's own credentials. A
//! node first gets a [`Registration`], and then starts with the executors that the caller has made for it.
//!
//! Invariants: a node reads only what it needs: its own pods, the ConfigMaps, Secrets and claims that they refer to,
//! volumes, Services with their endpoints, its own node object, and the objects behind policies and Ingresses; if
//! servers fail, everything on the node keeps running; nothing reads a cache before it has synced; only the cluster's
//! servers may read logs of pods and run commands in them.
//!
//! # Features
//!
//! - `server`: The API server's end of [`kubelet_api`], which answers requests about pods, wherever they run.

mod adopt;
mod cidrs;
mod duplicate;
mod error;
mod follow;
mod identity;
mod join;
mod joined;
pub mod kubelet_api;
mod network;
mod nodes;
mod pod_cidr;
mod predecessor;
mod range;
mod reflect;
mod remote;
mod retry_log;
mod review;
mod server_release;
mod servers;
mod sources;

pub use adopt::adopt_node;
pub use error::Error;
#[doc(hidden)]
pub use join::own_address;
pub use join::{JoinOptions, Registration, RunningNode};
pub use joined::joined_name;
