//! The implementation of [`Executor`].

use crate::aot::Cache;
use crate::launch::{Launcher, Shared, unsupported_feature};
use crate::node::Node;
use crate::options::WasmOptions;
use crate::program::Program;
use crate::programs::Programs;
use crate::records::Records;
use crate::request_slots::RequestSlots;
use crate::runtime::GuestRuntime;
use crate::tasks::{Start, Tasks};
use crate::{WasmHost, artifact, invoke, mounts};
use futures::stream::BoxStream;
use quorate_executor::{
    Capabilities, Error, Event, ExecSession, Executor, Found, Health, JobSession, NodeServices,
    Observed, Pull, Security, Started, Stop, TaskConfig, TaskId, Usage, is_plain_name,
};
use quorate_images::{ImageOptions, Images, Platform};
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_seams::{OsDisk, Seams, TaskSet, spawn_blocking};
use quorate_types::Uid;
use rustix::fs::{FlockOperation, flock};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The `runtimeClassName` of this executor.
pub(crate) const KIND: &str = "wasm";

/// Runs tasks as WebAssembly. See the [crate's documentation](crate).
#[derive(Debug)]
pub struct WasmExecutor {
    pub(crate) shared: Arc<Shared>,
    /// The running tasks. Dropped before the threads that they run on.
    runs: Arc<TaskSet>,
    guests: GuestRuntime,
}

impl WasmExecutor {
    /// Opens an executor in a directory, which is created if necessary. Tasks that an earlier
    /// executor left running have ended with it and are reported as lost. Blocks while it reads the
    /// directory.
    ///
    /// # Errors
    /// [`Error::Unreachable`] if another executor uses the directory; [`Error::Io`] if the
    /// directory cannot be used.
    pub fn open(options: WasmOptions, seams: Seams) -> Result<Arc<Self>, Error> {
        Self::with_host(options, WasmHost::new(), seams)
    }

    /// Like [`WasmExecutor::open`], for guests that get what this host offers.
    ///
    /// # Errors
    /// As for [`WasmExecutor::open`].
    pub fn with_host(
        options: WasmOptions,
        host: WasmHost,
        seams: Seams,
    ) -> Result<Arc<Self>, Error> {
        let programs = options.dir.join("programs");
        let node = Node::new(&host, seams.clock.clone());
        Self::with(options, host, programs, node, None, seams)
    }

    /// Like [`WasmExecutor::open`], with compiled programs in a directory that others may use as
    /// well.
    pub(crate) fn with(
        options: WasmOptions,
        host: WasmHost,
        programs: PathBuf,
        node: Node,
        fetched: Option<String>,
        seams: Seams,
    ) -> Result<Arc<Self>, Error> {
        let failed = |error| Error::io(format!("opening {}", options.dir.display()), error);
        OsDisk::private_dir(&options.dir).map_err(failed)?;
        let lock = lock(&options)?;
        let cache = Cache::open(programs, &options.node, options.cache_bytes)?;
        let programs = Programs::new(options.pool, host, cache);
        let images = Images::open(sources(&options), seams.clock.clone()).map_err(failed)?;
        let records = Records::open(options.dir.join("tasks")).map_err(failed)?;
        let tasks = Tasks::open(records, seams.clock.wall().as_millis()).map_err(failed)?;
        let guests = GuestRuntime::default();
        let noting = Arc::default();
        let lock = Mutex::new(Some(lock));
        let request_slots = RequestSlots::new(options.pool);
        let shared = Shared {
            options,
            seams,
            node: Arc::new(node),
            images,
            fetched,
            programs,
            request_slots,
            tasks,
            noting,
            lock,
        };
        Ok(Arc::new(Self { shared: Arc::new(shared), runs: Arc::default(), guests }))
    }

    /// Whether instances are allocated from a pool. Without one, each instance costs system calls.
    /// This reserves the pool, if no program has yet.
    #[must_use]
    pub fn is_pooled(&self) -> bool {
        self.shared.programs.host().is_ok_and(|host| host.pooled)
    }

    /// Ends all tasks, waits for them, and releases the directory. The tasks are not reported as
    /// exited: as after a crash, the next executor in this directory reports them as lost.
    pub async fn close(&self) {
        // From now on, no task is started.
        let lock = self.shared.lock.lock().take();
        self.runs.stop().await;
        // Wait for exit records that are being written.
        drop(self.shared.noting.write().await);
        drop(lock);
    }

    /// Checks a task, and returns it with host paths that contain no links. Its image is kept until
    /// its pod is removed.
    pub(crate) async fn resolve(&self, spec: &TaskConfig) -> Result<TaskConfig, Error> {
        spec.check()?;
        Self::check_security(spec)?;
        let mut spec = spec.clone();
        invoke::normalize(&mut spec);
        let spec = artifact::bind(&self.shared.images, &spec).await?;
        blocking(move || mounts::resolve(spec)).await
    }

