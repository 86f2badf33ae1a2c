//! What an executor is told about a task.

use crate::{
    AppArmor, Console, DeviceNode, NamespaceMode, OciHook, Resources, SeLinux, Security, Sysctl,
    TaskId, TaskMount,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Everything an executor needs to run a task. The agent has already resolved all references in the
/// environment, arguments and paths.
// Executors keep it in their records, so a new field needs a default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskConfig {
    /// Identity.
    pub id: TaskId,
    /// Namespace of the pod, for names and labels in the backend.
    pub namespace: String,
    /// Name of the pod, for names and labels in the backend.
    pub pod_name: String,
    /// Name of the node.
    pub node: String,
    /// Image reference. Each executor defines which forms it accepts.
    pub image: String,
    /// Replaces the image's entry point, unless it is empty.
    pub command: Vec<String>,
    /// Arguments.
    pub args: Vec<String>,
    /// Environment variables, in order. The task inherits no others.
    pub env: Vec<(String, String)>,
    /// Working directory; `None` for the image's own.
    pub working_dir: Option<PathBuf>,
    /// Standard input and terminal.
    #[serde(default)]
    pub console: Console,
    /// The pod's address with the TCP ports that the container declares. For executors that listen
    /// on behalf of their tasks, or that let them listen only there.
    #[serde(default)]
    pub serves: Vec<SocketAddr>,
    /// The paths of those HTTP probes of the container whose `User-Agent` begins with
    /// [`TaskConfig::PROBE_AGENT`], as they are sent. For executors that answer requests on behalf of
    /// their tasks, and keep room for these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub probe_paths: Vec<String>,
    /// Limits.
    pub resources: Resources,
    /// The user that it runs as, and its restrictions.
    #[serde(default)]
    pub security: Security,
    /// Mounts.
    pub mounts: Vec<TaskMount>,
    /// The log file, in the CRI log format: each line has a time stamp, `stdout` or `stderr`, `F`
    /// or `P` for a full or partial line, and the text. It is appended to, never truncated.
    pub log_path: PathBuf,
    /// The pod's directory on this node. The agent owns it and removes it with the pod.
    pub pod_dir: PathBuf,
    /// CPU request in thousandths of a core, which sets the task's weight when the CPUs are busy.
    /// Zero if the container has no request.
    pub cpu_request_milli: Option<u64>,
    /// The host name of the task's pod; `None` if the pod uses the node's.
    pub host_name: Option<String>,
    /// The path of the termination log as the task sees it. The log is one of the task's mounts.
    pub termination_log: Option<PathBuf>,
    /// The task runs in its pod's sandbox, which
    /// [`Executor::open_sandbox`](crate::Executor::open_sandbox) has opened before.
    #[serde(default)]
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
    #[serde(default)]
    pub pid_namespace: NamespaceMode,
    /// With whom the task shares System V IPC objects, message queues and `/dev/shm`.
    #[serde(default)]
    pub ipc_namespace: NamespaceMode,
    /// Kernel parameters of its namespaces, the same for all tasks of a pod; see
    /// [`sysctls`](crate::Capabilities::sysctls).
    #[serde(default)]
    pub sysctls: Vec<Sysctl>,
    /// The task's pod has no rights on its node, and must not reach other pods that run as the same
    /// user. The same for all tasks of a pod. An executor whose tasks otherwise share the node's
    /// processes keeps the pod apart, or refuses the task.
    #[serde(default)]
    pub isolated: bool,
    /// The task's pod has users of its own, as with `hostUsers: false`; see
    /// [`user_namespaces`](crate::Capabilities::user_namespaces).
    #[serde(default)]
    pub user_namespace: bool,
    /// The devices that are assigned to the task; see [`devices`](crate::Capabilities::devices).
    #[serde(default)]
    pub devices: Vec<DeviceNode>,
    /// The hooks that these devices need. They prepare a container's image, so tasks without one go without them.
    #[serde(default)]
    pub hooks: Vec<OciHook>,
    /// `None` for the executor's default; see [`security_modules`](crate::Capabilities::security_modules).
    #[serde(default)]
    pub app_armor: Option<AppArmor>,
    /// `None` for the executor's default; see [`security_modules`](crate::Capabilities::security_modules).
    #[serde(default)]
    pub se_linux: Option<SeLinux>,
    /// The task does not join the groups that `/etc/group` lists for its user (`supplementalGroupsPolicy: Strict`).
    #[serde(default)]
    pub strict_groups: bool,
    /// Nothing in the task's `/proc` and `/sys` is hidden, nor in `/proc` read-only (`procMount: Unmasked`); see
    /// [`unmasked_proc`](crate::Capabilities::unmasked_proc).
    #[serde(default)]
    pub unmasked_proc: bool,
    /// The task reaches no other program over a network, not even on its own machine; see
    /// [`no_network`](crate::Capabilities::no_network).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_network: bool,
    /// The task must not reach the program that runs it. An executor whose tasks otherwise share the files and
    /// processes of their machine keeps the task apart from these, or refuses the task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confined: bool,
    /// A container gets a network of its own, from which it can call out. The ports in `serves` are published at their
    /// addresses; see [`own_networks`](crate::Capabilities::own_networks).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub own_network: bool,
    /// A container is in the machine's network, whichever network its executor would choose otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub host_network: bool,
    /// Devices that the executor looks up, by their names in the Container Device Interface, such as `nvidia.com/gpu=0`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cdi_devices: Vec<String>,
    /// Settings that only its executor understands; see [`options`](crate::Capabilities::options).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    /// Only for [`start_job`](crate::Executor::start_job): a job that could run on while its caller is paused or dead is
    /// to be killed this long after its start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job_timeout: Option<Duration>,
}

