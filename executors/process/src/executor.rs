//! The executor, which forwards each call to the pod concerned.

use crate::cgroup::{Group, can_limit_pids};
use crate::client::feed::Feed;
use crate::client::job_shim::JobShim;
use crate::client::pod::{Pod, blocking};
use crate::client::{job, session};
use crate::options::ProcessOptions;
use crate::os::usage;
use crate::prepare::artifact::Fetched;
use crate::prepare::resolve::shares;
use crate::prepare::{confine, devices, groups, identity, image, nsswitch, work_dir};
use crate::procfs::Process;
use crate::protocol::container::Container;
use crate::protocol::convert::{KIND, idle};
use crate::protocol::isolation::{Image, Isolation};
use crate::protocol::launch::Launch;
use crate::shared::{HostFeatures, Shared};
use crate::shim::can_mount;
use futures::channel::oneshot;
use futures::stream::BoxStream;
use quorate_executor::{
    Capabilities, Error, Event, ExecConfig, ExecSession, Executor, Found, Health, JobSession,
    Observed, PodResources, Pull, Started, Stop, TaskConfig, TaskId, TaskResources, Usage,
    detach_job, is_plain_name,
};
use quorate_images::Images;
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_seams::{OsDisk, Seams, spawn_blocking};
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The default `terminationMessagePath`.
const TERMINATION_LOG: &str = "/dev/termination-log";

const DAEMON_HINT: &str = "The program exited and left processes in the background, which were killed. If it is a \
                           daemon that forks, use its option for staying in the foreground";

/// Runs tasks as operating-system processes. See the [crate's documentation](crate).
#[derive(Debug)]
pub struct ProcessExecutor {
    shared: Arc<Shared>,
    /// This is not part of `Shared`, because its background tasks hold that, and must end with the
    /// executor.
    feed: Feed,
    /// The tasks that are created but not started. Their records lack the values that a new shim
    /// needs if the first one dies.
    created: Mutex<BTreeMap<TaskId, Launch>>,
    job_shim: JobShim,
}

impl ProcessExecutor {
    /// Creates an executor with a runtime directory, which is created if necessary.
    /// [`Executor::adopt`] finds tasks that exist there already.
    ///
    /// # Errors
    /// [`Error::Io`] if the directory cannot be made private to this user. [`Error::Unreachable`]
    /// if the shim cannot be started: its program is missing, or it is the running program, and that
    /// has file capabilities or has loaded this crate as a shared library. Only
    /// [`ShimCommand::check`](crate::ShimCommand::check) verifies that the program really becomes a
    /// shim.
    pub fn new(options: ProcessOptions, seams: Seams) -> Result<Arc<Self>, Error> {
        options.shim.is_ready()?;
        let options = options.absolute();
        let options = options.map_err(|error| Error::io("resolving relative paths", error))?;
        let opening = format!("opening runtime directory {}", options.dir.display());
        let dir = OsDisk::private_dir(&options.dir).map_err(|error| Error::io(opening, error))?;
        let options = ProcessOptions { dir, ..options };
        let images = Images::open(image::sources(&options), seams.clock.clone());
        let images = images.map_err(|error| Error::io("opening the image directory", error))?;
        let feed = Feed::new(seams.clock.clone());
        let shared = Arc::new(Shared::new(options, seams, images));
        Ok(Arc::new(Self { shared, feed, created: Mutex::default(), job_shim: JobShim::default() }))
    }

