//! Control groups: resource limits that the kernel enforces on a task and all its descendants.
//!
//! `subtree` decides where a node's groups are, `scope` asks systemd for that place, `groups` are
//! the groups of pods and tasks, and `check` says in advance whether limits would be enforced.

mod check;
mod groups;
mod scope;
mod subtree;

pub(crate) use check::can_limit_pids;
pub use check::{Unenforced, check_limits};
pub(crate) use groups::{Controllers, Group, cgroup_path};
pub use subtree::remove_cgroups;
pub(crate) use subtree::{PARENT, Subtree};
