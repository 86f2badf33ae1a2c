//! The interface between a node agent and the executors that run its tasks: plain processes,
//! containers or WebAssembly.
//!
//! To run a program and get its output, start at [`Job`]. [`FnExecutor`] makes an executor of an async function, and a
//! [`Wrapper`] one of another executor.
//!
//! `core/kube/node/agent` decides what should run, an [`Executor`] does it. Of Quorate, this crate needs
//! only `quorate-types` and `quorate-seams`, so an executor can be written without linking the
//! control plane.
//!
//! Every executor keeps these invariants; `quorate-conformance` tests them:
//! - Calls are idempotent by [`TaskId`]. At most one task exists per pod uid, name and attempt, and
//!   repeating a call, even after a crash of the agent, has the same effect as making it once.
//! - *Unknown is never exited*: an executor reports [`Observed::Exited`] only if it can prove that
//!   the task is gone. If it cannot tell, it reports [`Observed::Unreachable`].
//! - A task is created, runs, exits and is removed, in this order.
//! - An optional operation that is missing from the [`Capabilities`] returns
//!   [`Error::Unsupported`].
//! - The `code` and `signal` of an exit are never folded into 128 + n.
//! - An exit is reported only after the task's whole output is in its log file.

#[cfg(not(target_os = "linux"))]
compile_error!(
    "Quorate's nodes need Linux, and so does the crate `quorate`. On macOS, use `quorate-runtime` or `quorate-testing`."
);

#[doc(hidden)]
pub mod cdi;
#[doc(hidden)]
pub mod cgroup;
mod check;
mod config;
mod descriptor;
mod device;
mod disk;
mod error;
mod exec;
mod executor;
mod exit;
mod function;
mod hints;
mod image_name;
mod isolation;
mod job;
mod ledger;
mod lines;
mod log;
#[doc(hidden)]
pub mod machine;
pub mod memory;
mod mount;
mod node;
#[doc(hidden)]
pub mod nvidia;
mod observed;
#[doc(hidden)]
pub mod pause;
mod pipe;
#[doc(hidden)]
pub mod procfs;
mod pull;
pub mod record;
mod rootless;
mod security;
mod security_modules;
mod signal;
#[doc(hidden)]
pub mod tar;
mod task;
#[doc(hidden)]
pub mod unstable;
mod wait;
mod wrapper;

pub use check::is_plain_name;
pub use config::{TaskConfig, TaskResources};
pub use descriptor::Descriptor;
pub use device::{DeviceNode, OciHook};
pub use disk::{disk_usage, inode_usage, label_tree, remove_tree, share_tree, tree_usage};
pub use error::Error;
pub use exec::{ExecConfig, ExecEvent, ExecInput, ExecResize, ExecSession, TerminalSize};
pub use executor::{Capabilities, Executor, Health, SharedExecutor};
pub use exit::{ExitCause, ExitRecord};
pub use function::{Call, FnExecutor};
pub use hints::Hints;
pub use image_name::ImageName;
pub use isolation::{MountPropagation, NamespaceMode, Sysctl, SysctlNamespace};
pub use job::{
    Child, ExitStatus, HostAccess, Job, JobControl, JobError, JobErrorKind, JobEvent, JobSession,
    JobSpec, Output, Runner,
};
#[doc(hidden)]
pub use job::{START_ON_ATTACH, WAITING_FOR_ATTACH, detach_job};
pub use ledger::Ledger;
pub use lines::{CriLines, MAX_LINE, rfc3339};
pub use log::LogFile;
pub use mount::TaskMount;
pub use node::{ClusterAddresses, NodeServices, TaskRef, Traffic};
pub use observed::{Event, Found, Observed, Started, Usage};
pub use pipe::{PipeReader, PipeWriter};
pub use pull::{Login, Pull, PullPolicy};
pub use quorate_types::Uid;
#[doc(hidden)]
pub use rootless::in_user_namespace;
pub use security::{Seccomp, Security};
pub use security_modules::{AppArmor, SeLinux};
pub use signal::signal_number;
pub use task::{Console, Mount, PodResources, Resources, Stop, TaskId};
pub use wrapper::Wrapper;
