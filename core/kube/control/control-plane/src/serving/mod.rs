//! Serves the Kubernetes API of a cluster over HTTP, for `kubectl`, nodes and pods.
//!
//! `quorate-server` itself knows neither certificates on disk nor data directories.
//!
//! ```text
//! ServeOptions
//!   BoundServer     address taken, certificates read     before anything runs, so that mistakes show at once
//!   RunningServer   requests are answered                once the cluster has started
//!
//! <data>/kubeconfig    the administrator's, for kubectl
//! <data>/pki/          with TLS and without peers: authority, key of service accounts, certificates
//! <data>/join-token    with TLS: by which nodes of other processes join; its object is in the API
//! <data>/server-token  if servers join with a token: the one for any number of them
//! ```
//!
//! Invariants: a server that other machines can reach requires credentials; a cluster whose API cannot be served does
//! not run; the API stops before the parts that it uses.

mod access;
mod api_services;
mod audit;
mod bound;
mod bundle;
mod certificate;
mod credentials;
mod error;
mod explain;
mod front_proxy;
mod keys;
mod machine;
mod network;
mod options;
mod pod_api;
mod renewal;
mod running;
mod servers;
mod service;
mod socket;
mod storage;
mod stored;
mod system_objects;
mod traffic;

pub use bound::BoundServer;
pub use credentials::ClusterCredentials;
pub use error::{Cause, Error};
pub use explain::ExplainPaths;
pub use keys::{NodeKeys, keep_tls_after_restore};
pub use machine::{default_address, node_address};
pub use network::NetworkPaths;
pub use options::{ServeOptions, TlsFiles};
pub use pod_api::{PodApi, create_account_token, serve_pods};
pub use running::RunningServer;
pub use servers::Servers;
pub use service::ApiService;
pub use storage::{Reserve, Storage};
pub use traffic::write_traffic;
