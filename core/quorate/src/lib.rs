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
//! # Parts
//!
//! Programs start with [`Cluster::builder`]. Each part also works without the others: [`store`] (the store's interface
//! and an in-memory implementation), [`coordination`] (maps, locks and elections on a store),
//! [`resources`] (objects in a store), [`reconcile`] (reconcilers without pods),
//! [`scheduler`] (a pure function), [`agent`] and [`executor`] (nodes), [`network`] (the service proxy).
//!
//! There is no global state: several clusters can run in one process. Everything that a cluster starts stops with it,
//! except pods: they keep running, and the next start adopts them.

mod addon;
#[cfg(feature = "server")]
mod admin;
mod builder;
mod cluster;
mod error;
mod handle;
mod maintenance;
mod members;
mod node;
mod paths;
pub mod prelude;
mod range;
mod run;
#[cfg(feature = "server")]
mod serve;
#[cfg(feature = "worker")]
mod worker;

pub use builder::ClusterBuilder;
pub use cluster::Cluster;
pub use error::{Error, Result};
pub use handle::Handle;
pub use maintenance::{Maintenance, StoreSize};
pub use node::{NodeContext, NodeTiming};
pub use quorate_agent::backend::Backend;
pub use quorate_embedded::MemberTiming;
pub use quorate_macros::{Kind, Schema, main};
pub use run::{MainOutput, run};

/// For implementations of [`Reconciler`](reconcile::Reconciler) and other async traits.
pub use async_trait::async_trait;
/// For your own kinds: `#[derive(Serialize, Deserialize)]` with `#[serde(crate = "quorate::serde")]`.
pub use serde;
pub use serde_json::{self, json};

pub use quorate_agent as agent;
pub use quorate_controllers as controllers;
pub use quorate_coordination as coordination;
pub use quorate_doctor as doctor;
pub use quorate_executor as executor;
pub use quorate_kinds as kinds;
pub use quorate_machine as machine;
pub use quorate_network as network;
pub use quorate_reconcile as reconcile;
pub use quorate_resources as resources;
pub use quorate_scheduler as scheduler;
pub use quorate_seams as seams;
pub use quorate_store as store;
pub use quorate_types as types;

#[cfg(any(feature = "process", feature = "wasm"))]
pub use quorate_blobs::BlobStore;
#[cfg(feature = "docker")]
pub use quorate_docker as docker;
#[cfg(feature = "s3")]
pub use quorate_embedded::S3Options;
#[cfg(feature = "oci")]
pub use quorate_oci as oci;
#[cfg(feature = "process")]
pub use quorate_process::{self as process, maybe_shim};
#[cfg(feature = "simulated")]
pub use quorate_simulated as simulated;
#[cfg(feature = "server")]
pub use {
    admin::AdminClient,
    quorate_admin::{IntegrityReport, MemberHash, MemberInfo},
};
#[cfg(feature = "raft")]
pub use {
    builder::BackupInfo,
    quorate_embedded::{BackupSchedule, Peers},
    quorate_member as member,
};
#[cfg(feature = "worker")]
pub use {
    quorate_api_client as client,
    quorate_control_plane::MetricsServer,
    worker::{NodeEndpoints, Worker, WorkerBuilder},
};
#[cfg(feature = "server")]
pub use {
    quorate_ingress as ingress_proxy, quorate_server as server,
    quorate_serving::{ApiService, PodApi, ServeOptions, TlsFiles},
};
