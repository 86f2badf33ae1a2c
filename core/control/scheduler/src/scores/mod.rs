//! The built-in scores, one file each.

mod least_allocated;
mod node_affinity;
mod spread;

pub use least_allocated::LeastAllocated;
pub use node_affinity::PreferredNodes;
pub use spread::Spread;
