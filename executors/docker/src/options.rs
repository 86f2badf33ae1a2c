//! The settings of the executor.

use quorate_executor::PullPolicy;
use std::path::PathBuf;
use std::time::Duration;

/// Settings of a [`crate::DockerExecutor`].
///
/// ```
/// let mut options = quorate_docker::DockerOptions::new("node-1", "/run/my-app/docker");
/// options.socket = "/run/user/1000/docker.sock".into();
/// options.pull = quorate_docker::PullPolicy::Never;
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DockerOptions {
    /// The engine's socket. `/var/run/docker.sock` by default.
    pub socket: PathBuf,
    /// The name of this node. It labels the containers, because several nodes can share an engine.
    pub node: String,
    /// A directory for the executor's own records, one per node. It is created with mode 0700.
    pub dir: PathBuf,
    /// Network mode of the containers. The default is `host`: pods then have the addresses that the
    /// agent assigns, as with plain processes. Jobs and workloads get `bridge` in place of `host`, unless they ask for
    /// [`host_network`](quorate_executor::Job::host_network).
    pub network: String,
    /// When to pull the image of a job, or an image that is missing when a container is created. Otherwise pods have
    /// their own policy.
    pub pull: PullPolicy,
    /// Maximum size in bytes of the images that this node has pulled. Beyond it, the least recently
    /// used ones that no container uses are deleted. Other images are never deleted. 20 GiB by
    /// default.
    pub image_bytes: u64,
    /// Whether to run a small init process in front of the task. It forwards signals and reaps
    /// orphans, and SIGTERM ends a task that has no handler for it. Off by default, as in other
    /// engines, because a missing program then shows as exit code 127 of the init process instead
    /// of a failed start.
    pub init: bool,
    /// The engine's log driver. The default is `local`, which keeps the output byte for byte, and
    /// stands for `k8s-file` with Podman. Docker's `json-file` replaces invalid UTF-8.
    pub log_driver: String,
    /// How long to wait for a response before the engine counts as unreachable. 30 s by default.
    pub call_timeout: Duration,
    /// How long a pull may make no progress, and the time limit for loading an archive. 10 minutes
    /// by default.
    pub pull_timeout: Duration,
}

impl DockerOptions {
    /// Default settings for a node, with a directory for the executor's own records.
    #[must_use]
    pub fn new(node: impl Into<String>, dir: impl Into<PathBuf>) -> Self {
        Self {
            socket: "/var/run/docker.sock".into(),
            node: node.into(),
            dir: dir.into(),
            network: "host".to_owned(),
            pull: PullPolicy::IfMissing,
            image_bytes: 20 << 30,
            init: false,
            log_driver: "local".to_owned(),
            call_timeout: Duration::from_secs(30),
            pull_timeout: Duration::from_secs(600),
        }
    }
}