impl TaskConfig {
    /// The file in [`TaskConfig::pod_dir`] that is the pod's `/etc/hosts`. If it is missing, the
    /// node's is used.
    pub const HOSTS: &str = "etc-hosts";
    /// The file in [`TaskConfig::pod_dir`] that is the pod's `/etc/resolv.conf`. If it is missing,
    /// the node's is used.
    pub const RESOLV_CONF: &str = "etc-resolv.conf";
    /// How the `User-Agent` of a probe begins, unless the probe sets another.
    pub const PROBE_AGENT: &str = "kube-probe/";

    /// A task that runs an image without changes or limits. Its log is in the pod's directory.
    #[must_use]
    pub fn new(id: TaskId, image: impl Into<String>, pod_dir: impl Into<PathBuf>) -> Self {
        let pod_dir = pod_dir.into();
        Self {
            log_path: pod_dir.join(format!("{}-{}.log", id.name, id.attempt)),
            id,
            namespace: "default".to_owned(),
            pod_name: "pod".to_owned(),
            node: "node".to_owned(),
            image: image.into(),
            command: Vec::new(),
            args: Vec::new(),
            env: Vec::new(),
            working_dir: None,
            console: Console::default(),
            serves: Vec::new(),
            probe_paths: Vec::new(),
            resources: Resources::default(),
            security: Security::default(),
            mounts: Vec::new(),
            pod_dir,
            cpu_request_milli: None,
            host_name: None,
            termination_log: None,
            sandbox: false,
            target: None,
            oom_score: None,
            stop_signal: None,
            pid_namespace: NamespaceMode::Task,
            ipc_namespace: NamespaceMode::Task,
            sysctls: Vec::new(),
            isolated: false,
            user_namespace: false,
            devices: Vec::new(),
            hooks: Vec::new(),
            app_armor: None,
            se_linux: None,
            strict_groups: false,
            unmasked_proc: false,
            no_network: false,
            confined: false,
            own_network: false,
            host_network: false,
            cdi_devices: Vec::new(),
            options: BTreeMap::new(),
            job_timeout: None,
        }
    }

    /// The limits and the CPU request together.
    #[must_use]
    pub fn task_resources(&self) -> TaskResources {
        TaskResources::new(self.resources, self.cpu_request_milli)
    }
}

/// What a task may use. This can [change](crate::Executor::resize_task) while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskResources {
    /// Limits.
    pub limits: Resources,
    /// As [`TaskConfig::cpu_request_milli`].
    pub cpu_request_milli: Option<u64>,
}

impl TaskResources {
    /// These limits and this request.
    #[must_use]
    pub fn new(limits: Resources, cpu_request_milli: Option<u64>) -> Self {
        Self { limits, cpu_request_milli }
    }

    /// The CPU request as `cpu.shares` of cgroups and container engines: 1024 for one core. A task
    /// without a request gets the weight of a tenth of a core, which is also what the scheduler
    /// assumes.
    #[must_use]
    pub fn cpu_shares(&self) -> Option<u64> {
        self.cpu_request_milli.map(cpu_shares)
    }
}

pub(crate) fn cpu_shares(request_milli: u64) -> u64 {
    let milli = if request_milli == 0 { 100 } else { request_milli };
    (milli.saturating_mul(1024) / 1000).clamp(2, 262_144)
}
