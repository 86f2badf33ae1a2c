//! An HTTP server for the Kubernetes API, over any store and any registry of kinds.
//!
//! [`Api`] handles requests without a socket; [`Server`] listens on one. Kinds are data: only a few are known here,
//! namely those with requests of their own (binding and eviction of pods, service account tokens, reviews), and roles
//! with their bindings. [`Api::new`] alone allows every request; [`access`] adds authentication and authorization,
//! [`pki`] creates certificates. With the feature `dashboard`, [`Server`] also answers browsers at `/dashboard/`.
//!
//! A part uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `protocol` | reads requests, writes responses, and shares the server among clients |
//! | `outbound` | connects to pods, webhooks and other servers |
//! | `served` | knows the kinds that are served, with their discovery, OpenAPI and watch caches |
//! | `pki`, `access`, `audit` | decide who asks and whether they may, and record that |
//! | `metrics` | counts requests |
//! | `handlers` | answers authorized requests: verbs, admission webhooks, streams, proxies |
//! | `api` | leads a request through its stages |
//! | `dashboard`, `server`, `clients`, `fuzz` | bring requests in, from sockets and from the same process |
//!
//! Invariants: every error is reported as a `Status` that names the object and the field; a failed request
//! has written nothing; all pages of a list are read at one revision; a watch reports every change exactly
//! once.
//!
//! ```
//! use quorate_resources::Objects;
//! use quorate_seams::Seams;
//! use quorate_server::{Api, Server};
//! use quorate_store::MemoryStore;
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! let seams = Seams::system();
//! let store = MemoryStore::new(seams.clock.clone());
//! let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
//! let server = Server::start(Api::new(objects), "127.0.0.1:0").await?;
//! println!("kubectl --server http://{} get pods", server.address());
//! server.stop().await;
//! # Ok::<(), std::io::Error>(()) }).unwrap();
//! ```
//!
//! # Features
//!
//! - `dashboard`: A page at /dashboard/ that shows the cluster, and why pods do not run.
//! - `fuzzing`: Entry points for Quorate's fuzz targets.
//! - `kube`: A client of kube-rs on the API, without a network.

pub mod access;
mod api;
pub mod audit;
mod clients;
#[cfg(feature = "dashboard")]
mod dashboard;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod handlers;
mod metrics;
mod outbound;
pub mod pki;
mod protocol;
mod served;
mod server;

pub use api::Api;
pub use clients::kubeconfig::{Kubeconfig, KubeconfigUser};
pub use handlers::admission::Webhooks;
pub use handlers::aggregation::{Aggregator, AggregatorError};
pub use handlers::endpoints::logs::{LogQuery, PodLogs};
pub use handlers::endpoints::paths::{PathReply, PathRequest, Paths};
pub use handlers::streams::tunnel::{NodeTunnels, TunnelRequest, TunnelSession};
/// The version of kube-rs whose client [`Api::client`] returns.
#[cfg(feature = "kube")]
pub use kube;
pub use outbound::PodReach;
pub use outbound::{
    Duplex, PodCommand, PodConnection, PodInput, PodOutput, PodResize, PodSession, PodStreamError,
    PodStreams, TerminalSize,
};
pub use protocol::response::body_error::abort_on_error;
pub use protocol::response::reply::ResponseBody;
pub use server::tls::{ServerTls, TlsError};
pub use server::{Server, ServerOptions};

/// An error whose cause is kept for its text alone.
type BoxError = Box<dyn std::error::Error + Send + Sync>;
