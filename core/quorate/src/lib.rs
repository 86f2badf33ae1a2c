#![doc = include_str!("../README.md")]
// The future that starts a member contains the futures of every layer below it.
#![recursion_limit = "256"]
#![cfg_attr(docsrs, feature(doc_cfg))]
#![cfg_attr(
    not(all(feature = "process", feature = "raft", feature = "server")),
    allow(
        dead_code,
        reason = "what only a feature uses is checked in the build that has them all"
    )
)]
//!
//! # Where to start
//!
//! | to | use |
//! |---|---|
//! | start a cluster, on one machine or several | [`ClusterBuilder`] |
//! | use it from the rest of your program | [`Handle`] |
//! | read and write objects; add a kind and its controller | [`resources`], [`kinds`], [`reconcile`] |
//! | replicate state of your own | [`machine`], [`coordination`], [`store`] |
//! | keep tables, place items of your own, and reconcile rows | [`Handle::instance`], [`runtime`] |
//! | run a program and get its output | [`executor::Job`] |
//! | change where and how pods run | [`scheduler`], [`executor`] |
//! | back up, and change members | [`Maintenance`] |
//! | restore, check a machine, or clean up after a program | [`Offline`] |
//!
//! Most programs need no more than these and the [`prelude`]. The other modules are the parts from which a cluster is
//! built: look there when a setting takes one of their types, or to replace a part.
//!
//! Programs that the manual and the examples show keep compiling in later releases. Any other item may change from one
//! release to the next.
//!
//! There is no global state: several clusters can run in one process. Everything that a cluster starts stops with it,
//! except pods: they keep running, and the next start adopts them.
//!
//! # Features
//!
//! A program that serves the API, joins a cluster or otherwise uses TLS needs `ring` or `aws-lc-rs`, unless the program
//! installs a provider for rustls itself.
//!
//! - `raft` (default): Replicated store: openraft, RocksDB and gRPC.
//! - `ring`: TLS by rustls' provider for *ring*.
//! - `aws-lc-rs`: TLS by rustls' provider for AWS-LC. It wins over `ring`.
//! - `s3`: Backups to S3, and restores from there.
//! - `process` (default): Pods as plain processes.
//! - `wasm`: Pods as WebAssembly: wasmtime.
//! - `oci`: Pods as containers without a daemon, by crun or runc.
//! - `plugins`: Stock CSI drivers and device plugins, at the sockets of a kubelet.
//! - `docker`: Pods as containers of a Docker Engine.
//! - `server`: The Kubernetes API over HTTP, for kubectl: TLS, certificates, service accounts and roles; Ingresses;
//!   servers and nodes that join with a token.
//! - `dashboard`: A page at /dashboard/ of the API: nodes, workloads, logs, terminals, and why a pod does not run.
//! - `kube`: A client of kube-rs for the cluster, without a network.
//! - `simulated`: Simulated nodes, thousands if need be, which exist only as objects.
//! - `worker`: A node with a process of its own, which is a client of the HTTP API.

mod addon;
#[cfg(feature = "server")]
mod admin;
#[cfg(any(feature = "process", feature = "wasm"))]
mod blobs;
mod builder;
mod cluster;
mod component;
pub mod doctor;
mod error;
mod handle;
mod jobs;
mod maintenance;
mod node;
mod paths;
pub mod prelude;
mod range;
mod reexports;
mod run;
#[cfg(feature = "server")]
mod serve;
#[cfg(feature = "worker")]
mod tls;
#[cfg(feature = "worker")]
mod worker;

pub use builder::{ClusterBuilder, NetworkConfig, Offline, StoreConfig};
pub use cluster::Cluster;
pub use component::Component;
pub use error::{Error, Result};
pub use handle::{Handle, LeaderChange, WatchEvent};
pub use jobs::PodRunner;
pub use maintenance::Maintenance;
pub use node::{NodeConfig, NodeContext, NodeTiming, maybe_wasm_worker};
pub use quorate_agent::backend::Backend;
pub use quorate_embedded::MemberTiming;
pub use quorate_macros::{Kind, Schema, main};
pub use quorate_runtime::StoreSize;
pub use reexports::*;
pub use run::{MainOutput, run};

/// For implementations of [`Reconciler`](reconcile::Reconciler) and other async traits.
#[doc(no_inline)]
pub use async_trait::async_trait;
/// For your own kinds: `#[derive(Serialize, Deserialize)]` with `#[serde(crate = "quorate::serde")]`.
pub use serde;
#[doc(no_inline)]
pub use serde_json::{self, json};

#[doc(inline)]
pub use quorate_runtime as runtime;

#[cfg(all(feature = "worker", any(feature = "process", feature = "wasm")))]
pub use blobs::client::BlobClient;
#[cfg(feature = "server")]
pub use quorate_control_plane::serving::{
    ApiService, ClusterCredentials, PodApi, ServeOptions, TlsFiles,
};
#[cfg(feature = "s3")]
pub use quorate_embedded::{S3Credentials, S3Options};
#[cfg(feature = "process")]
pub use quorate_process::maybe_shim;
#[cfg(feature = "server")]
pub use {
    admin::AdminClient,
    quorate_control_plane::admin::{IntegrityReport, MemberHash, MemberInfo},
};
#[cfg(any(feature = "process", feature = "wasm"))]
pub use {blobs::store::BlobStore, quorate_images::Digest};
#[cfg(feature = "raft")]
pub use {
    builder::BackupInfo,
    quorate_embedded::{BackupSchedule, Peers},
};
#[cfg(feature = "worker")]
pub use {
    quorate_control_plane::MetricsServer,
    worker::{Worker, WorkerBuilder},
};
