//! The trait [`Executor`].

use crate::{
    Error, Event, ExecConfig, ExecSession, ExitRecord, Found, JobSession, Observed, PodResources,
    Pull, PullPolicy, Started, Stop, TaskConfig, TaskId, TaskResources, Usage, job,
};
use async_trait::async_trait;
use futures::stream::BoxStream;
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// What an executor can do beyond the required operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Capabilities {
    /// Tasks keep running while the agent is down, and [`Executor::adopt`] finds them again.
    pub survives_agent: bool,
    /// [`crate::Resources::cpu_milli`] is enforced.
    pub limits_cpu: bool,
    /// [`crate::Resources::memory_bytes`] is enforced.
    pub limits_memory: bool,
    /// [`crate::Resources::pids`] is enforced.
    pub limits_pids: bool,
    /// Tasks see each [`crate::TaskMount`] at its own path, read-only if requested. A mount that the
    /// executor cannot provide is an error, never ignored.
    pub mounts: bool,
    /// [`crate::Security`] is enforced. A setting that the executor cannot enforce is an error,
    /// never ignored.
    pub security: bool,
    /// All processes of a task end with it, even those that have left its session and process
    /// group.
    pub contains_descendants: bool,
    /// A task that a signal has ended is distinguished from one that exited with code 128 + n,
    /// whoever sent the signal. Without this, the executor reports what its backend says, and a
    /// signal only if it knows of one.
    pub exit_signals: bool,
    /// [`Executor::exec_task`] works.
    pub exec: bool,
    /// [`Executor::attach`] works, and tasks get the [`crate::Console`] that they specify. Without
    /// this they have neither a terminal nor input.
    pub attach: bool,
    /// [`Executor::usage`] works.
    pub usage: bool,
    /// Single files can be mounted anywhere, for example `/etc/hosts` or the termination log,
    /// whatever else is mounted next to them.
    pub file_mounts: bool,
    /// The executor resolves host names on behalf of its tasks, with the pod's
    /// [`TaskConfig::HOSTS`] and [`TaskConfig::RESOLV_CONF`]. The tasks need not see
    /// these files.
    pub names: bool,
    /// [`Executor::open_sandbox`] works, and tasks can run in the sandbox.
    pub sandboxes: bool,
    /// [`Executor::start_until`] and [`Executor::extend_deadline`] work: a task is killed at its
    /// deadline even if the agent is dead or paused then. Pods need this for automatic failover.
    pub deadlines: bool,
    /// Tasks share their PID and IPC namespaces at least as widely as [`TaskConfig::pid_namespace`]
    /// and [`TaskConfig::ipc_namespace`] say.
    pub namespaces: bool,
    /// [`TaskConfig::sysctls`] are set. One that the executor cannot set for the pod alone is an
    /// error.
    pub sysctls: bool,
    /// [`crate::TaskMount::propagation`] is followed. A mode that the executor cannot provide is an
    /// error.
    pub mount_propagation: bool,
    /// [`Executor::resize_task`] works.
    pub resize: bool,
    /// [`TaskConfig::user_namespace`] is followed, or else the task fails.
    pub user_namespaces: bool,
    /// Tasks get their [`TaskConfig::devices`]. Without this, the agent passes them as mounts.
    pub devices: bool,
    /// A command is killed at its [`ExecConfig::timeout`], if it runs on this machine.
    pub exec_timeouts: bool,
    /// [`Executor::attach`] works between the creation and the start of a task without a terminal. Such a session gets
    /// every byte of the output, however slowly it reads. The default [`Executor::start_job`] needs this.
    pub attach_before_start: bool,
    /// [`TaskConfig::app_armor`] and [`TaskConfig::se_linux`] are applied, or else the task is refused.
    pub security_modules: bool,
    /// [`Executor::pull_volume`] and [`Executor::copy_volume`] work.
    pub image_volumes: bool,
    /// [`TaskConfig::unmasked_proc`] is followed.
    pub unmasked_proc: bool,
    /// [`TaskConfig::no_network`] is enforced.
    pub no_network: bool,
    /// Its tasks are containers, to which [`TaskConfig::own_network`] applies. Other tasks listen in the machine's network.
    pub own_networks: bool,
    /// It refuses tasks with [`TaskConfig::own_network`], because this machine lacks what they need.
    pub refuses_own_network: bool,
    /// It refuses tasks that are [confined](TaskConfig::confined), because the kernel does not let it confine them.
    pub refuses_confined: bool,
    /// [`Executor::signal`] works.
    pub signals: bool,
    /// The executor has an [`Executor::start_job`] of its own, so it runs jobs even without
    /// [`attach_before_start`](Self::attach_before_start).
    pub start_job: bool,
    /// The names of the [`TaskConfig::options`] that it understands. A job with another one is refused.
    pub options: &'static [&'static str],
}

