//! The scheduler: pure functions that place pods on nodes, and a loop that writes the bindings.
//!
//! [`SchedulerProfile::plan_objects`] knows nothing of stores, clocks or tasks; [`Scheduler`] connects it to
//! the cache and commits a batch of bindings in one transaction, fenced with the leader's term.
//!
//! Applications add a [`Plugin`] to a [`SchedulerProfile`], or wrap a [`BuiltIn`] one.
//!
//! A part uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `error`, `amounts`, `signature` | errors, sums of resources, and the hashes that tell which pods are interchangeable |
//! | `model` | reads pods and nodes, and describes refusals |
//! | `progress`, `set_aside` | leave out an object at which the scheduler blocks or panics |
//! | `volumes`, `cluster` | keep claims, nodes and pods up to date, with their indexes |
//! | `plugins` | filter and score one node for one pod |
//! | `framework` | calls the plugins of applications, and combines plugins to profiles |
//! | `planner` | chooses nodes, with pod affinity, topology spread, volume binding and preemption |
//! | `built_in` | presents each built-in plugin to one that wraps it |
//! | `metrics` | counts what the scheduler does, for Prometheus |
//! | `queue`, `driver` | order pending pods, plan them, and write their bindings |
//! | `plan`, `explain` | say what the scheduler would do, and why |
//!
//! Invariants: a plan never over-commits a node, not even within one batch; the same state and pods
//! lead to the same plan; for every pod that is not placed, the reason of every node is reported.

mod amounts;
mod built_in;
mod cluster;
mod driver;
mod error;
mod explain;
mod framework;
mod metrics;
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
pub use cluster::ClusterState;
pub use driver::{Scheduler, SchedulerOptions};
pub use error::Error;
pub use explain::{Explanation, NodePoints, explain};
pub use framework::{NodeView, Permit, Plugin, PodView, SchedulerProfile, ScoringStrategy};
pub use metrics::SchedulerMetrics;
pub use model::{Gang, Nomination, Refusal};
pub use plan::Planned;

use model::{NodeInfo, PodInfo, Unschedulable, placement};
