//! The scheduler: pure functions that place pods on nodes, and a loop that writes the bindings.
//!
//! [`SchedulerProfile::plan_objects`] knows nothing of stores, clocks or tasks; [`Scheduler`] connects it to
//! the cache and commits a batch of bindings in one transaction, fenced with the leader's term.
//!
//! Applications add a [`Plugin`] to a [`SchedulerProfile`], or wrap a [`BuiltIn`] one.
//!
//! Invariants: a plan never over-commits a node, not even within one batch; the same state and pods
//! lead to the same plan; for every pod that is not placed, the reason of every node is reported.

mod amounts;
mod built_in;
mod cluster;
mod demand;
mod driver;
mod entry;
mod error;
mod explain;
mod framework;
mod legacy;
mod model;
mod plan;
mod planner;
mod plugins;
mod progress;
mod queue;
mod set_aside;
mod signature;
mod volumes;

pub use amounts::Amounts;
pub use built_in::{BuiltIn, BuiltInState};
pub use driver::{Scheduler, SchedulerOptions};
pub use error::Error;
pub use explain::{Explanation, NodePoints, explain};
pub use framework::{
    NodeView, Permit, Plugin, PodView, Refusal, SchedulerProfile, ScoringStrategy,
};
#[expect(deprecated, reason = "they are released")]
pub use legacy::{
    Decision, Filter, Judge, NodeFilter, PreFilter, Profile, Room, Score, filters, plan, scores,
};
pub use model::{ClusterState, Gang, NodeInfo, Nomination, PodInfo, placement};
pub use plan::{Planned, Unschedulable};
pub use volumes::volume_fits;
