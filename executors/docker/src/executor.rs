//! The implementation of [`Executor`].

use crate::calls::{Calls, KIND, engine_error};
use crate::deadlines::{self, Deadlines};
use crate::devices;
use crate::engine::{
    Client, Container, Enforced, Engine, EngineError, EngineInfo, EngineResult, Phase, Terminal,
};
use crate::feed::Feed;
use crate::image_cache::ImageCache;
use crate::journal::Journal;
use crate::options::DockerOptions;
use crate::output::Outputs;
use crate::pins::Pins;
use crate::pod_groups::PodGroups;
use crate::stopper::Stopper;
use crate::{
    completeness, container_config, exec_timeout, image, names, session, signal, state, stopper,
};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, iter};
use quorate_executor::unstable::run_as_task;
use quorate_executor::{
    Capabilities, Error, Event, ExecConfig, ExecSession, Executor, Found, Health, JobSession,
    NamespaceMode, Observed, PodResources, Pull, Started, Stop, TaskConfig, TaskId, TaskResources,
    Usage,
};
use quorate_macros::async_impl;
use quorate_process::unstable::ContainerDeadline;
use quorate_seams::{Seams, spawn_detached};
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::fs;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// Number of containers to inspect at the same time.
const INSPECT_CONCURRENCY: usize = 8;

/// How long an image stays after its last use even under disk pressure, as with a kubelet: its
/// container may be about to be created.
const MIN_IMAGE_AGE: Duration = Duration::from_secs(120);

/// Runs tasks as containers of a Docker Engine. See the [crate's documentation](crate).
#[derive(Debug)]
pub struct DockerExecutor {
    pub(crate) shared: Arc<Shared>,
    feed: Feed,
    enforced: Enforced,
    /// What the engine has last said about itself.
    info: quorate_seams::sync::Mutex<EngineInfo>,
    /// Whether this process can open the network namespaces of others.
    sees_networks: bool,
    /// Whether a watchdog can kill containers, as far as that was known at the start.
    has_deadlines: bool,
}

/// A start may outlive the executor, and would copy the same output as its successor.
impl Drop for DockerExecutor {
    fn drop(&mut self) {
        self.shared.outputs.close();
    }
}

/// The state that background operations share with the executor.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) calls: Calls,
    pub(crate) options: DockerOptions,
    pub(crate) journal: Journal,
    pub(crate) deadlines: Deadlines,
    pub(crate) image_cache: ImageCache,
    pub(crate) outputs: Outputs,
    pub(crate) pins: Pins,
    pub(crate) pod_groups: PodGroups,
    pub(crate) stopper: Stopper,
    pub(crate) turns: crate::start::KeyedLocks,
    /// Held while a container's writable layer is being measured.
    pub(crate) reading: Arc<Mutex<()>>,
    /// The containers of Podman to which a session has attached before their start, as they were until then. That gives
    /// them a state which Docker's API lacks, so they cannot be inspected.
    pub(crate) initialized: quorate_seams::sync::Mutex<BTreeMap<TaskId, Container>>,
}

/// Whether this process can open the network namespaces of others, which requires `CAP_SYS_PTRACE`
/// and `CAP_SYS_ADMIN`.
fn sees_networks() -> bool {
    let needed = (1 << 19) | (1 << 21);
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mut lines = status.lines();
    let effective = lines.find_map(|line| line.strip_prefix("CapEff:"));
    effective
        .and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok())
        .is_some_and(|bits| bits & needed == needed)
}

impl DockerExecutor {
    /// Creates an executor for the engine behind a socket. Succeeds even if the engine does not
    /// respond. Until it does, the executor is [`Health::Unhealthy`], and the engine is assumed to
    /// enforce limits, as nearly all do.
    ///
    /// # Errors
    /// [`Error::Io`] if the directory for the executor's records cannot be created.
    #[quorate_macros::boxed]
    pub async fn connect(options: DockerOptions, seams: Seams) -> Result<Arc<Self>, Error> {
        let engine = Arc::new(Client::new(options.socket.clone()));
        Self::over(engine, options, seams).await
    }

