//! What the executor needs from a container engine.
//!
//! [`Engine`] is the only access to it. `client` implements it with bollard, whose types appear
//! only in this module; the tests use a scripted engine.
//!
//! Invariant: an error says whether the engine has responded. Without a response ([`EngineError::Lost`]),
//! the request may have been carried out, so the caller must check before it repeats it.

mod client;
mod convert;
mod info;
mod log_file;
mod oom;
mod open_files;
mod peer;
mod retry;
mod security_modules;
mod streams;

pub(crate) use client::Client;
pub(crate) use convert::millis;
pub(crate) use info::{CgroupDriver, Enforced, EngineInfo};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_executor::{
    AppArmor, Console, DeviceNode, ExecConfig, ExecInput, Login, MountPropagation, SeLinux,
    Security, Sysctl, TerminalSize, Usage,
};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use thiserror::Error;

/// Why a request to the engine failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum EngineError {
    /// The object does not exist (404).
    #[error("the engine has no such object: {0}")]
    Missing(String),
    /// The object is in another state, or the name is taken (409).
    #[error("the engine reports a conflict: {0}")]
    Conflict(String),
    /// The engine rejected the request (other 4xx).
    #[error("the engine rejected the request: {0}")]
    Refused(String),
    /// The engine failed (5xx).
    #[error("the engine failed: {0}")]
    Failed(String),
    /// There was no response, or an invalid one. The request may have been carried out.
    #[error("no usable response from the engine: {0}")]
    Lost(String),
}

pub(crate) type EngineResult<T> = Result<T, EngineError>;
pub(crate) type EngineStream<T> = BoxStream<'static, EngineResult<T>>;

/// Turns the error for an object that does not exist into `None`.
pub(crate) fn unless_missing<T>(answer: EngineResult<T>) -> EngineResult<Option<T>> {
    match answer {
        Err(EngineError::Missing(_)) => Ok(None),
        answer => answer.map(Some),
    }
}

/// The period of the CPU quota; the kernel's default.
pub(crate) const CPU_PERIOD_US: i64 = 100_000;

/// The mode of an IPC namespace that other containers may join.
pub(crate) const SHAREABLE: &str = "shareable";

/// A container to be created.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContainerConfig {
    pub(crate) image: String,
    /// Empty to keep the image's entry point.
    pub(crate) entrypoint: Vec<String>,
    pub(crate) args: Vec<String>,
    /// Each as `NAME=value`.
    pub(crate) env: Vec<String>,
    pub(crate) working_dir: Option<String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) binds: Vec<Bind>,
    pub(crate) devices: Vec<DeviceNode>,
    pub(crate) console: Console,
    pub(crate) resources: Resources,
    /// The control group of its pod; `None` for the engine's default.
    pub(crate) cgroup_parent: Option<String>,
    /// The signal that stops it; `None` for the one that its image specifies.
    pub(crate) stop_signal: Option<i32>,
    pub(crate) network: String,
    /// The addresses of the machine that lead to the same ports of the container, for TCP and UDP.
    pub(crate) published: Vec<std::net::SocketAddr>,
    /// The devices that the engine looks up in its own CDI specs.
    pub(crate) cdi_devices: Vec<String>,
    /// The container whose processes it shares, as `container:NAME`, or `host`; `None` for its own
    /// PID namespace.
    pub(crate) processes: Option<String>,
    /// The same for its IPC namespace, or [`SHAREABLE`].
    pub(crate) ipc: Option<String>,
    pub(crate) sysctls: Vec<Sysctl>,
    pub(crate) init: bool,
    pub(crate) log_driver: String,
    /// The user in the engine's format; `None` for the image's.
    pub(crate) user: Option<String>,
    /// `None` for the engine's default.
    pub(crate) host_name: Option<String>,
    pub(crate) security: Security,
    pub(crate) app_armor: Option<AppArmor>,
    pub(crate) se_linux: Option<SeLinux>,
    /// The text of a seccomp profile, or the name of a built-in one.
    pub(crate) seccomp: Option<String>,
    /// The file of that profile, which Podman takes in place of the text.
    pub(crate) seccomp_file: Option<PathBuf>,
}

/// What a container may use of its machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Resources {
    pub(crate) memory_bytes: Option<i64>,
    /// CPU time in microseconds per [`CPU_PERIOD_US`].
    pub(crate) cpu_quota_us: Option<i64>,
    pub(crate) cpu_shares: Option<i64>,
    /// How likely the kernel is to kill it when memory runs out (`oom_score_adj`).
    pub(crate) oom_score: Option<i64>,
    pub(crate) pids: Option<i64>,
}

/// A host path in a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bind {
    pub(crate) source: PathBuf,
    pub(crate) target: PathBuf,
    pub(crate) read_only: bool,
    pub(crate) propagation: Option<MountPropagation>,
    /// Whether the source may get the SELinux label that all containers can use.
    pub(crate) relabel: bool,
}

/// An image as the engine describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Image {
    pub(crate) id: String,
    /// Each with its tag.
    pub(crate) names: Vec<String>,
    /// The user that it runs as: a name, a number, or empty for root.
    pub(crate) user: String,
    pub(crate) bytes: u64,
}

