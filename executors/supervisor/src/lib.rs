//! Keeps programs running on one machine, on any [executor](quorate_executor::Executor), without Kubernetes or a store.
//!
//! A [`Supervisor`] restarts a [`Program`] with a back-off, checks its health, gives it ports, stops it gracefully, and
//! reads its logs. Programs outlive the process that has started them, if their executor allows that.
//!
//! ```
//! use quorate_executor::{FnExecutor, Job};
//! use quorate_seams::Seams;
//! use quorate_supervisor::{Supervisor, SupervisorOptions};
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let dir = tempfile::tempdir()?;
//! let functions = FnExecutor::new("function", |_call| std::future::pending());
//! let options = SupervisorOptions::new(dir.path()).executor(functions);
//! let supervisor = Supervisor::start(options, Seams::system()).await?;
//!
//! supervisor.run("worker", Job::new("worker")).await?;
//! supervisor.wait_for("worker", |status| status.is_healthy).await?;
//! supervisor.remove("worker").await;
//! # Ok(()) }
//! ```
//!
//! The workloads of `quorate-runtime` run on it. The node agent of pods has a loop of its own, around the same
//! decisions, journal, probes and log reader, which are in this crate's hidden modules.
//!
//! Invariants:
//! - The journal records a decision before its first action. After a crash, an action has either not been done, or its
//!   result can be found by the task's identity.
//! - Unknown is not exited: a program whose task cannot be observed is neither restarted nor reported as ended.
//! - If a call of an executor panics or hangs, only that call fails, and is retried.
//! - The values of secrets are in no file and no status.
//! - Tasks that this directory's supervisors have not created are never touched.
//!
//! # Features
//!
//! - `ring`: TLS by rustls' provider for *ring*.
//! - `aws-lc-rs`: TLS by rustls' provider for AWS-LC. It wins over `ring`.

mod check;
#[doc(hidden)]
pub mod container_statuses;
mod error;
#[doc(hidden)]
pub mod grpc;
#[doc(hidden)]
pub mod guard;
#[doc(hidden)]
pub mod hooks;
#[doc(hidden)]
pub mod journal;
#[doc(hidden)]
pub mod logs;
#[doc(hidden)]
pub mod machine;
#[doc(hidden)]
pub mod message;
#[doc(hidden)]
pub mod meter;
mod options;
#[doc(hidden)]
pub mod probe;
mod program;
#[doc(hidden)]
pub mod retry;
mod status;
mod supervisor;
#[doc(hidden)]
pub mod support;
#[doc(hidden)]
pub mod unstable;

pub use check::Check;
pub use error::Error;
#[doc(inline)]
pub use logs::{LogChunk, LogOptions, LogPosition};
#[doc(inline)]
pub use machine::{RestartBackOff, RestartPolicy};
pub use options::SupervisorOptions;
pub use program::Program;
pub use status::{ProgramState, ProgramStatus};
pub use supervisor::Supervisor;
