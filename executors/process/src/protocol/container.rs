//! What a shim needs to hold a container of an OCI runtime. This is the interface for `quorate-oci`.

use quorate_executor::TaskId;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The container of a task. It inherits the namespaces of its pod that its configuration leaves out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Container {
    /// A program with the command line of runc.
    pub runtime: PathBuf,
    /// Its own directory, with the empty directories `upper`, `work` and `bundle`. If it also has
    /// `rootfs`, that is its root file system, and the layers are not used.
    pub dir: PathBuf,
    /// The lower directories of its root file system, the topmost first.
    pub layers: Vec<PathBuf>,
    /// Its `config.json`. The shim adds the root, the cgroup and the task's mounts.
    pub config: Value,
    /// Directories of its root file system that exist and are writable in any case.
    #[serde(default)]
    pub volumes: Vec<PathBuf>,
    /// Whether it has the IPC namespace and the `/dev/shm` of its pod.
    pub pod_ipc: bool,
    /// Whether the PID namespace in its configuration is that of its pod.
    #[serde(default)]
    pub pod_pids: bool,
    /// The task whose PID namespace it is otherwise.
    #[serde(default)]
    pub target: Option<TaskId>,
    /// Whether the user namespace in its configuration is that of its pod.
    #[serde(default)]
    pub pod_users: bool,
    /// The paths in it of the mounts that propagate in both directions.
    #[serde(default)]
    pub bidirectional: BTreeSet<PathBuf>,
    /// The program pasta with its options, if the container gets a network of its own. The shim adds the namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pasta: Option<Vec<String>>,
}
