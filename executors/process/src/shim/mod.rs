//! The shim: the process that holds a pod's tasks while agents are restarted.
//!
//! It runs in its own process, which `ensure` starts, and takes over before any runtime or thread
//! exists. It is single-threaded, and blocks in `poll` until there is something to do.
//!
//! Modules: `entry` takes over before `main`, `setup` turns the process into a shim, `server` is
//! its main loop, `task` the state of a task, `ends` its pipes, `conn` the connections, and `pump` copies output to
//! the log. `reaper`, `drain` and `exec` run in forked processes. `sandbox` is the network that a pod's
//! tasks share, and `pod_namespaces` what an isolated pod has besides. `mount_ns`, `mount_points`,
//! `file_mounts`, `userns`, `landlock_rules` and `confine` restrict what a
//! task sees and does, and `private_root` gives a confined task only the `system_files`.
//! `explain` describes why a program does not start, `sweep` replaces dead
//! reapers, `watchdog` is the timer of a deadline, and `sys` contains the unsafe system calls.
//! `bundle` hands a task to an OCI runtime; `pause` and `pod_users` hold namespaces that containers share.
//! `jobs` is a second main loop, for tasks that end with their caller, and `container_watchdog` a third, for the
//! deadline of a container that an engine runs.

mod bundle;
mod confine;
mod conn;
mod container_watchdog;
mod drain;
mod ends;
mod entry;
mod exec;
mod explain;
mod file_mounts;
mod jobs;
mod landlock_rules;
mod mount_ns;
mod mount_points;
mod pause;
mod pod_namespaces;
mod pod_users;
mod private_root;
mod pump;
mod reaper;
mod sandbox;
mod server;
mod setup;
mod sweep;
mod sys;
mod system_files;
mod task;
mod userns;
mod watchdog;

pub(crate) use confine::check as check_security;
pub use entry::maybe_shim;
pub(crate) use entry::{constructor_address, has_markers, was_called_in_time};
pub(crate) use landlock_rules::is_possible as has_landlock;
pub(crate) use mount_ns::is_possible as can_mount;
pub(crate) use reaper::{KILL, Report, SIGNAL, TERMINATE};
pub(crate) use sandbox::is_possible as can_sandbox;
pub(crate) use userns::is_unprivileged;

/// Name and first argument of a process that should become a shim. The second argument is the
/// runtime directory.
pub(crate) const MARKER: &str = "quorate-shim";

/// The variable with the directory of a control group that a new shim joins. If it is empty, the
/// shim stays in that of the agent.
pub(crate) const CGROUP_VARIABLE: &str = "QUORATE_SHIM_CGROUP";

/// Takes the place of the runtime directory if the process should become the shim for jobs.
pub(crate) const JOBS: &str = "jobs";

/// Takes the place of the runtime directory if the process should hold the deadline of a container.
pub(crate) const WATCHDOG: &str = "watchdog";

/// Takes the place of the runtime directory if the process should only check whether its user can
/// have mounts without privileges. The process fails if not.
pub(crate) const USERNS_PROBE: &str = "rehearse-view";

/// The same for confining a task without privileges.
pub(crate) const CONFINE_PROBE: &str = "rehearse-confinement";

/// Takes the place of the runtime directory to find out whether a program becomes a shim: one that
/// does answers with [`REFUSAL`].
pub(crate) const REFUSAL_PROBE: &str = "/dev/null";

/// Paths that stay writable if the root is read-only. As in a container, they are not part of the
/// root file system.
const ALWAYS_WRITABLE: [&str; 2] = ["/dev", "/proc"];

/// The start of the shim's error message if it cannot serve a directory. It identifies a program as
/// a shim, also in earlier releases, so it must never change.
pub(crate) const REFUSAL: &str = "cannot become a shim for ";

/// The file that controls how likely the kernel is to kill this process when memory runs out.
const OOM_SCORE: &str = "/proc/self/oom_score_adj";