    /// What containers need of the capabilities that an executor would have. Changes nothing, and blocks.
    #[doc(hidden)]
    #[must_use]
    pub fn expected_capabilities() -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.file_mounts = can_mount();
        capabilities.limits_pids = can_limit_pids();
        capabilities
    }

    /// Registers a task that an OCI runtime starts. Its image, variables and security context are
    /// those of `container`.
    #[doc(hidden)]
    pub async fn create_oci_task(
        &self,
        spec: &TaskConfig,
        container: Container,
    ) -> Result<(), Error> {
        let launch = self.container_launch(spec, container).await?;
        let pod = self.pod(&spec.id.pod);
        pod.create(launch.clone()).await?;
        self.created.lock().entry(spec.id.clone()).or_insert(launch);
        self.feed.watch(pod);
        Ok(())
    }

    /// Runs a job that an OCI runtime starts, as [`detach_job`] expects.
    #[doc(hidden)]
    #[quorate_macros::boxed]
    pub async fn run_oci_job(
        &self,
        spec: &TaskConfig,
        container: Container,
        reply: oneshot::Sender<JobSession>,
    ) -> Result<(), Error> {
        let launch = self.container_launch(spec, container).await?;
        job::run(&self.job_shim, &self.shared, &launch, reply).await
    }

    /// Removes the cgroups that an OCI runtime has added for a removed task, or for a whole pod. Blocks.
    #[doc(hidden)]
    pub fn remove_runtime_groups(&self, pod: &Uid, task: Option<&TaskId>) {
        self.shared.features.controllers.remove_runtime_groups(pod, task);
    }

    fn pod(&self, uid: &Uid) -> Pod {
        Pod::new(self.shared.clone(), uid.clone())
    }

    /// The pod of a task, which is absent if no task can have this identity.
    fn pod_of(&self, task: &TaskId) -> Result<Pod, Error> {
        task.is_possible().then(|| self.pod(&task.pod)).ok_or_else(|| Error::Absent(task.clone()))
    }

    async fn start_task(
        &self,
        task: &TaskId,
        deadline: Option<Duration>,
    ) -> Result<Started, Error> {
        let pod = self.pod_of(task)?;
        let mut started = pod.start(task, deadline).await;
        if matches!(started, Err(Error::Absent(_))) && pod.observe(task).await == Observed::Created
        {
            let launch = self.created.lock().get(task).cloned();
            if let Some(launch) = launch {
                pod.create(launch).await?;
                started = pod.start(task, deadline).await;
            }
        }
        if !started.as_ref().is_err_and(Error::is_transient) {
            self.created.lock().remove(task);
            pod.forget_values(task);
        }
        self.feed.watch(pod);
        started
    }

    async fn run_job(
        &self,
        mut spec: TaskConfig,
        reply: oneshot::Sender<JobSession>,
    ) -> Result<(), Error> {
        if image::named_path(&spec.image).is_some()
            && !spec.confined
            && spec.mounts.is_empty()
            && spec.security.user.is_none()
        {
            // Nothing else will be in the job's directory, so it needs no second one to work in.
            spec.working_dir.get_or_insert_with(|| spec.pod_dir.clone());
        }
        let launch = self.launch(&spec).await?;
        let outcome = job::run(&self.job_shim, &self.shared, &launch, reply).await;
        launch.groups.iter().for_each(Group::remove);
        outcome
    }

    async fn container_launch(
        &self,
        spec: &TaskConfig,
        container: Container,
    ) -> Result<Launch, Error> {
        let mut spec = spec.clone();
        spec.env = Vec::new();
        spec.security = Default::default();
        spec.isolated = false;
        spec.confined = false;
        for mount in &mut spec.mounts {
            mount.propagation.take_if(|_| container.bidirectional.contains(&mount.task_path));
        }
        let mut launch = Launch::resolve(&spec, Some(&container.runtime), &self.shared.features)?;
        launch.container = Some(Box::new(container));
        let shared = self.shared.clone();
        spawn_blocking(move || shared.restore_cgroups()).await.transpose()?;
        Ok(launch)
    }

    /// Resolves a task, and creates the files that it needs.
    async fn launch(&self, spec: &TaskConfig) -> Result<Launch, Error> {
        let shared = &self.shared;
        let mut spec = spec.clone();
        if !spec.cdi_devices.is_empty() {
            spec = blocking(move || devices::resolve(&mut spec).map(|()| spec)).await?;
        }
        if spec.confined {
            confine::assign_user(&mut spec, &shared.features)?;
        }
        let spec = &spec;
        let fetched = Fetched::of(spec, shared).await?;
        let provided = |path| Image { path, is_provided: true };
        let image = match &fetched {
            Some(fetched) => fetched.lone_executable(spec).map(provided),
            None if spec.isolated => {
                image::resolve_isolated(&spec.image, &spec.security, shared).await?
            }
            None => image::resolve(&spec.image, shared).await?.map(provided),
        };
        let entry = image.as_ref().map(|image| image.path.clone());
        let mut launch = match fetched {
            Some(fetched) if entry.is_none() => fetched.launch(spec, shared).await?,
            _ => {
                let mut launch = Launch::resolve(spec, entry.as_deref(), &shared.features)?;
                groups::add(&mut launch, spec).await?;
                work_dir::provide(&mut launch, spec)?;
                launch
            }
        };
        if spec.isolated {
            let image = image.filter(|_| spec.command.is_empty());
            launch.isolation = Some(Isolation::provide(spec, image)?);
        } else if let Some(entry) = entry.filter(|_| spec.command.is_empty()) {
            image::keep_visible(&mut launch, &entry);
        }
        confine::complete(&mut launch, spec)?;
        if launch.mount_namespace().is_some() {
            let added = nsswitch::mounts(spec);
            launch.mounts.extend(added.map_err(|error| Error::io("writing nsswitch.conf", error))?);
        }
        if !launch.groups.is_empty() {
            let shared = shared.clone();
            spawn_blocking(move || shared.restore_cgroups()).await.transpose()?;
        }
        if spec.termination_log.as_deref() == Some(Path::new(TERMINATION_LOG)) {
            // A task of another user cannot create this mount point, and would not see devices that appear later.
            let _ = OsDisk::create_private(Path::new(TERMINATION_LOG));
        }
        Ok(launch)
    }

    fn health_problem(&self) -> Option<String> {
        let dir = &self.shared.options.dir;
        if let Err(error) = self.shared.options.shim.is_ready() {
            return Some(error.to_string());
        }
        if i32::try_from(std::process::id()).ok().and_then(Process::read).is_none() {
            return Some("/proc is not readable; mount it".to_owned());
        }
        let writable = rustix::fs::access(dir, rustix::fs::Access::WRITE_OK);
        let reason = writable.err()?;
        Some(format!("runtime directory {}: {reason}; make it writable", dir.display()))
    }
}

