//! The control plane beside each store member: a warm cache, the controllers and the scheduler.
//!
//! `quorate` starts one for each member.
//!
//! Invariant: every member has a control plane, but only the one beside the leader is active. A write of a deposed one
//! carries the old term, and the store rejects it.
//!
//! # Features
//!
//! - `metrics-server`: Metrics for autoscalers from a server of the custom and external metrics APIs.
//! - `server`: Serves the cluster's API, and the maintenance of its store.

#[cfg(feature = "server")]
pub mod admin;
mod application;
mod control_plane;
mod controllers;
#[cfg(feature = "metrics-server")]
mod metrics_server;
mod node_timing;
mod plugins;
mod scheduling;
#[cfg(feature = "server")]
pub mod serving;
mod store_full;

pub use application::{unknown_watch, with_extension};
pub use control_plane::ControlPlane;
pub use controllers::Controllers;
#[cfg(feature = "metrics-server")]
pub use metrics_server::MetricsServer;
pub use node_timing::NodeTiming;
pub use plugins::Plugins;
pub use scheduling::Scheduling;
