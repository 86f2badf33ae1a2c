//! Nodes that exist only as objects: see [`ClusterBuilder::simulated_nodes`](crate::ClusterBuilder::simulated_nodes).

#[doc(inline)]
pub use quorate_simulated::PodBehavior;
