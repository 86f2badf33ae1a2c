//! The built-in filters, one file each.

mod fit;
mod node_affinity;
mod pod_affinity;
mod ready;
mod runtime_class;
mod selector;
mod standalone;
mod taints;
mod topology_spread;
mod volumes;

pub use fit::Fit;
pub(crate) use node_affinity::AddedAffinity;
pub use node_affinity::NodeAffinity;
pub use pod_affinity::PodAffinity;
pub use ready::Ready;
pub use runtime_class::{RUNTIME_LABEL_PREFIX, RuntimeClass};
pub use selector::NodeSelector;
pub use taints::Taints;
pub use topology_spread::TopologySpread;
pub use volumes::Volumes;