    pub(crate) async fn over(
        engine: Arc<dyn Engine>,
        options: DockerOptions,
        seams: Seams,
    ) -> Result<Arc<Self>, Error> {
        let journal = Journal::open(&options.dir)?;
        let calls = Calls { engine, clock: seams.clock, time_limit: options.call_timeout };
        let info = calls.ask(calls.engine.probe()).await.ok();
        let has_deadlines =
            info.as_ref().is_none_or(|it| it.is_local) && ContainerDeadline::is_possible();
        let info = info.unwrap_or_default();
        let feed = Feed::start(calls.clone(), options.node.clone());
        let shared = Shared {
            outputs: Outputs::new(calls.clone()),
            stopper: Stopper::new(calls.clone(), journal.clone()),
            turns: crate::start::KeyedLocks::default(),
            deadlines: Deadlines::new(&options.dir),
            pins: Pins::new(&options.dir),
            pod_groups: PodGroups::new(),
            reading: Arc::default(),
            initialized: Default::default(),
            image_cache: ImageCache::open(&options.dir),
            calls,
            options,
            journal,
        };
        let sees_networks = sees_networks();
        let (enforced, info) = (info.enforced, quorate_seams::sync::Mutex::new(info));
        Ok(Arc::new(Self {
            shared: Arc::new(shared),
            feed,
            enforced,
            info,
            sees_networks,
            has_deadlines,
        }))
    }

    /// Loads the images of an archive that `docker save` has written.
    ///
    /// # Errors
    /// [`Error::Artifact`] if the archive is invalid; otherwise the engine cannot be used.
    pub async fn load(&self, archive: Bytes) -> Result<(), Error> {
        let load = self.shared.calls.engine.load(archive);
        self.load_archive("an archive", load).await
    }

    /// Creates an image from a tar archive of a root file system, with this entry point, like
    /// `docker import`.
    ///
    /// # Errors
    /// [`Error::Artifact`] if the engine rejects it; otherwise the engine cannot be used.
    pub async fn import(
        &self,
        rootfs: Bytes,
        image: &str,
        entrypoint: &[String],
    ) -> Result<(), Error> {
        let import = self.shared.calls.engine.import(rootfs, image, entrypoint);
        self.load_archive(image, import).await
    }

    /// Removes an image. Succeeds if there is no such image.
    ///
    /// # Errors
    /// [`Error::Artifact`] if a container uses it; otherwise the engine cannot be used.
    pub async fn remove_image(&self, image: &str) -> Result<(), Error> {
        let remove = self.shared.calls.engine.remove_image(image);
        match self.shared.calls.ask(remove).await {
            Ok(()) | Err(EngineError::Missing(_)) => Ok(()),
            Err(EngineError::Conflict(reason)) => Err(image::artifact(image, &reason)),
            Err(fault) => Err(engine_error(&format!("removing image {image}"), &fault)),
        }
    }

    /// What the engine has last said about itself.
    fn info(&self) -> EngineInfo {
        let mut info = self.info.lock();
        if let Some(known) = self.shared.calls.engine.known() {
            *info = known;
        }
        info.clone()
    }

    async fn start_task(
        &self,
        task: &TaskId,
        deadline: Option<Duration>,
    ) -> Result<Started, Error> {
        if !task.is_possible() {
            return Err(Error::Absent(task.clone()));
        }
        // The start continues even if the caller is cancelled, and later callers wait for its end.
        let shared = self.shared.clone();
        let id = task.clone();
        let started = spawn_detached(async move { shared.start(&id, deadline).await }).await;
        let stopped = |_| EngineError::Lost("the agent's runtime is shutting down".to_owned());
        started.map_err(stopped).map_err(|fault| engine_error("starting a task", &fault))?
    }

