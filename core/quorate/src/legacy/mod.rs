//! What exists only so that programs of earlier releases keep compiling.

mod cluster_builder;
#[cfg(feature = "worker")]
pub(crate) mod node_endpoints;
#[cfg(feature = "worker")]
mod worker_builder;
