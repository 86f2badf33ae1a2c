//! Pods, nodes and their placement rules, as the scheduler and its plugins read them.

mod gang;
mod node;
mod nomination;
pub mod placement;
mod pod;
mod refusal;
pub(crate) mod state;

pub use gang::Gang;
pub use node::NodeInfo;
pub use nomination::Nomination;
pub use pod::PodInfo;
pub use refusal::{Refusal, Unschedulable};
pub use state::ClusterState;
