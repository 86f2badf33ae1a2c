//! How the cluster is doing: one [`Status`], which begins with what is wrong and what to do.
//!
//! ```
//! # #[tokio::main] async fn main() -> quorate_runtime::Result<()> {
//! let instance = quorate_runtime::Instance::in_memory().start().await?;
//! for problem in instance.status().await.problems {
//!     println!("{}. {}.", problem.what, problem.advice);
//! }
//! # instance.shutdown().await }
//! ```
//!
//! Nothing is stored for it. An instance takes its own `report`, and asks the members of the store for theirs (`survey`). It joins
//! these (`instance_list`), adds its copies of placements and workloads (`work`), and looks for problems (`diagnosis`).
//!
//! Invariant: a status needs neither a leader nor a majority, and takes a bounded time.

#[cfg(feature = "raft")]
mod diagnosis;
#[cfg(feature = "raft")]
mod events;
#[cfg(all(feature = "raft", feature = "http"))]
mod http;
#[cfg(feature = "raft")]
mod instance_list;
#[cfg(feature = "raft")]
mod metrics;
#[cfg(feature = "raft")]
mod monitor;
#[cfg(feature = "raft")]
mod program;
mod report;
#[cfg(feature = "raft")]
mod survey;
mod types;
#[cfg(feature = "raft")]
mod work;

#[cfg(all(feature = "raft", feature = "http"))]
pub use http::MonitorService;
#[cfg(feature = "raft")]
pub use monitor::Monitor;
pub use types::{
    Event, InstanceState, InstanceStatus, MachineStatus, Phase, PlacementStatus, Problem,
    ReconcilerStatus, Role, Severity, Status, StoreStatus, WorkloadSummary,
};

#[cfg(all(feature = "raft", feature = "http"))]
pub(crate) use http::{Listeners, Token};
#[cfg(feature = "raft")]
pub(crate) use {events::keep_elections, monitor::Subject, survey::name_at};