/// A container as the engine describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Container {
    pub(crate) id: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) phase: Phase,
    pub(crate) pid: Option<u32>,
    pub(crate) exit_code: i32,
    /// Why its last start failed; otherwise empty.
    pub(crate) error: String,
    pub(crate) oom_killed: bool,
    /// Whether the engine may have left `oom_killed` unset even after an OOM kill.
    pub(crate) hides_oom: bool,
    /// The stop signal of the container or its image.
    pub(crate) stop_signal: Option<String>,
    /// The directory on the engine's host that holds the container's writable layer, if the storage
    /// driver uses one.
    pub(crate) layer: Option<PathBuf>,
    /// The engine's data directory, if it uses the storage driver `vfs`, which has no such layer.
    pub(crate) vfs_root: Option<PathBuf>,
    /// The directories there that the engine has created for each `VOLUME` of its image.
    pub(crate) volumes: Vec<PathBuf>,
    /// The engine's files that it can write as `/etc/hostname`, `/etc/hosts` and `/etc/resolv.conf`.
    pub(crate) files: Vec<PathBuf>,
    /// Its memory limit, if it has one.
    pub(crate) memory_bytes: Option<u64>,
    /// Whether other containers may join its IPC namespace.
    pub(crate) shares_ipc: bool,
    /// Wall times in milliseconds since the Unix epoch; zero if unset.
    pub(crate) created_ms: i64,
    pub(crate) started_ms: i64,
    pub(crate) finished_ms: i64,
}

/// The state of a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    #[default]
    Created,
    Running,
    Exited,
    /// Being removed, or partly removed.
    Dying,
}

/// A piece of a container's output, from the engine's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    pub(crate) stderr: bool,
    /// The engine's time stamp: RFC 3339 in UTC with nine digits, so that comparing the texts
    /// compares the times.
    pub(crate) stamp: String,
    /// The bytes, including the line end if there is one.
    pub(crate) bytes: Bytes,
}

/// An event of a container with these labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerEvent {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) wall_secs: i64,
}

/// A session with a command in a container, or with the container's main process.
pub(crate) struct Session {
    /// The id of the command, or the name of the container.
    pub(crate) id: String,
    pub(crate) input: ExecInput,
    /// Chunks of output, each with whether it comes from standard error.
    pub(crate) output: EngineStream<(bool, Bytes)>,
}

/// A terminal of the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Terminal {
    /// The terminal of a command, by the id of its session.
    Command(String),
    /// The terminal of a container's main process, by the name of the container.
    Container(String),
}

/// A container engine. Containers are identified by name.
#[async_trait]
pub(crate) trait Engine: Send + Sync + fmt::Debug + 'static {
    /// Checks whether it responds, and returns what it says about itself.
    async fn probe(&self) -> EngineResult<EngineInfo>;
    /// What it has last said about itself, unless that has been forgotten.
    fn known(&self) -> Option<EngineInfo> {
        None
    }
    /// Makes the next request find out again which engine it is, because that may have been replaced.
    fn forget(&self) {}
    /// Describes an image; `None` if there is no such image.
    async fn image(&self, image: &str) -> EngineResult<Option<Image>>;
    /// Lists its images, without their users.
    async fn images(&self) -> EngineResult<Vec<Image>>;
    /// Pulls an image from its registry. Each item is a sign of progress.
    fn pull(&self, image: &str, login: Option<&Login>) -> EngineStream<()>;
    /// Loads the images of an archive that `docker save` has written.
    async fn load(&self, archive: Bytes) -> EngineResult<()>;
    /// Creates an image from a tar archive of a root file system, with this entry point.
    async fn import(&self, rootfs: Bytes, image: &str, entrypoint: &[String]) -> EngineResult<()>;
    /// The archive that `docker save` writes of an image, in pieces.
    fn save(&self, image: &str) -> EngineStream<Bytes>;
    /// Removes an image.
    async fn remove_image(&self, image: &str) -> EngineResult<()>;
    /// Creates a container.
    async fn create(&self, name: &str, container_config: &ContainerConfig) -> EngineResult<()>;
    /// Starts a container. A running one stays as it is, and one that has exited starts again.
    async fn start(&self, name: &str) -> EngineResult<()>;
    /// Changes the CPU and the memory that a container may use. What is `None` stays as it is.
    async fn update(&self, name: &str, resources: &Resources) -> EngineResult<()>;
    /// Describes a container; `None` if there is no such container.
    async fn inspect(&self, name: &str) -> EngineResult<Option<Container>>;
    /// Sends a signal to a container's main process.
    async fn kill(&self, name: &str, signal: i32) -> EngineResult<()>;
    /// Removes a container that is not running.
    async fn remove(&self, name: &str) -> EngineResult<()>;
    /// Kills and removes a container.
    async fn destroy(&self, name: &str) -> EngineResult<()>;
    /// Lists the names of all containers with these labels.
    async fn list(&self, labels: &[(String, String)]) -> EngineResult<Vec<String>>;
    /// The output since a wall time in seconds. With `follow`, the stream lasts at least until
    /// the container ends. Earlier output may be included.
    fn logs(&self, name: &str, since_secs: i64, follow: bool) -> EngineStream<Message>;
    /// The events of containers with these labels, since a wall time in seconds.
    fn events(&self, labels: &[(String, String)], since_secs: i64) -> EngineStream<ContainerEvent>;
    /// Runs a command in a container.
    async fn exec(&self, name: &str, exec: &ExecConfig) -> EngineResult<Session>;
    /// Attaches to a container's main process: to its output from now on and, if requested, to its
    /// input.
    async fn attach(&self, name: &str, stdin: bool) -> EngineResult<Session>;
    /// Sets the size of a terminal.
    async fn resize(&self, terminal: &Terminal, size: TerminalSize) -> EngineResult<()>;
    /// The exit code of a command; `None` while it is running.
    async fn exec_code(&self, id: &str) -> EngineResult<Option<i32>>;
    /// The process ID of a command on the engine's machine, and the ID of its container; `None` unless it is running.
    async fn exec_process(&self, id: &str) -> EngineResult<Option<(i32, String)>>;
    /// The resource usage of a container.
    async fn usage(&self, name: &str) -> EngineResult<Usage>;
    /// The size of a container's writable layer in bytes. Slow.
    async fn written(&self, name: &str) -> EngineResult<u64>;
}
