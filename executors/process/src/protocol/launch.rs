//! A task as the shim runs it: paths are resolved, and everything is checked that can be checked in
//! advance.
//!
//! The agent creates it from a `TaskConfig` and sends it to the shim, which keeps it in memory. The task's
//! record gets it without the values that may come from Secrets.

use super::container::Container;
use super::environment::DEFAULT_PATH;
use super::isolation::Isolation;
use super::private_root::PrivateRoot;
use crate::cgroup::Group;
use quorate_executor::{Console, Mount, Security, Sysctl, SysctlNamespace, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What to execute and how.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Launch {
    pub(crate) id: TaskId,
    /// Program and arguments; empty only in a record.
    pub(crate) argv: Vec<String>,
    pub(crate) env: Vec<(String, String)>,
    /// The one that the task asks for, or that of [`crate::prepare::work_dir`], or else `/`.
    pub(crate) cwd: PathBuf,
    pub(crate) log: PathBuf,
    /// Input and terminal. Records of earlier releases lack this field and all that follow.
    #[serde(default)]
    pub(crate) console: Console,
    /// Paths of the host that the task sees at other paths.
    #[serde(default)]
    pub(crate) mounts: Vec<Mount>,
    #[serde(default)]
    pub(crate) security: Box<Security>,
    /// The only paths to which the task can write, if Landlock rather than a mount namespace
    /// enforces that.
    #[serde(default)]
    pub(crate) writable: Option<Vec<PathBuf>>,
    /// The control groups that enforce its limits.
    #[serde(default)]
    pub(crate) groups: Vec<Group>,
    /// The task's own host name, if it does not use the machine's.
    #[serde(default)]
    pub(crate) host_name: Option<String>,
    /// Whether the task runs in its pod's sandbox, with a shared network and host name, instead of
    /// those of the machine.
    #[serde(default)]
    pub(crate) sandbox: bool,
    /// How likely the kernel is to kill the task when memory runs out.
    #[serde(default)]
    pub(crate) oom_score: Option<u16>,
    /// The signal that asks the task to stop, if it is not SIGTERM.
    #[serde(default)]
    pub(crate) stop_signal: Option<i32>,
    /// Kernel parameters of the pod's namespaces.
    #[serde(default)]
    pub(crate) sysctls: Vec<Sysctl>,
    /// The paths in the task of those mounts that receive later mounts of the host.
    #[serde(default)]
    pub(crate) downstream: BTreeSet<PathBuf>,
    /// The paths in the task of those mounts whose host paths must not contain a link.
    #[serde(default)]
    pub(crate) exact: BTreeSet<PathBuf>,
    /// Set if the task is kept apart from other pods.
    #[serde(default)]
    pub(crate) isolation: Option<Isolation>,
    /// Set if the task is confined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) private_root: Option<Box<PrivateRoot>>,
    /// Whether it gets a network of its own, with only a loopback interface.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) no_network: bool,
    /// How long after its start its reaper kills a job. Shims that do not know this field leave that to the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) job_timeout: Option<Duration>,
    /// Set if an OCI runtime starts the task; never in a record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) container: Option<Box<Container>>,
}

/// How a task's mount namespace differs from the host's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MountNamespace {
    pub(crate) mounts: Vec<Mount>,
    pub(crate) downstream: BTreeSet<PathBuf>,
    pub(crate) exact: BTreeSet<PathBuf>,
    pub(crate) read_only_root: bool,
    /// The rights with which mount points are created.
    pub(crate) security: Box<Security>,
}

impl Launch {
    /// The task without its arguments, its variables, and the paths into which these are expanded.
    pub(crate) fn without_values(&self) -> Self {
        Self {
            argv: Vec::new(),
            env: Vec::new(),
            mounts: Vec::new(),
            container: None,
            ..self.clone()
        }
    }

    /// Whether it has these, and so can be started.
    pub(crate) fn has_values(&self) -> bool {
        !self.argv.is_empty()
    }

    /// The command for messages. These end up in the pod's status, so they lack the arguments.
    pub(crate) fn program(&self) -> String {
        self.argv.first().cloned().unwrap_or_default()
    }

    /// Whether the task is in an IPC namespace of its pod. Pods have one only to be isolated, or to
    /// set its parameters.
    pub(crate) fn has_own_ipc(&self) -> bool {
        if let Some(container) = &self.container {
            return container.pod_ipc;
        }
        self.isolation.is_some()
            || self.sysctls.iter().any(|sysctl| sysctl.namespace() == Some(SysctlNamespace::Ipc))
    }

    /// Whether only a shim of protocol 10 or later can run it.
    pub(crate) fn is_confined_or_connected(&self) -> bool {
        self.private_root.is_some() || self.container.as_ref().is_some_and(|it| it.pasta.is_some())
    }

    /// The task's mount namespace; `None` if it is the host's.
    pub(crate) fn mount_namespace(&self) -> Option<MountNamespace> {
        if self.writable.is_some() {
            return None;
        }
        let read_only_root = self.security.read_only_root;
        let is_apart = self.isolation.is_some() || self.private_root.is_some();
        let needed = read_only_root || is_apart || self.mounts.iter().any(is_moved);
        needed.then(|| MountNamespace {
            mounts: self.mounts.clone(),
            downstream: self.downstream.clone(),
            exact: self.exact.clone(),
            read_only_root,
            security: self.security.clone(),
        })
    }

    /// The search path for commands without a slash: the task's own `PATH`.
    pub(crate) fn path(&self) -> &str {
        let path = self.env.iter().rev().find(|(name, _)| name == "PATH");
        path.map_or(DEFAULT_PATH, |(_, value)| value.as_str())
    }
}

/// The files to which a command may refer, in order: the command itself if it contains a slash,
/// otherwise a file of that name in each directory of `path`. Only a process with the task's view
/// can determine which of them exist.
pub(crate) fn candidates(command: &str, path: &str) -> Vec<PathBuf> {
    if command.contains('/') {
        return vec![PathBuf::from(command)];
    }
    let dirs = path.split(':').filter(|dir| dir.starts_with('/') && !command.is_empty());
    dirs.map(|dir| Path::new(dir).join(command)).collect()
}

/// Whether this is a file that the current user may execute.
pub(crate) fn is_executable(path: &Path) -> bool {
    path.is_file() && rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok()
}

/// Whether a mount needs a mount namespace. Without one, processes see the host's files at
/// their own paths.
pub(crate) fn is_moved(mount: &Mount) -> bool {
    mount.read_only || mount.host_path != mount.task_path
}