    pub(crate) fn check_security(spec: &TaskConfig) -> Result<(), Error> {
        if spec.security.privileged || !spec.security.add_capabilities.is_empty() {
            let what = "privileged containers or added capabilities; remove them".to_owned();
            return Err(Error::Unsupported { executor: KIND, what });
        }
        Ok(())
    }

    /// Checks whether a resolved task can run. Returns its program, unless its command names another
    /// one. As in other executors, a faulty command shows only at the start.
    pub(crate) async fn admit(&self, spec: &TaskConfig) -> Result<Option<Arc<Program>>, Error> {
        if spec.image.is_empty() && !spec.command.is_empty() {
            return Ok(None);
        }
        let program = self.shared.program(&spec.image, &Pull::default(), &spec.security).await;
        let program = program.map_err(|failure| failure.of_task(spec))?;
        match program.entry(spec).map(|entry| unsupported_feature(&entry, spec)) {
            Ok(Some(reason)) => Err(Error::Unsupported { executor: KIND, what: reason.to_owned() }),
            Err(failure) if spec.command.is_empty() => Err(failure.of_task(spec)),
            _ if invoke::program(spec) == spec.image => Ok(Some(program)),
            _ => Ok(None),
        }
    }

    pub(crate) fn launcher(&self) -> Result<Launcher, Error> {
        if self.shared.lock.lock().is_none() {
            return Err(unreachable("the executor has been closed".to_owned()));
        }
        let handle = self.guests.handle(self.shared.options.threads);
        let handle = handle.map_err(|error| Error::io("starting the threads for guests", error))?;
        Ok(Launcher { shared: Arc::clone(&self.shared), runs: Arc::clone(&self.runs), handle })
    }

    /// Fetches and compiles a module before any pod needs it. A file is read with the rights of this program.
    ///
    /// # Errors
    /// [`Error::Artifact`] if there is no such module, or it cannot run here.
    #[quorate_macros::boxed]
    pub async fn precompile(&self, image: &str) -> Result<(), Error> {
        let program = self.shared.program(image, &Pull::default(), &Security::default()).await;
        program.map(drop).map_err(|failure| failure.of_image(image))
    }
}

/// Where to find modules.
fn sources(options: &WasmOptions) -> ImageOptions {
    let mut images = ImageOptions::new(options.dir.join("modules"), Platform::wasm());
    images.blobs.clone_from(&options.blobs);
    images.authorities.clone_from(&options.authorities);
    images.max_bytes = options.max_module_bytes;
    images.cache_bytes = options.cache_bytes;
    images
}

/// How long an executor that was dropped in this process may still hold the directory, until its
/// last task has ended.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between two attempts to lock the directory.
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(10);

#[expect(
    clippy::disallowed_methods,
    reason = "it waits for other threads, which no clock holds up"
)]
fn pause() {
    std::thread::sleep(LOCK_RETRY_INTERVAL);
}

/// Locks the directory for this executor.
fn lock(options: &WasmOptions) -> Result<File, Error> {
    let path = options.dir.join("lock");
    let shown = path.display();
    let file = File::options().append(true).create(true).mode(0o600).open(&path);
    let file = file.map_err(|error| Error::io(format!("opening {shown}"), error))?;
    let mut taken = flock(&file, FlockOperation::NonBlockingLockExclusive);
    for _ in 0..LOCK_TIMEOUT.as_millis() / LOCK_RETRY_INTERVAL.as_millis() {
        if taken != Err(rustix::io::Errno::WOULDBLOCK) {
            break;
        }
        pause();
        taken = flock(&file, FlockOperation::NonBlockingLockExclusive);
    }
    match taken {
        Ok(()) => Ok(file),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(unreachable(format!(
            "another executor uses {}; give each its own directory",
            options.dir.display()
        ))),
        Err(error) => Err(Error::io(format!("locking {shown}"), io::Error::from(error))),
    }
}

pub(crate) fn unreachable(reason: String) -> Error {
    Error::Unreachable { executor: KIND, reason }
}