    /// Refuses a deadline that no watchdog could hold.
    async fn check_deadlines(&self) -> Result<(), Error> {
        // The engine may have started after this executor.
        if self.has_deadlines
            && self.info().version.is_empty()
            && let Health::Unhealthy(reason) = self.health().await
        {
            return Err(Error::Unreachable { executor: KIND, reason });
        }
        if self.has_deadlines && self.info().is_local {
            return Ok(());
        }
        Err(deadlines::unsupported("it needs root, and an engine whose processes are visible"))
    }

    async fn load_archive(
        &self,
        what: &str,
        call: impl Future<Output = EngineResult<()>>,
    ) -> Result<(), Error> {
        let shared = &self.shared;
        match shared.calls.ask_for(shared.options.pull_timeout, call).await {
            Ok(()) => Ok(()),
            Err(lost @ EngineError::Lost(_)) => {
                Err(engine_error(&format!("loading {what}"), &lost))
            }
            Err(fault) => Err(image::artifact(what, &fault.to_string())),
        }
    }
}

impl Shared {
    /// The container of a task, if this executor has created it.
    pub(crate) async fn find(&self, task: &TaskId) -> EngineResult<Option<Container>> {
        if !task.is_possible() {
            return Ok(None);
        }
        if let Some(container) = self.initialized.lock().get(task) {
            return Ok(Some(container.clone()));
        }
        let found = self.calls.ask(self.calls.engine.inspect(&names::container(task))).await?;
        let found = found.filter(|found| names::task(&found.labels).as_ref() == Some(task));
        Ok(found.map(|found| self.journal.complete(task, found)))
    }

    /// The same, with the error converted.
    pub(crate) async fn look(&self, task: &TaskId) -> Result<Option<Container>, Error> {
        let found = self.find(task).await;
        found.map_err(|fault| engine_error(&format!("inspecting task {task}"), &fault))
    }

    /// The state of a container. An exit is reported only after the output is in the log file.
    async fn observe_flushed(&self, task: &TaskId, container: &Container) -> Observed {
        if container.phase == Phase::Exited
            && let Err(fault) = self.drain(task, container).await
        {
            return Observed::Unreachable(format!(
                "the container has exited, but its output cannot be read: {fault}"
            ));
        }
        let mut note = self.journal.read(task);
        if container.phase != Phase::Running && self.deadlines.of(task).has_killed() {
            note.get_or_insert_default().killed = true;
        }
        state::observed(container, note)
    }

    async fn drain(&self, task: &TaskId, container: &Container) -> EngineResult<()> {
        match names::log(&container.labels) {
            Some(path) => self.outputs.drain(task, path).await,
            None => Ok(()),
        }
    }

    /// Continues what an earlier agent began: following the output and waiting for the end of a
    /// grace period.
    async fn adopt_container(&self, name: &str) -> Result<Option<Found>, Error> {
        let found = self.calls.inspect(name, &format!("inspecting container {name}")).await?;
        let Some(container) = found else { return Ok(None) };
        let Some(task) = names::task(&container.labels) else { return Ok(None) };
        if container.phase != Phase::Created {
            self.pins.release(&task).await;
        }
        if container.phase == Phase::Running {
            if let Some(path) = names::log(&container.labels) {
                self.outputs.follow(&task, path);
            }
            self.stopper.resume(&task);
        }
        let observed = self.observe_flushed(&task, &self.journal.complete(&task, container)).await;
        Ok((observed != Observed::Absent).then_some(Found { task, observed }))
    }
}

