//! Pods as containers of a Docker Engine: see [`ClusterBuilder::docker`](crate::ClusterBuilder::docker).

#[doc(inline)]
pub use quorate_docker::{DockerExecutor, DockerOptions, PullPolicy, uninstall};