#[async_impl]
impl Executor for WasmExecutor {
    fn kind(&self) -> &'static str {
        KIND
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.limits_cpu = true;
        capabilities.limits_memory = true;
        capabilities.mounts = true;
        capabilities.names = true;
        capabilities.no_network = true;
        capabilities.start_job = true;
        // A guest has no user, capabilities, system calls or root file system that would have to be
        // restricted.
        capabilities.security = true;
        // Guests have no child processes, and no signals that could be mistaken for exit codes.
        capabilities.contains_descendants = true;
        capabilities.exit_signals = true;
        capabilities.usage = true;
        capabilities.attach = true;
        capabilities.attach_before_start = true;
        capabilities
    }

    async fn health(&self) -> Health {
        let dir = &self.shared.options.dir;
        let writable = rustix::fs::access(dir, rustix::fs::Access::WRITE_OK);
        let Err(error) = writable else { return Health::Healthy };
        Health::Unhealthy(format!("directory {}: {error}; make it writable", dir.display()))
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        let (image, _) = invoke::split(image);
        if !artifact::pull(&self.shared.images, image, how).await? {
            return Ok(());
        }
        // Whose file it is becomes known only with the task, whose creation reports what is wrong.
        let anybody = Security { non_root: true, ..Security::default() };
        match self.shared.program(image, &Pull::default(), &anybody).await {
            Err(failure) if failure.is_mismatch() => Ok(()),
            Err(failure) if !crate::image::is_file(image) => Err(failure.of_image(image)),
            _ => Ok(()),
        }
    }

    async fn check_access(&self, image: &str, how: &Pull) -> Result<(), Error> {
        let (image, _) = invoke::split(image);
        if crate::image::is_file(image) {
            return Ok(());
        }
        self.shared.images.check_access(image, how).await.map_err(|it| it.of_image(image))
    }

    async fn compile(&self, spec: &TaskConfig) {
        let was_compiled_by_pull = spec.command.is_empty() && !crate::image::is_file(&spec.image);
        // The creation reports what is wrong.
        if !was_compiled_by_pull && let Ok(spec) = self.resolve(spec).await {
            let _ = self.shared.program_of(&spec).await;
        }
    }

    async fn compiling(&self, image: &str) {
        self.shared.programs.compilations.wait_for(invoke::split(image).0).await;
    }

    fn set_node(&self, node: Arc<dyn NodeServices>) {
        self.shared.node.set_services(node);
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        let spec = self.resolve(spec).await?;
        let program = self.admit(&spec).await?;
        let shared = Arc::clone(&self.shared);
        blocking(move || shared.tasks.create(&spec, program)).await
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        let waiting = match self.shared.tasks.start(task)? {
            Start::Done(started) => return Ok(started),
            Start::Due(waiting) => waiting,
        };
        let program = match waiting.program {
            Some(program) => Ok(program),
            None => self.shared.program_of(&waiting.spec).await,
        };
        let program = match program {
            Err(failure) if failure.is_transient() => {
                return Err(failure.of_image(&waiting.spec.image));
            }
            other => other,
        };
        let (launcher, task) = (self.launcher()?, task.clone());
        blocking(move || launcher.launch(&task, program)).await
    }

    async fn start_job(
        self: Arc<Self>,
        task: TaskConfig,
        pull: &Pull,
    ) -> Result<JobSession, Error> {
        self.job(task, pull).await
    }

    async fn attach(&self, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
        self.shared.tasks.attach(task, stdin)
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        self.shared.tasks.observe(task)
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        if let Some(running) = self.shared.tasks.running(task) {
            running.control.stop(how, self.shared.seams.clock.now());
        }
        Ok(())
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        let (shared, task) = (Arc::clone(&self.shared), task.clone());
        blocking(move || shared.tasks.remove(&task)).await
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        if !is_plain_name(pod.as_str(), 64) {
            return Ok(());
        }
        self.shared.images.unpin(pod.as_str()).await;
        let (shared, pod) = (Arc::clone(&self.shared), pod.clone());
        blocking(move || shared.tasks.remove_pod(&pod)).await
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        Ok(self.shared.tasks.list())
    }

    async fn close(&self) {
        Self::close(self).await;
    }

    async fn images(&self) -> Result<BTreeMap<String, u64>, Error> {
        Ok(self.shared.images.list().await)
    }

    async fn remove_unused_images(&self) -> Result<(), Error> {
        self.shared.images.remove_unused().await;
        let shared = Arc::clone(&self.shared);
        spawn_blocking(move || shared.programs.cache.trim(0)).await;
        Ok(())
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.shared.tasks.events()
    }

    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        match self.shared.tasks.running(task) {
            Some(running) => {
                let (cpu_us, memory_bytes) = (running.spent.micros(), running.held.bytes());
                Ok(Usage { cpu_us, memory_bytes, pids: 1 })
            }
            None if self.shared.tasks.observe(task) == Observed::Absent => {
                Err(Error::Absent(task.clone()))
            }
            None => Err(Error::does_not_run(task)),
        }
    }
}

/// Makes a blocking call; an error if it panics.
pub(crate) async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    spawn_blocking(call).await.unwrap_or_else(|| Err(unreachable("a call panicked".to_owned())))
}
