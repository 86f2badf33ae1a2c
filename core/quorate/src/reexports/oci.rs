//! Pods as containers without a daemon: see [`ClusterBuilder::oci`](crate::ClusterBuilder::oci).

#[doc(hidden)]
pub use quorate_oci::Former;
#[doc(inline)]
pub use quorate_oci::{ImageSources, OciExecutor, OciOptions};