/// Whether an executor's backend can be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// It responds.
    Healthy,
    /// It does not respond; the text says why and what to do.
    Unhealthy(String),
}

/// Runs tasks of one kind. The [crate's documentation](crate) lists the invariants.
///
/// ```
/// use quorate_executor::{Error, Executor, Observed, Pull, TaskConfig};
///
/// /// Starts a task as the agent does. Each of these calls may be repeated.
/// async fn run(executor: &dyn Executor, spec: &TaskConfig) -> Result<Observed, Error> {
///     executor.pull(&spec.image, &Pull::default()).await?;
///     executor.create_task(spec).await?;
///     executor.start(&spec.id).await?;
///     Ok(executor.observe(&spec.id).await)
/// }
/// ```
#[async_trait]
pub trait Executor: Send + Sync + std::fmt::Debug + 'static {
    /// The `runtimeClassName` that selects this executor: `process`, `docker` or `wasm`, for
    /// example.
    fn kind(&self) -> &'static str;

    /// What this executor can do. Never changes.
    fn capabilities(&self) -> Capabilities;

    /// Whether its backend can be used now.
    async fn health(&self) -> Health;

    /// Makes an image available on this node, with the pod's pull policy and credentials. Dropping the future cancels it.
    ///
    /// # Errors
    /// [`Error::Artifact`] if there is no such image, or if this pod may not use it.
    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error>;

    /// Asks the registry whether these logins allow the pull of an image that is on this node already. The agent calls
    /// this before a pod uses an image that was pulled with the Secrets of another. An image that comes from no
    /// registry passes. By default, this pulls with [`PullPolicy::Always`].
    ///
    /// # Errors
    /// The registry refuses them or cannot be reached, or the policy is [`PullPolicy::Never`].
    async fn check_access(&self, image: &str, how: &Pull) -> Result<(), Error> {
        if how.policy == PullPolicy::Never {
            let reason = "is not present for this pod, and the pull policy is Never".to_owned();
            return Err(Error::Artifact { image: image.to_owned(), reason });
        }
        let always = Pull { policy: PullPolicy::Always, logins: how.logins.clone() };
        self.pull(image, &always).await
    }

    /// The digest of an image, for the `imageID` of containers; `None` if it is not on this node. Optional.
    ///
    /// # Errors
    /// [`Error::Unsupported`], the default; or the backend cannot be used.
    async fn image_id(&self, image: &str) -> Result<Option<String>, Error> {
        Err(Error::Unsupported { executor: self.kind(), what: format!("the digest of {image}") })
    }

    /// Like [`Executor::pull`], for an image whose files become a volume: it need not have a program. Returns a digest
    /// that changes whenever those files do. Optional: [`Capabilities::image_volumes`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability, and as for [`Executor::pull`].
    async fn pull_volume(&self, image: &str, _how: &Pull) -> Result<String, Error> {
        Err(Error::Unsupported { executor: self.kind(), what: format!("{image} as a volume") })
    }

    /// Fills an empty directory with the files for which [`Executor::pull_volume`] has returned this digest. Temporary
    /// files may be put beside the directory; the caller removes them. Optional: [`Capabilities::image_volumes`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability. Otherwise the node no longer has these files, or the disk fails.
    async fn copy_volume(&self, image: &str, _digest: &str, _dir: &Path) -> Result<(), Error> {
        Err(Error::Unsupported { executor: self.kind(), what: format!("{image} as a volume") })
    }

    /// Waits until this image is being compiled. The agent calls this beside [`Executor::pull`], and
    /// reports it as the pod's event `Compiling`. By default, this never returns.
    async fn compiling(&self, _image: &str) {
        std::future::pending::<()>().await;
    }

    /// Compiles the program of a task whose image has been pulled. Unlike [`Executor::create_task`],
    /// which reports what is wrong with the program, this may take long. By default, it does nothing.
    async fn compile(&self, _task: &TaskConfig) {}

    /// Called once when an agent starts, before it creates or adopts any task. By default, this does
    /// nothing.
    fn set_node(&self, _node: Arc<dyn crate::NodeServices>) {}

    /// Limits a pod as a whole: the tasks and the sandbox that are created from now on, and the
    /// memory that they leave behind, until [`Executor::remove_pod`]. Unless the pod has neither
    /// requests nor limits, the agent calls this before it creates each task, and to resize the pod.
    /// By default, this does nothing, and each task has only its own limits.
    ///
    /// # Errors
    /// An I/O error of the kind `OutOfMemory` if the pod uses more than the new limit, and keeps its
    /// former one. After any other error, the agent starts no task of a pod with limits.
    async fn limit_pod(&self, _pod: &Uid, _resources: PodResources) -> Result<(), Error> {
        Ok(())
    }

    /// Registers a task without starting it.
    ///
    /// # Errors
    /// The task is invalid or unsupported, or the backend cannot be used.
    async fn create_task(&self, task: &TaskConfig) -> Result<(), Error>;

    /// Creates a sandbox for a pod and returns its network namespace: a namespace with only a
    /// loopback interface, and a host name. All tasks that are created with [`TaskConfig::sandbox`]
    /// run in it. If the pod already has a sandbox, it stays. It exists until
    /// [`Executor::remove_pod`] or until the process that holds it ends. Optional:
    /// [`Capabilities::sandboxes`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability; otherwise the backend cannot be used.
    async fn open_sandbox(&self, pod: &Uid, _host_name: Option<&str>) -> Result<OwnedFd, Error> {
        let what = format!("a network namespace for pod {pod}");
        Err(Error::Unsupported { executor: self.kind(), what })
    }

    /// Starts a created task. For a running task, this returns the same as the first time. For a
    /// task that has exited, it is an error.
    ///
    /// # Errors
    /// [`Error::Start`] if it cannot run; the task then counts as exited with
    /// [`crate::ExitCause::StartFailed`].
    async fn start(&self, task: &TaskId) -> Result<Started, Error>;

    /// Like [`Executor::start`], but the task and all its descendants are killed at a deadline,
    /// whatever has happened to the agent by then. The deadline is a time since the machine's boot,
    /// suspension included: a value of [`Executor::boot_time`]. Optional:
    /// [`Capabilities::deadlines`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability. [`Error::Start`] if the deadline has passed,
    /// and as for [`Executor::start`].
    async fn start_until(&self, task: &TaskId, _deadline: Duration) -> Result<Started, Error> {
        Err(unsupported(self.kind(), "a deadline for", task))
    }

    /// The present time on the clock of its deadlines; by default that of the machine.
    fn boot_time(&self) -> Duration {
        quorate_seams::SystemClock::shared().boot_time().0
    }

    /// Postpones the deadlines of a pod's running tasks. A later deadline stays. Succeeds if no task
    /// runs. Optional: [`Capabilities::deadlines`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability, or if a running task has no deadline;
    /// otherwise the backend cannot be used.
    async fn extend_deadline(&self, pod: &Uid, _deadline: Duration) -> Result<(), Error> {
        let what = format!("a deadline for pod {pod}");
        Err(Error::Unsupported { executor: self.kind(), what })
    }

    /// Fetches an image and runs it as a [`Job`](crate::Job). The task's directory does not exist, and it needs neither a
    /// log nor a record. By default, it is created, attached to, started and removed like any other, which requires
    /// [`Capabilities::attach_before_start`]. Override this if there is a cheaper way, and then see
    /// [`TaskConfig::job_timeout`].
    ///
    /// # Errors
    /// The job has not started. If that is uncertain, the error belongs into the session's events instead.
    async fn start_job(
        self: Arc<Self>,
        task: TaskConfig,
        pull: &Pull,
    ) -> Result<JobSession, Error> {
        job::start_as_task(self, task, pull).await
    }

    /// The state of a task. Never fails: if the state is unknown, it is [`Observed::Unreachable`].
    async fn observe(&self, task: &TaskId) -> Observed;

    /// Waits for the exit of a task. The default follows [`Executor::events`] and [`Executor::observe`].
    ///
    /// # Errors
    /// The task is absent, or the backend has been unreachable ten times in a row.
    async fn wait(&self, task: &TaskId) -> Result<ExitRecord, Error> {
        crate::wait::for_exit(self, task).await
    }

    /// Sends a signal to the main process of a task. Succeeds if the task does not run. Optional:
    /// [`Capabilities::signals`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability, [`Error::Invalid`] if there is no such signal; otherwise the
    /// backend cannot be used.
    async fn signal(&self, task: &TaskId, _signal: i32) -> Result<(), Error> {
        Err(unsupported(self.kind(), "a signal to", task))
    }

    /// Advice for the author of a task that has exited, such as that its program seems to have become a daemon. The
    /// agent asks before it removes the task, and records the answer as an event. By default there is none.
    async fn exit_hint(&self, _task: &TaskId) -> Option<String> {
        None
    }

    /// Stops a task. Returns as soon as the stop has begun, without waiting for the exit. Succeeds
    /// if the task has exited or is absent. A later [`Stop::Kill`] or shorter grace period
    /// overrides an earlier stop.
    ///
    /// # Errors
    /// The backend cannot be used.
    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error>;

    /// Forgets a task that has ended and frees its resources. Succeeds if the task is absent.
    ///
    /// # Errors
    /// The task is running, or the backend cannot be used.
    async fn remove(&self, task: &TaskId) -> Result<(), Error>;

    /// Frees what the executor holds for the pod as a whole, such as a shim or a sandbox, once its
    /// tasks are removed. Idempotent.
    ///
    /// # Errors
    /// The backend cannot be used.
    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error>;

    /// Lists all tasks that the executor holds on this node, whoever created them. A restarted
    /// agent finds its tasks and orphans this way.
    ///
    /// # Errors
    /// The backend cannot be used.
    async fn adopt(&self) -> Result<Vec<Found>, Error>;

    /// Called when the agent shuts down in order; no other call follows. Tasks that need the agent
    /// end. After this returns, others may use what belonged to the executor, such as its
    /// directory. By default, this does nothing.
    async fn close(&self) {}

    /// The images on this node, by the names that pods use, with their sizes in bytes. Optional:
    /// the scheduler prefers nodes that already have a pod's images.
    ///
    /// # Errors
    /// The backend cannot be used.
    async fn images(&self) -> Result<BTreeMap<String, u64>, Error> {
        Ok(BTreeMap::new())
    }

    /// A directory of this machine on the file system that holds the executor's images and what
    /// [`Executor::written`] counts: a kubelet's `imagefs` and `containerfs`. The agent evicts pods
    /// if that runs out of space or inodes. `None`, the default, if they are in the node's directory
    /// or on another machine.
    ///
    /// # Errors
    /// The backend cannot be used.
    async fn image_filesystem(&self) -> Result<Option<PathBuf>, Error> {
        Ok(None)
    }

    /// Removes the images that this executor has fetched and that no task needs. The agent calls it
    /// under disk pressure, before it evicts a pod. By default, this does nothing.
    ///
    /// # Errors
    /// The backend cannot be used.
    async fn remove_unused_images(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Removes unused images that this executor has fetched, the least recently used first, until this
    /// many bytes are freed. Images that were just fetched or used stay. The agent calls it while the
    /// image file system is 85 % full or more. By default, this does nothing.
    ///
    /// # Errors
    /// The backend cannot be used.
    async fn free_image_space(&self, _bytes: u64) -> Result<(), Error> {
        Ok(())
    }

    /// Hints about tasks that may have changed, from now on. The stream ends only with the
    /// executor.
    fn events(&self) -> BoxStream<'static, Event>;

    /// Runs a further command in a running task. Optional: [`Capabilities::exec`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability; otherwise the task is not running, the
    /// command cannot be started, or the backend cannot be used.
    async fn exec_task(&self, task: &TaskId, _exec: &ExecConfig) -> Result<ExecSession, Error> {
        Err(unsupported(self.kind(), "running a command in", task))
    }

    /// Attaches to the main process of a running task: to its output from now on and, with `stdin`,
    /// to its input if its [`crate::Console`] has one. The session ends with the task, without its
    /// exit code. Optional: [`Capabilities::attach`]; see also [`Capabilities::attach_before_start`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability; otherwise the task is not running, or the
    /// backend cannot be used.
    async fn attach(&self, task: &TaskId, _stdin: bool) -> Result<ExecSession, Error> {
        Err(unsupported(self.kind(), "attaching to", task))
    }

    /// Changes the limits and the weight of a running task. What is `None` stays as it is. Optional:
    /// [`Capabilities::resize`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability; otherwise the task is not running, the
    /// kernel rejects a limit, or the backend cannot be used.
    async fn resize_task(&self, task: &TaskId, _to: TaskResources) -> Result<(), Error> {
        Err(unsupported(self.kind(), "resizing", task))
    }

    /// The resource usage of a running task. Optional: [`Capabilities::usage`].
    ///
    /// # Errors
    /// [`Error::Unsupported`] without that capability; otherwise the task is not running, or the
    /// backend cannot be used.
    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        Err(unsupported(self.kind(), "measuring", task))
    }

    /// The bytes that a task has written to a file system of its own, such as a container's
    /// writable layer, without its mounts and its log. They count as ephemeral storage. This may
    /// have to read the whole file system, so callers should call it rarely. By default, it returns
    /// zero.
    ///
    /// # Errors
    /// The task is absent, or the backend cannot be used.
    async fn written(&self, _task: &TaskId) -> Result<u64, Error> {
        Ok(0)
    }

    /// The bytes of shared memory that a pod has, such as System V segments and files in `/dev/shm`.
    /// They outlive the task that has filled them, and with it its limit. By default, it returns zero.
    ///
    /// # Errors
    /// The backend cannot be used.
    async fn shared_memory(&self, _pod: &Uid) -> Result<u64, Error> {
        Ok(0)
    }
}

fn unsupported(executor: &'static str, what: &str, task: &TaskId) -> Error {
    Error::Unsupported { executor, what: format!("{what} task {task}") }
}

/// An executor that several components share.
pub type SharedExecutor = Arc<dyn Executor>;