#[async_impl]
impl Executor for ProcessExecutor {
    fn kind(&self) -> &'static str {
        KIND
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.survives_agent = true;
        capabilities.contains_descendants = true;
        capabilities.exit_signals = true;
        capabilities.exec = true;
        capabilities.exec_timeouts = true;
        capabilities.attach = true;
        capabilities.attach_before_start = true;
        capabilities.usage = true;
        capabilities.deadlines = true;
        capabilities.signals = true;
        capabilities.start_job = true;
        capabilities.resize = true;
        capabilities.image_volumes = true;
        // Processes share both with their node anyway.
        capabilities.namespaces = true;
        capabilities.mount_propagation = true;
        let HostFeatures { privileged, user_namespaces, sandboxes, controllers, .. } =
            &self.shared.features;
        capabilities.sandboxes = *sandboxes;
        capabilities.sysctls = *sandboxes;
        capabilities.no_network = *sandboxes;
        capabilities.mounts = *privileged || *user_namespaces;
        // Every pod has such files. They alone are no reason to put all tasks into user namespaces.
        capabilities.file_mounts = *privileged;
        capabilities.security = true;
        let features = &self.shared.features;
        capabilities.refuses_confined =
            !features.has_identities() && !features.confines_without_root;
        capabilities.limits_cpu = controllers.limit_cpu();
        capabilities.limits_memory = controllers.memory.is_some();
        capabilities.limits_pids = controllers.pids.is_some();
        capabilities
    }

    async fn health(&self) -> Health {
        self.health_problem().map_or(Health::Healthy, Health::Unhealthy)
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        // There is nothing to fetch, and only a task says with whose rights to look for the file.
        if image::named_path(image).is_some() {
            return Ok(());
        }
        image::pull(image, how, &self.shared).await
    }

    async fn check_access(&self, image: &str, how: &Pull) -> Result<(), Error> {
        if !image::is_fetched(image, &self.shared) {
            return Ok(());
        }
        self.shared.images.check_access(image, how).await.map_err(|it| it.of_image(image))
    }

    async fn pull_volume(&self, image: &str, how: &Pull) -> Result<String, Error> {
        self.shared.images.pull_volume(image, how).await
    }

    async fn copy_volume(&self, image: &str, digest: &str, dir: &Path) -> Result<(), Error> {
        self.shared.images.copy_volume(image, digest, dir).await
    }

    async fn limit_pod(&self, pod: &Uid, resources: PodResources) -> Result<(), Error> {
        if !is_plain_name(pod.as_str(), 64) {
            return Ok(());
        }
        let (shared, pod) = (self.shared.clone(), pod.clone());
        let limit = move || {
            shared.restore_cgroups()?;
            let limited = shared.features.controllers.limit_pod(&pod, &resources);
            limited.map_err(|error| Error::io("setting the pod's limits", error))
        };
        spawn_blocking(limit).await.unwrap_or(Ok(()))
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        let mut launch = self.launch(spec).await?;
        let pod = self.pod(&spec.id.pod);
        if !pod.create(launch.clone()).await? {
            tracing::warn!(
                task = %spec.id,
                "the pod's shim is of an earlier release and cannot isolate it; create the pod again"
            );
            let mut spec = spec.clone();
            spec.isolated = false;
            spec.strict_groups = true;
            launch = self.launch(&spec).await?;
            pod.create(launch.clone()).await?;
        }
        self.created.lock().entry(spec.id.clone()).or_insert(launch);
        self.feed.watch(pod);
        Ok(())
    }

    async fn open_sandbox(&self, pod: &Uid, host_name: Option<&str>) -> Result<OwnedFd, Error> {
        let pod = self.pod(pod);
        let network = pod.open_sandbox(host_name).await?;
        self.feed.watch(pod);
        Ok(network)
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        self.start_task(task, None).await
    }

    async fn start_until(&self, task: &TaskId, deadline: Duration) -> Result<Started, Error> {
        self.start_task(task, Some(deadline)).await
    }

    async fn start_job(
        self: Arc<Self>,
        task: TaskConfig,
        pull: &Pull,
    ) -> Result<JobSession, Error> {
        self.pull(&task.image, pull).await?;
        detach_job(task, |task, reply| async move {
            let pod = task.id.pod.clone();
            let is_fetched = image::named_path(&task.image).is_none();
            let is_confined = task.confined;
            let outcome = self.run_job(task, reply).await;
            if is_confined {
                identity::release(&pod);
            }
            if is_fetched {
                self.shared.images.unpin(pod.as_str()).await;
            }
            outcome
        })
        .await
    }

    async fn exit_hint(&self, task: &TaskId) -> Option<String> {
        if self.pod_of(task).ok()?.left_processes(task).await {
            Some(DAEMON_HINT.to_owned())
        } else {
            None
        }
    }

    fn boot_time(&self) -> Duration {
        self.shared.seams.clock.boot_time().0
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        if !is_plain_name(pod.as_str(), 64) {
            return Ok(());
        }
        self.pod(pod).extend_deadline(deadline).await
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        let Ok(pod) = self.pod_of(task) else { return Observed::Absent };
        pod.observe(task).await
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        let Ok(pod) = self.pod_of(task) else { return Ok(()) };
        pod.stop(task, how).await
    }

    async fn signal(&self, task: &TaskId, signal: i32) -> Result<(), Error> {
        let signal = task.check_signal(signal)?;
        let Ok(pod) = self.pod_of(task) else { return Ok(()) };
        pod.signal(task, signal).await
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        let Ok(pod) = self.pod_of(task) else { return Ok(()) };
        pod.remove(task).await.inspect(|()| drop(self.created.lock().remove(task)))
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        if is_plain_name(pod.as_str(), 64) {
            self.pod(pod).shutdown().await?;
            self.created.lock().retain(|task, _| task.pod != *pod);
            identity::release(pod);
            self.shared.images.unpin(pod.as_str()).await;
            let (shared, pod) = (self.shared.clone(), pod.clone());
            spawn_blocking(move || shared.features.controllers.remove_groups(&pod)).await;
        }
        Ok(())
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        let dir = &self.shared.options.dir;
        let failed = |error| Error::io(format!("listing {}", dir.display()), error);
        let mut found = Vec::new();
        for entry in std::fs::read_dir(dir).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let (name, is_dir) = (entry.file_name(), entry.file_type().map_err(failed)?.is_dir());
            // Anything else in the directory is not a pod.
            let uid = name.to_str().filter(|name| is_dir && is_plain_name(name, 64));
            let Some(uid) = uid else { continue };
            let pod = self.pod(&Uid::from_stored(uid));
            self.feed.watch(pod.clone());
            let tasks = pod.list().await?;
            tasks.iter().for_each(|found| pod.forget_values(&found.task));
            found.extend(tasks);
        }
        Ok(found)
    }

    async fn images(&self) -> Result<BTreeMap<String, u64>, Error> {
        Ok(self.shared.images.list().await)
    }

    async fn remove_unused_images(&self) -> Result<(), Error> {
        self.shared.images.remove_unused().await;
        Ok(())
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.feed.events()
    }

    async fn exec_task(&self, task: &TaskId, exec: &ExecConfig) -> Result<ExecSession, Error> {
        session::exec(&self.pod_of(task)?, task, exec).await
    }

    async fn attach(&self, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
        session::attach(&self.pod_of(task)?, task, stdin).await
    }

    async fn resize_task(&self, task: &TaskId, to: TaskResources) -> Result<(), Error> {
        let pod = self.pod_of(task)?;
        let groups = self.shared.features.controllers.groups(task, to.limits, shares(to));
        pod.resize(task, groups).await
    }

    async fn shared_memory(&self, pod: &Uid) -> Result<u64, Error> {
        let (shared, pod) = (self.shared.clone(), pod.clone());
        let measure = move || shared.features.controllers.shared_memory(&pod);
        Ok(spawn_blocking(measure).await.unwrap_or_default())
    }

    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        let pid = match self.observe(task).await {
            Observed::Running(started) => started.pid.and_then(|pid| i32::try_from(pid).ok()),
            other => return Err(idle(other, task)),
        };
        let (shared, id) = (self.shared.clone(), task.clone());
        let measure = move || {
            let usage = usage::of(pid?)?;
            let memory_bytes = shared.features.controllers.working_set(&id);
            Some(Usage { memory_bytes: memory_bytes.unwrap_or(usage.memory_bytes), ..usage })
        };
        let usage = spawn_blocking(measure).await.flatten();
        usage.ok_or_else(|| Error::does_not_run(task))
    }
}
