//! Runs pods as containers of a Docker Engine, or of Podman, which has the same API.
//!
//! This is an implementation of [`quorate_executor::Executor`], which the node agent drives. The
//! engine is a service of the host, so its containers keep running while the agent is down.
//!
//! ```text
//! agent ── DockerExecutor ── trait Engine ── bollard ── unix socket ── dockerd ── container …
//!             │                               └─ one more for each pod whose tasks share namespaces
//!             └─ journal directory: which signals were sent, when a grace ends
//!
//! watchdog ── kills a container at its deadline, without the agent or the engine
//! ```
//!
//! Invariants:
//! - The name and labels of a container encode pod uid, task and attempt. If the name is taken, the
//!   labels decide: the task's own container counts as created, any other is an error that names
//!   it.
//! - If the engine does not respond, the task is unreachable, not exited. The request may have been
//!   carried out, so the executor checks before it repeats it.
//! - A container is started at most once: by one caller at a time, and only if it has never run.
//! - The log file records its own progress: the last time stamps say where to continue, so that a
//!   restart of the agent or the engine neither loses nor repeats a line.
//! - A session that has attached before the start ends without an error only if it has got all output.
//! - The signal that ended a container is reported only if this executor or the kernel's OOM killer
//!   sent it, because the engine folds signals into 128 + n.
//!
//! ```no_run
//! use quorate_docker::{DockerExecutor, DockerOptions};
//! use quorate_seams::Seams;
//!
//! # async fn example() -> Result<(), quorate_executor::Error> {
//! let options = DockerOptions::new("node-1", "/run/my-app/docker");
//! let executor = DockerExecutor::connect(options, Seams::system()).await?;
//! // Hand `executor` to the agent.
//! # drop(executor); Ok(()) }
//! ```

mod calls;
mod completeness;
mod container_config;
mod deadlines;
mod devices;
mod diagnosis;
mod engine;
mod engine_name;
mod exec_timeout;
mod executor;
mod feed;
mod image;
mod image_cache;
mod journal;
mod layer;
mod names;
mod options;
mod output;
mod pause;
mod pins;
mod pod_groups;
mod pulls;
mod read_ahead;
mod sandbox;
mod session;
mod shared_memory;
mod signal;
mod start;
mod state;
mod stopper;
mod stream;
#[cfg(test)]
mod tests;
mod uninstall;
mod volume;

pub use diagnosis::{Diagnosis, Problem, diagnose};
pub use engine_name::engine_name;
pub use executor::DockerExecutor;
pub use options::DockerOptions;
pub use quorate_executor::PullPolicy;
pub use uninstall::uninstall;
