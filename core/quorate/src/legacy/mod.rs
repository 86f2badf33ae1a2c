//! What exists only so that programs of earlier releases keep compiling.

mod cluster;
mod cluster_builder;
#[cfg(feature = "worker")]
pub(crate) mod node_endpoints;
mod node_settings;
mod operations;
#[cfg(feature = "worker")]
mod worker;
#[cfg(feature = "worker")]
mod worker_builder;
