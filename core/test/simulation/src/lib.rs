//! Runs the instances of an application under crashes, pauses, partitions and upgrades: in one thread, in virtual time,
//! and replayable from a seed.
//!
//! Founding, Raft, its log, state machines and placement are the production code of [`quorate_runtime`]. The network,
//! the clocks and the disks are simulated. Every run checks each [`Invariant`], for the application's own placements.
//!
//! ```no_run
//! use quorate_runtime::{Instance, Policy, Result, Serving};
//! use quorate_simulation::{Application, Process, Simulation};
//!
//! struct Shards;
//!
//! impl Application for Shards {
//!     type Service = Serving;
//!
//!     async fn start(&self, instance: &Instance, _: &Process) -> Result<Serving> {
//!         let shards = instance.placement::<u32, ()>("shards", Policy::new()).await?;
//!         shards.insert_all((0..12).map(|shard| (shard, ()))).await?;
//!         Ok(shards.serve(|assignment| async move {
//!             assignment.acquire().await.revoked().await;
//!             Ok(())
//!         }))
//!     }
//! }
//!
//! Simulation::new(|| Shards).test(1..=10);
//! ```
//!
//! The application must take time and randomness from its [`Process`], and start tasks with
//! [`quorate_runtime::seams::spawn`]: there is no tokio runtime. [`Simulation::test`] fails if a seed does not replay.

// The future that starts an instance contains the futures of every layer below it.
#![recursion_limit = "256"]

mod application;
mod chaos;
mod check;
mod cluster;
mod fault;
mod host;
mod journal;
mod plan;
mod process;
mod report;
mod run;
mod simulation;
mod workload;

pub use application::Application;
pub use fault::Fault;
pub use process::Process;
pub use report::{Counts, Invariant, Report, Violation};
pub use simulation::Simulation;