#[async_impl]
impl Executor for DockerExecutor {
    fn kind(&self) -> &'static str {
        KIND
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.survives_agent = true;
        capabilities.contains_descendants = true;
        capabilities.mounts = true;
        capabilities.file_mounts = true;
        capabilities.security = true;
        capabilities.exec = true;
        // Without privileges, only the commands of the same user can be killed.
        capabilities.exec_timeouts = self.sees_networks;
        capabilities.attach = true;
        capabilities.attach_before_start = true;
        capabilities.security_modules = true;
        capabilities.usage = true;
        capabilities.deadlines = self.has_deadlines;
        capabilities.no_network = true;
        capabilities.own_networks = true;
        capabilities.signals = true;
        capabilities.start_job = true;
        capabilities.namespaces = true;
        capabilities.sysctls = true;
        capabilities.devices = true;
        capabilities.image_volumes = true;
        capabilities.mount_propagation = true;
        capabilities.resize = self.info().resizes();
        capabilities.sandboxes = self.sees_networks;
        capabilities.limits_cpu = self.enforced.cpu;
        capabilities.limits_memory = self.enforced.memory;
        capabilities.limits_pids = self.enforced.pids;
        capabilities
    }

    async fn health(&self) -> Health {
        match self.shared.calls.ask(self.shared.calls.engine.probe()).await {
            Ok(info) => {
                *self.info.lock() = info;
                Health::Healthy
            }
            Err(fault) => {
                let socket = self.shared.options.socket.display();
                Health::Unhealthy(format!("{socket}: {fault}; is the engine running?"))
            }
        }
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.shared.pull(image, how).await
    }

    async fn pull_volume(&self, image: &str, how: &Pull) -> Result<String, Error> {
        self.shared.pull(image, how).await?;
        let id = self.image_id(image).await?;
        id.ok_or_else(|| Error::tag_has_moved(image))
    }

    async fn copy_volume(&self, image: &str, digest: &str, dir: &Path) -> Result<(), Error> {
        self.shared.copy_image(image, digest, dir).await
    }

    async fn limit_pod(&self, pod: &Uid, resources: PodResources) -> Result<(), Error> {
        // The engine may have started after this executor.
        if self.info().version.is_empty() {
            self.health().await;
        }
        let Some(driver) = self.info().pod_groups() else { return Ok(()) };
        self.shared.pod_groups.limit(&self.shared.options.socket, driver, pod, resources).await
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        if spec.host_network
            && !spec.serves.is_empty()
            && self.info().rootless
            && !self.info().is_podman
        {
            let reason = "nothing could reach them, because a rootless engine has a `host` network of its own: remove `host_network`";
            return Err(spec.invalid("ports", reason));
        }
        let mut spec = spec.clone();
        let cdi_devices = devices::resolve(&mut spec).await?;
        let spec = &spec;
        let mut container_config = container_config::of(spec, &self.shared.options)?;
        container_config.cdi_devices = cdi_devices;
        container_config.cgroup_parent = self.shared.pod_groups.parent(&spec.id.pod);
        self.shared.check_user(spec).await?;
        if let (None, Some(group)) = (spec.security.user, spec.security.group) {
            container_config.user = Some(self.shared.user_in_group(spec, group).await?);
        }
        if [spec.pid_namespace, spec.ipc_namespace].contains(&NamespaceMode::Pod) {
            let sandbox = self.shared.sandbox(&spec.id.pod, spec.host_name.as_deref()).await?;
            container_config
                .ipc
                .take_if(|_| spec.ipc_namespace == NamespaceMode::Pod && !sandbox.shares_ipc);
        }
        let is_podman = self.info().is_podman;
        if let (true, Some(target), NamespaceMode::Task) =
            (is_podman, &spec.target, spec.pid_namespace)
            && let Some(Container { pid: Some(pid), .. }) = self.shared.look(target).await?
        {
            // Podman keeps a container for as long as another one names it, and so could not replace the target.
            container_config.processes = Some(format!("ns:/proc/{pid}/ns/pid"));
        }
        self.shared.create(spec, container_config).await
    }

    async fn open_sandbox(&self, pod: &Uid, host_name: Option<&str>) -> Result<OwnedFd, Error> {
        let pid = self.shared.sandbox(pod, host_name).await?.pid;
        let doing = format!("opening the network namespace of sandbox {}", names::sandbox(pod));
        let network = fs::File::open(format!("/proc/{pid}/ns/net"));
        network.map(OwnedFd::from).map_err(|error| Error::io(doing, error))
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        self.start_task(task, None).await
    }

    async fn start_until(&self, task: &TaskId, deadline: Duration) -> Result<Started, Error> {
        self.check_deadlines().await?;
        self.start_task(task, Some(deadline)).await
    }

    fn boot_time(&self) -> Duration {
        self.shared.calls.clock.boot_time().0
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        match self.check_deadlines().await {
            // The deadlines that exist are postponed without the engine.
            Ok(()) | Err(Error::Unreachable { .. }) => {
                self.shared.extend_deadline(pod, deadline).await
            }
            refused => refused,
        }
    }

    async fn start_job(
        self: Arc<Self>,
        mut task: TaskConfig,
        pull: &Pull,
    ) -> Result<JobSession, Error> {
        let mut pull = pull.clone();
        if pull.policy == Pull::default().policy {
            pull.policy = self.shared.options.pull;
        }
        match self.shared.pull(&task.image, &pull).await {
            // An engine that has been replaced has refused the former version of the API.
            Err(Error::Unreachable { .. }) if self.shared.calls.engine.known().is_none() => {
                self.shared.pull(&task.image, &pull).await?;
            }
            pulled => pulled?,
        }
        task.log_path = names::NO_LOG.into();
        run_as_task(self, task).await
    }

    async fn signal(&self, task: &TaskId, signal: i32) -> Result<(), Error> {
        task.check_signal(signal)?;
        if signal == signal::KILL {
            return self.stop(task, Stop::Kill).await;
        }
        match self.shared.look(task).await? {
            Some(Container { phase: Phase::Running, .. }) => {
                stopper::send(&self.shared.calls, task, signal).await
            }
            _ => Ok(()),
        }
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        match self.shared.find(task).await {
            Err(fault) => Observed::Unreachable(fault.to_string()),
            Ok(None) => Observed::Absent,
            Ok(Some(container)) => self.shared.observe_flushed(task, &container).await,
        }
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        match self.shared.look(task).await? {
            Some(Container { phase: Phase::Running, .. }) => {
                self.shared.stopper.stop(task, how).await
            }
            _ => Ok(()),
        }
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        let Some(container) = self.shared.look(task).await? else {
            // Somebody else may have removed the container.
            return if task.is_possible() {
                self.shared.deadlines.forget(task).await
            } else {
                Ok(())
            };
        };
        if container.phase == Phase::Running {
            return Err(Error::still_runs(task));
        }
        if container.phase == Phase::Exited {
            let drained = self.shared.drain(task, &container).await;
            drained.map_err(|fault| engine_error(&format!("reading output of {task}"), &fault))?;
        }
        self.shared.remove(task).await
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        let of_pod = format!("{}-", names::sandbox(pod));
        self.shared.pins.release_if(move |name| name.starts_with(&of_pod)).await;
        self.shared.close_sandbox(pod).await?;
        self.shared.pod_groups.remove(pod).await;
        Ok(())
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        let shared = &self.shared;
        let labels = [(names::NODE.to_owned(), shared.options.node.clone())];
        let listed = shared.calls.ask(shared.calls.engine.list(&labels)).await;
        let listed = listed.map_err(|fault| engine_error("listing containers", &fault))?;
        let looks = listed.into_iter().map(async |name| shared.adopt_container(&name).await);
        let found: Vec<_> = iter(looks).buffered(INSPECT_CONCURRENCY).collect().await;
        found.into_iter().filter_map(Result::transpose).collect()
    }

    async fn image_id(&self, image: &str) -> Result<Option<String>, Error> {
        let found = self.shared.calls.ask(self.shared.calls.engine.image(image)).await;
        Ok(found.map_err(|fault| engine_error("inspecting an image", &fault))?.map(|it| it.id))
    }

    async fn images(&self) -> Result<BTreeMap<String, u64>, Error> {
        let listed = self.shared.calls.ask(self.shared.calls.engine.images()).await;
        let listed = listed.map_err(|fault| engine_error("listing images", &fault))?;
        let named =
            listed.iter().flat_map(|it| it.names.iter().map(|name| (name.clone(), it.bytes)));
        Ok(named.collect())
    }

    async fn image_filesystem(&self) -> Result<Option<PathBuf>, Error> {
        let dirs = self.info().image_dirs;
        Ok(dirs.into_iter().find(|dir| dir.is_dir()))
    }

    async fn free_image_space(&self, bytes: u64) -> Result<(), Error> {
        let limit = self.shared.image_cache.bytes().saturating_sub(bytes);
        let evicted = self.shared.evict_images(limit, MIN_IMAGE_AGE, None).await;
        evicted.map_err(|fault| engine_error("removing unused images", &fault))
    }

    async fn remove_unused_images(&self) -> Result<(), Error> {
        self.free_image_space(u64::MAX).await
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.feed.events()
    }

    async fn exec_task(&self, task: &TaskId, exec: &ExecConfig) -> Result<ExecSession, Error> {
        let (calls, name) = (&self.shared.calls, names::container(task));
        let opened = self.shared.while_running(task, calls.engine.exec(&name, exec)).await?;
        let opened = opened.map_err(|fault| match fault {
            EngineError::Refused(reason) => {
                Error::Start { task: task.clone(), command: exec.command.join(" "), reason }
            }
            fault => engine_error(&format!("running a command in {task}"), &fault),
        })?;
        let id = opened.id.clone();
        if let Some(size) = exec.size {
            // If this fails, the command runs in a terminal of the wrong size.
            let _ = calls.ask(calls.engine.resize(&Terminal::Command(id.clone()), size)).await;
        }
        let session = session::of(opened, calls.clone(), task.to_string(), exec.tty);
        let Some(timeout) = exec.timeout else { return Ok(session) };
        Ok(exec_timeout::enforce(session, calls.clone(), id, timeout))
    }

    async fn attach(&self, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
        let (calls, name) = (&self.shared.calls, names::container(task));
        let failed = |fault| engine_error(&format!("attaching to {task}"), &fault);
        let attaching = calls.engine.attach(&name, stdin);
        let attached = match self.shared.look(task).await? {
            Some(container) if state::observed(&container, None) == Observed::Created => {
                let mut attached = calls.ask(attaching).await.map_err(|fault| match fault {
                    EngineError::Refused(reason) => {
                        Error::Start { task: task.clone(), command: name.clone(), reason }
                    }
                    fault => failed(fault),
                })?;
                if self.info().is_podman {
                    self.shared.initialized.lock().insert(task.clone(), container);
                }
                attached.output = completeness::checked(
                    attached.output,
                    calls.clone(),
                    name.clone(),
                    &self.info(),
                    stdin,
                );
                attached
            }
            _ => self.shared.while_running(task, attaching).await?.map_err(failed)?,
        };
        Ok(session::attached(attached, calls.clone(), task.to_string()))
    }

    async fn resize_task(&self, task: &TaskId, to: TaskResources) -> Result<(), Error> {
        let info = self.info();
        if !info.resizes() {
            let what = format!("resizing task {task} with {info}");
            return Err(Error::Unsupported { executor: KIND, what });
        }
        let resources = container_config::resources(to, &self.shared.options);
        let (calls, name) = (&self.shared.calls, names::container(task));
        match self.shared.while_running(task, calls.engine.update(&name, &resources)).await? {
            Ok(()) => Ok(()),
            Err(EngineError::Refused(reason) | EngineError::Failed(reason)) => {
                Err(Error::Invalid { task: task.clone(), field: "resources", reason })
            }
            Err(fault) => Err(engine_error(&format!("resizing task {task}"), &fault)),
        }
    }

    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        let (calls, name) = (&self.shared.calls, names::container(task));
        let usage = self.shared.while_running(task, calls.engine.usage(&name)).await?;
        usage.map_err(|fault| engine_error(&format!("measuring task {task}"), &fault))
    }

    async fn shared_memory(&self, pod: &Uid) -> Result<u64, Error> {
        self.shared.shared_memory(pod).await
    }

    async fn written(&self, task: &TaskId) -> Result<u64, Error> {
        self.shared.written(task).await
    }
}
