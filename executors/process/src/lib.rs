//! Pods as operating-system processes, held by a shim that outlives the agent.
//!
//! This crate implements [`Executor`](quorate_executor::Executor) for the agent. It requires Linux.
//!
//! ```text
//! agent ── unix socket ── shim (one per pod, own session, single-threaded)
//!                          ├─ reaper of task a (subreaper) ── main process of a ── descendants …
//!                          └─ reaper of task b (subreaper) ── main process of b ── descendants …
//! ```
//!
//! The shim holds the output pipes, writes the logs and the exit records, and responds to the
//! agent. Additional commands in a task are children of its reaper, too, but their streams go
//! directly to the agent. A reaper adopts all orphans of its task, so that each descendant belongs
//! to exactly one task, no matter how it became a daemon.
//!
//! A [`Job`](quorate_executor::Job) has a reaper, too, but no shim of its own: one process forks the reapers of all
//! jobs, and their pipes lead directly to the caller.
//!
//! Limits are enforced by control groups of either version, and mounts by a mount namespace for the
//! task. Under systemd, a node's pods run in a scope of their own, so that the agent's service can
//! restart without them. The task's process drops privileges according to its `securityContext` before its program
//! starts. Running as another user requires `CAP_SYS_ADMIN`; mounts require either that or user
//! namespaces. Without these, such tasks are rejected. The executor's capabilities say which limits
//! are enforced.
//!
//! An [isolated](quorate_executor::TaskConfig::isolated) pod has its own processes, IPC objects,
//! terminals and temporary files, so that other pods of the same user cannot reach it. That requires
//! root. The rest of the machine's files is shared with whatever rights the user has.
//!
//! A [confined](quorate_executor::TaskConfig::confined) task, as jobs and workloads are by default, has a root directory with
//! only the machine's programs and its mounts. Its reaper is the first process of its PID namespace. That requires root or user namespaces.
//!
//! A part uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `os`, `cgroup`, `seccomp` | talk to the kernel and to systemd |
//! | `protocol` | defines the messages and records that agent and shim exchange |
//! | `shim` | holds a pod's tasks, in a process of its own |
//! | `options`, `shared` | hold the settings, and what this machine allows |
//! | `prepare` | turns a task's configuration into what the shim runs |
//! | `client` | starts and calls shims, and acts in place of dead ones |
//! | `stored` | migrates the records of earlier releases |
//! | `executor` | forwards each call of the agent to its pod |
//! | `bin`, `testing` | provide the shim as a program, and find that for tests of other crates |
//!
//! Invariants:
//! - No record holds a task's arguments or variables. Only the shim has them, in memory.
//! - The agent never forks: it starts a shim with `posix_spawn`, and the shim forks while it is
//!   still small.
//! - The shim and all its reapers hold a lock on `<dir>/<pod>/lock`, which no other process
//!   inherits. Whoever can take the lock has proof that no process supervises the pod any more.
//! - An exit is reported only after all descendants of the task are dead, its output is in the log
//!   file and its exit record is durable.
//! - When the shim dies, the reapers kill its tasks, so none keeps running unnoticed.
//!
//! The shim is the program `quorate-shim` if that is in the application's directory, and otherwise
//! the application itself. It takes over before `main`, so any `main` will do, also that of a test:
//!
//! ```no_run
//! use quorate_process::{ProcessExecutor, ProcessOptions};
//! use quorate_seams::Seams;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let options = ProcessOptions::new("/run/my-app/node-1");
//!     let executor = ProcessExecutor::new(options, Seams::system())?;
//!     // Hand `executor` to the agent.
//!     drop(executor);
//!     Ok(())
//! }
//! ```
//!
//! # Features
//!
//! - `ring`: TLS by rustls' provider for *ring*.
//! - `aws-lc-rs`: TLS by rustls' provider for AWS-LC. It wins over `ring`.

mod cgroup;
mod client;
mod executor;
mod options;
mod os;
mod prepare;
mod protocol;
mod seccomp;
mod shared;
mod shim;
mod stored;
pub mod testing;
#[doc(hidden)]
pub mod unstable;

use quorate_executor::procfs;

pub use cgroup::{Unenforced, check_limits, remove_cgroups};
pub use executor::ProcessExecutor;
pub use options::{ProcessOptions, ShimCommand};
#[doc(hidden)]
pub use protocol::container::Container;
#[doc(hidden)]
pub use seccomp::SeccompProfile;
pub use shim::maybe_shim;
