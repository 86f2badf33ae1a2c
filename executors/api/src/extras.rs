//! Properties of a task for which [`TaskSpec`](crate::TaskSpec) has no field.

use crate::{DeviceNode, MountPropagation, NamespaceMode, OciHook, Sysctl, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// Accompanies a [`TaskSpec`](crate::TaskSpec) in
/// [`Executor::create_with`](crate::Executor::create_with). An executor may ignore what it does not
/// support.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskExtras {
    /// CPU request in thousandths of a core, which sets the task's weight when the CPUs are busy.
    /// Zero if the container has no request.
    pub cpu_request_milli: Option<u64>,
    /// The host name of the task's pod; `None` if the pod uses the node's.
    pub host_name: Option<String>,
    /// The path of the termination log as the task sees it. The log is one of the task's mounts.
    pub termination_log: Option<PathBuf>,
    /// The task runs in its pod's sandbox, which
    /// [`Executor::open_sandbox`](crate::Executor::open_sandbox) has opened before.
    pub sandbox: bool,
    /// Another task of the pod whose processes this one can see, for debugging.
    pub target: Option<TaskId>,
    /// How likely the kernel is to kill the task when the node runs out of memory: from 0, as
    /// likely as the agent itself, to 1000, before everything else.
    pub oom_score: Option<u16>,
    /// The number of the signal that asks the task to stop (see
    /// [`signal_number`](crate::signal_number)). `None` for the signal that its image specifies, or
    /// SIGTERM if there is none.
    pub stop_signal: Option<i32>,
    /// Whose processes the task sees; see [`namespaces`](crate::Capabilities::namespaces). Unless
    /// this is [`NamespaceMode::Task`], it takes precedence over `target`.
    pub pid_namespace: NamespaceMode,
    /// With whom the task shares System V IPC objects, message queues and `/dev/shm`.
    pub ipc_namespace: NamespaceMode,
    /// Kernel parameters of its namespaces, the same for all tasks of a pod; see
    /// [`sysctls`](crate::Capabilities::sysctls).
    pub sysctls: Vec<Sysctl>,
    /// The mounts that are not private, by their paths in the task; see
    /// [`mount_propagation`](crate::Capabilities::mount_propagation).
    pub mount_propagation: BTreeMap<PathBuf, MountPropagation>,
    /// The mounts whose files belong to the agent, by their paths in the task. An executor that
    /// confines tasks with SELinux may change the labels of these, and of no others.
    pub relabel: BTreeSet<PathBuf>,
    /// The mounts whose host paths lead through directories that pods can write, by their paths in
    /// the task. Such a host path had no link in it when the agent checked it, but may have one by
    /// now. An executor finds it with [`Descriptor::open_exact`](crate::Descriptor::open_exact),
    /// mounts that descriptor, and fails the task if there is none.
    pub exact_mounts: BTreeSet<PathBuf>,
    /// Those of `exact_mounts` that another container of the pod can replace while this task
    /// starts. An executor that can only mount by path refuses them.
    pub contested_mounts: BTreeSet<PathBuf>,
    /// The task's pod has no rights on its node, and must not reach other pods that run as the same
    /// user. The same for all tasks of a pod. An executor whose tasks otherwise share the node's
    /// processes keeps the pod apart, or refuses the task.
    pub isolated: bool,
    /// The task's pod has users of its own, as with `hostUsers: false`; see
    /// [`user_namespaces`](crate::Capabilities::user_namespaces).
    pub user_namespace: bool,
    /// The devices that are assigned to the task; see [`devices`](crate::Capabilities::devices).
    pub devices: Vec<DeviceNode>,
    /// The hooks that these devices need. They prepare a container's image, so tasks without one go without them.
    pub hooks: Vec<OciHook>,
}

impl TaskExtras {
    /// The CPU request as `cpu.shares` of cgroups and container engines: 1024 for one core. A task
    /// without a request gets the weight of a tenth of a core, which is also what the scheduler
    /// assumes.
    ///
    /// ```
    /// use quorate_executor::TaskExtras;
    /// let mut extras = TaskExtras::default();
    /// assert_eq!(extras.cpu_shares(), None);
    /// extras.cpu_request_milli = Some(250);
    /// assert_eq!(extras.cpu_shares(), Some(256));
    /// ```
    #[must_use]
    pub fn cpu_shares(&self) -> Option<u64> {
        self.cpu_request_milli.map(cpu_shares)
    }
}

pub(crate) fn cpu_shares(request_milli: u64) -> u64 {
    let milli = if request_milli == 0 { 100 } else { request_milli };
    (milli.saturating_mul(1024) / 1000).clamp(2, 262_144)
}
