//! An HTTP server for the Kubernetes API, over any store and any registry of kinds.
//!
//! Place: above `quorate-resources`, which validates and stores the objects of every request, and beside the
//! controllers. [`Api`] handles requests without a socket; [`Server`] listens on one. Kinds are data: only a
//! few are known here, namely those with requests of their own (binding and eviction of pods, service account
//! tokens, reviews), and roles with their bindings. [`Api::new`] alone allows every request; [`access`] adds
//! authentication and authorization, [`pki`] creates certificates.
//! With the feature `dashboard`, [`Server`] also answers browsers at `/dashboard/`.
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

pub mod access;
mod admission;
mod api;
pub mod audit;
mod backlog;
mod body;
mod body_error;
mod browser;
mod call;
mod components;
mod connection_table;
mod conversion;
mod cpu_pool;
mod cpu_share;
#[cfg(feature = "dashboard")]
mod dashboard;
#[cfg(not(feature = "dashboard"))]
#[path = "dashboard/absent.rs"]
mod dashboard;
mod decoded_body;
mod discovery;
mod dry_run;
mod failure;
mod fair_semaphore;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod gzip;
mod health;
#[cfg(feature = "kube")]
mod in_process;
mod kubeconfig;
mod large_body;
mod leader;
mod logs;
mod media;
mod metrics;
mod node_proxy;
mod offload;
mod openapi;
mod outbound;
mod paths;
pub mod pki;
mod protobuf;
mod query;
mod range_version;
mod range_watcher;
mod rate_limit;
mod reply;
mod route;
mod select;
mod served;
mod served_version;
mod server;
mod service;
mod streams;
mod table;
#[cfg(target_os = "linux")]
mod time_slice;
mod tls;
mod usage;
mod verbs;
mod wakeups;
mod watch_cache;
mod workers;

pub use admission::Webhooks;
pub use api::Api;
pub use body_error::abort_on_error;
pub use kubeconfig::{Kubeconfig, KubeconfigUser};
pub use logs::{LogQuery, PodLogs};
pub use outbound::PodReach;
pub use paths::{PathReply, PathRequest, Paths};
pub use reply::ResponseBody;
pub use server::{Server, ServerOptions};
pub use streams::{
    Duplex, PodCommand, PodConnection, PodInput, PodOutput, PodResize, PodSession, PodStreamError,
    PodStreams, TerminalSize,
};
pub use tls::{ServerTls, TlsError};
