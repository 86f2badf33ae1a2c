//! Services, batch jobs and cron jobs, which the instances' supervisors keep running.
//!
//! ```
//! use quorate_runtime::executor::{FnExecutor, Job};
//! use quorate_runtime::workloads::{SupervisorOptions, Workload, WorkloadState};
//!
//! # #[tokio::main] async fn main() -> quorate_runtime::Result<()> {
//! let dir = tempfile::tempdir()?;
//! let functions = FnExecutor::new("function", |_call| std::future::pending());
//! let supervisor = SupervisorOptions::new(dir.path()).executor(functions);
//! let instance = quorate_runtime::Instance::in_memory().supervisor(supervisor).start().await?;
//!
//! let workloads = instance.workloads().await?;
//! workloads.apply(&Workload::service("web", Job::new("web:1")).replicas(3)).await?;
//! workloads.wait_for("web", |status| status.state == WorkloadState::Ready).await?;
//! # instance.shutdown().await }
//! ```
//!
//! Workloads are rows of a state machine, and so are their *allocations*: each binds one replica, or one try of a
//! batch job, to one supervisor. The leader creates, stops and deletes allocations. Each instance makes its supervisor
//! follow its own, and reports how they do. Allocations are not grants: they outlive leases and processes.
//!
//! Invariants:
//! - An instance acts only on rows that are at least as new as the start of its process.
//! - An allocation that runs [at most once](Workload::at_most_once) gets a deadline only from a linearizable read that
//!   finds it not marked as lost. It is replaced only when its end is reported, or when the mark has stood for longer
//!   than any such deadline.
//! - While nothing changes, nothing is written.

mod drain;
mod handle;
mod logs;
mod machine;
mod node;
mod rollout;
mod rows;
mod schedule;
mod start;
mod status;
mod workload;

pub use handle::Workloads;
pub use quorate_supervisor::{
    Check, LogChunk, LogOptions, LogPosition, Program, ProgramState, ProgramStatus, RestartBackOff,
    RestartPolicy, SupervisorOptions,
};
pub use rollout::Rollout;
pub use status::{AllocationStatus, WorkloadState, WorkloadStatus};
pub use workload::Workload;

pub(crate) use machine::Machine;
pub(crate) use start::{Opening, start};

/// The account of workloads in the inventory of an instance.
const ACCOUNT: &str = "workloads";
