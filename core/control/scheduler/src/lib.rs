//! The scheduler: pure functions that place pods on nodes, and a loop that writes the bindings.
//!
//! [`SchedulerProfile::plan`] knows nothing of stores, clocks or tasks; [`Scheduler`] connects it to
//! the cache and commits a batch of bindings in one transaction, fenced with the leader's term.
//!
//! Applications add a [`Plugin`] to a [`SchedulerProfile`], or wrap a [`BuiltIn`] one. The narrower
//! [`Filter`], [`PreFilter`], [`Score`] and [`Profile`] convert into these.
//!
//! Invariants: a plan never over-commits a node, not even within one batch; the same state and pods
//! lead to the same plan; for every pod that is not placed, the reason of every node is reported.

mod amounts;
mod cluster;
mod demand;
mod driver;
mod entry;
mod error;
mod explain;
pub mod filters;
mod framework;
mod node;
mod nomination;
pub mod placement;
mod plan;
mod planner;
mod plugin;
mod pod;
mod queue;
pub mod scores;
mod set_aside;
mod signature;
mod state;
mod volumes;

pub use amounts::Amounts;
pub use driver::{Scheduler, SchedulerOptions};
pub use error::Error;
pub use explain::{Explanation, NodePoints, explain};
pub use framework::{
    BuiltIn, BuiltInState, Gang, NodeView, Permit, Plugin, PodView, SchedulerProfile,
    ScoringStrategy,
};
pub use node::NodeInfo;
pub use nomination::Nomination;
#[expect(deprecated, reason = "the former name stays usable")]
pub use nomination::Room;
pub use plan::{Decision, Unschedulable, plan};
#[expect(deprecated, reason = "the former name stays usable")]
pub use plugin::Judge;
pub use plugin::{Filter, NodeFilter, PreFilter, Profile, Refusal, Score};
pub use pod::PodInfo;
pub use state::ClusterState;
pub use volumes::volume_fits;
