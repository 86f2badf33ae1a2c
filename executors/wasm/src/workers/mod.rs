//! Runs each WebAssembly task in its own process.
//!
//! With [`WasmExecutor`], guests share the agent's process. Here, the agent fetches and compiles
//! the modules, and a process executor runs one worker per task. The worker contains a
//! `WasmExecutor` with this single task. So a guest that breaks its process harms no other, and a
//! restarted agent finds its guests still running. A worker runs in its pod's network, if there is one.
//!
//! ```text
//! agent ── WasmWorkers ── process executor ── shim ── worker ── the guest
//! ```
//!
//! Invariants: a worker records how its guest ended before it exits. If it could not, the exit of
//! its process is reported instead. A worker can read the node's compiled programs and the key that
//! authenticates them.

mod orders;
pub(crate) mod socket;
mod worker;

pub use worker::maybe_worker;

use crate::egress::EgressRules;
use crate::executor::{KIND, blocking};
use crate::program::Program;
use crate::{WasmExecutor, image};
use futures::stream::BoxStream;
use orders::{State, WorkerDirs, WorkerSpec};
use quorate_executor::ExitCause::StartFailed;
use quorate_executor::{
    Capabilities, Error, Event, ExecSession, Executor, ExitRecord, Found, Health, NodeServices,
    Observed, Pull, SharedExecutor, Started, Stop, TaskConfig, TaskId, Usage,
};
use quorate_macros::async_impl;
use quorate_seams::{Task, spawn_blocking};
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};
use worker::{IS_OFFERED, MARKER};

/// The only variables that workers inherit: for [`quorate_executor::memory`], and for TLS.
const INHERITED: [&str; 3] = ["QUORATE_MEMORY_DIR", "SSL_CERT_DIR", "SSL_CERT_FILE"];

/// Interval between two checks whether a guest is running.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Number of locks that serialize the creation of tasks. The task's id selects the lock.
const LOCK_STRIPES: u64 = 64;

/// Runs tasks as WebAssembly, each in its own process.
#[derive(Debug)]
pub struct WasmWorkers {
    compiler: Arc<WasmExecutor>,
    processes: SharedExecutor,
    program: PathBuf,
    orders: WorkerDirs,
    turns: Vec<Arc<Mutex<()>>>,
    listener: quorate_seams::sync::Mutex<Option<Task<()>>>,
}

impl WasmWorkers {
    /// Creates an executor. `compiler` fetches and compiles the modules. The workers run as tasks
    /// of `processes`, a process executor without other tasks. `program` is `quorate-wasm-worker`
    /// or any program that first calls [`maybe_worker`] in its `main`.
    ///
    /// # Errors
    /// [`Error::Io`] if the directory for the workers cannot be created; [`Error::Unsupported`] if
    /// `compiler` has host functions.
    pub fn new(
        compiler: Arc<WasmExecutor>,
        program: impl Into<PathBuf>,
        processes: SharedExecutor,
    ) -> Result<Arc<Self>, Error> {
        if compiler.shared.programs.offered.has_functions() {
            let what = "host functions in workers; run the guests in this process".to_owned();
            return Err(Error::Unsupported { executor: KIND, what });
        }
        let dir = compiler.shared.options.dir.join("workers");
        let orders = WorkerDirs::open(dir)
            .map_err(|error| Error::io("opening the directory of the workers", error))?;
        let turns = (0..LOCK_STRIPES).map(|_| Arc::default()).collect();
        let listener = quorate_seams::sync::Mutex::default();
        Ok(Arc::new(Self { compiler, processes, program: program.into(), orders, turns, listener }))
    }

    /// The usual program for workers: `quorate-wasm-worker` beside the running one. If that is missing, it is the running
    /// program, provided that this has called [`maybe_worker`]. Each worker of a large program takes some MiB more.
    #[must_use]
    pub fn default_program() -> PathBuf {
        let running = std::env::current_exe().unwrap_or_default();
        let beside = running.with_file_name(MARKER);
        if IS_OFFERED.load(Ordering::Relaxed) && !beside.is_file() { running } else { beside }
    }

    /// The process task that runs the worker.
    fn worker(&self, spec: &TaskConfig) -> TaskConfig {
        let path = |path: PathBuf| path.to_string_lossy().into_owned();
        let mut task = TaskConfig::new(spec.id.clone(), "", &spec.pod_dir);
        task.command = vec![path(self.program.clone())];
        task.args = vec![MARKER.to_owned(), path(self.orders.dir(&spec.id))];
        let inherit = |name: &str| Some((name.to_owned(), std::env::var(name).ok()?));
        task.env = INHERITED.into_iter().filter_map(inherit).collect();
        task.console = spec.console;
        task.sandbox = spec.sandbox;
        // The worker denies its guest the network, and the worker itself needs none either.
        task.no_network = spec.no_network && self.processes.capabilities().no_network;
        task.cpu_request_milli = spec.cpu_request_milli;
        task.oom_score = spec.oom_score;
        task.namespace = spec.namespace.clone();
        task.pod_name = spec.pod_name.clone();
        task.node = spec.node.clone();
        task.log_path = spec.log_path.clone();
        task
    }

    async fn order(
        &self,
        spec: &TaskConfig,
        program: Option<Arc<Program>>,
    ) -> Result<WorkerSpec, Error> {
        let mut spec = spec.clone();
        let is_fetched = !spec.image.is_empty() && !image::is_file(&spec.image);
        if !spec.image.is_empty() {
            let file =
                image::file(&self.compiler.shared.images, &spec.image, &Pull::default()).await;
            let file = file.map_err(|failure| failure.of_image(&spec.image))?;
            spec.image = format!("file://{}", file.display());
        }
        let shared = Arc::clone(&self.compiler.shared);
        let mut order = WorkerSpec::new(spec, is_fetched, &shared.options);
        order.egress = EgressRules::clone(&*shared.node.egress().await);
        if let Some(program) = program {
            order.compiled = Some(program.name.clone());
            spawn_blocking(move || shared.programs.keep_cached(&program)).await;
        }
        Ok(order)
    }

    /// Writes the order for a worker, unless a concurrent creation has already led to one. The next
    /// creation of this task waits until the returned guard is dropped.
    async fn give(&self, order: WorkerSpec) -> Result<OwnedMutexGuard<()>, Error> {
        let task = &order.spec.id;
        let chosen = BuildHasherDefault::<DefaultHasher>::default().hash_one(task) % LOCK_STRIPES;
        let chosen = usize::try_from(chosen).unwrap_or_default();
        let turn = Arc::clone(&self.turns[chosen]).lock_owned().await;
        if self.processes.observe(task).await != Observed::Absent {
            return Ok(turn);
        }
        // Move the guard into the write: if this call is cancelled, the lock is held until
        // everything is written.
        let orders = self.orders.clone();
        let failed = |error| Error::io("writing the task of a worker", error);
        blocking(move || orders.write(&order).map(|()| turn).map_err(failed)).await
    }

    /// Answers the questions of workers from now on.
    fn listen(&self) -> Result<(), Error> {
        let mut listener = self.listener.lock();
        if listener.is_none() {
            let served = socket::serve(&self.orders.dir, Arc::clone(&self.compiler.shared.node));
            *listener = Some(served.map_err(|error| Error::io("listening for workers", error))?);
        }
        Ok(())
    }

    /// Waits until a worker that was started runs its guest.
    async fn await_guest(
        &self,
        task: &TaskId,
        started: Result<Started, Error>,
    ) -> Result<Started, Error> {
        let failed =
            |reason| Err(Error::Start { task: task.clone(), command: String::new(), reason });
        let started = match (started, self.state(task).await) {
            (Ok(started), _) => named(task, started),
            (Err(_), Some(State::Ended(ExitRecord { cause: StartFailed(reason), .. }))) => {
                return failed(reason);
            }
            (Err(error), _) => return Err(error),
        };
        loop {
            // Observe the worker before reading its state file. If the worker has ended, that state
            // is final.
            let worker = self.processes.observe(task).await;
            if let Observed::Unreachable(reason) = worker {
                return Err(Error::Unreachable { executor: KIND, reason });
            }
            let works = matches!(worker, Observed::Running(_));
            match self.state(task).await {
                Some(State::Runs) => return Ok(started),
                Some(State::Ended(record)) => match record.cause {
                    // The task can be removed only after its worker has ended.
                    StartFailed(_) if works => {}
                    StartFailed(reason) => return failed(reason),
                    _ => return Ok(started),
                },
                // The worker was killed. The next observation reports how.
                None if !works => return Ok(started),
                None => {}
            }
            self.compiler.shared.seams.clock.sleep(POLL_INTERVAL).await;
        }
    }

    async fn state(&self, task: &TaskId) -> Option<State> {
        let (orders, task) = (self.orders.clone(), task.clone());
        spawn_blocking(move || orders.state(&task)).await.flatten()
    }

    /// The state of a task, given the state of its worker.
    async fn seen(&self, task: &TaskId, worker: Observed) -> Observed {
        match worker {
            Observed::Running(started) => Observed::Running(named(task, started)),
            Observed::Exited(process) => match self.state(task).await {
                Some(State::Ended(record)) => Observed::Exited(ExitRecord {
                    started_ms: record.started_ms.min(process.started_ms),
                    finished_ms: process.finished_ms,
                    ..record
                }),
                // The worker was killed, or failed before it could run its guest.
                _ => Observed::Exited(process),
            },
            // It may have run in the process of an earlier agent.
            Observed::Absent => self.compiler.observe(task).await,
            other => other,
        }
    }
}

fn named(task: &TaskId, worker: Started) -> Started {
    Started { external_id: format!("wasm://{task}"), ..worker }
}

#[async_impl]
impl Executor for WasmWorkers {
    fn kind(&self) -> &'static str {
        KIND
    }

    fn capabilities(&self) -> Capabilities {
        let processes = self.processes.capabilities();
        let mut capabilities = self.compiler.capabilities();
        capabilities.survives_agent = processes.survives_agent;
        capabilities.usage = processes.usage;
        capabilities.sandboxes = processes.sandboxes;
        capabilities.deadlines = processes.deadlines;
        capabilities.start_job = false;
        capabilities.attach = processes.attach;
        capabilities.attach_before_start = processes.attach_before_start;
        capabilities
    }

    async fn health(&self) -> Health {
        match self.processes.health().await {
            Health::Healthy => self.compiler.health().await,
            unhealthy @ Health::Unhealthy(_) => unhealthy,
        }
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.compiler.pull(image, how).await
    }

    async fn check_access(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.compiler.check_access(image, how).await
    }

    async fn compile(&self, spec: &TaskConfig) {
        self.compiler.compile(spec).await;
    }

    fn set_node(&self, node: Arc<dyn NodeServices>) {
        self.compiler.set_node(node);
    }

    async fn compiling(&self, image: &str) {
        self.compiler.compiling(image).await;
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        self.listen()?;
        let spec = &self.compiler.resolve(spec).await?;
        let program = self.compiler.admit(spec).await?;
        // If the worker already exists, its order must not change.
        let _turn = match self.processes.observe(&spec.id).await {
            Observed::Absent => Some(self.give(self.order(spec, program).await?).await?),
            _ => None,
        };
        self.processes.create_task(&self.worker(spec)).await
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        let started = self.processes.start(task).await;
        self.await_guest(task, started).await
    }

    async fn start_until(&self, task: &TaskId, deadline: Duration) -> Result<Started, Error> {
        let started = self.processes.start_until(task, deadline).await;
        self.await_guest(task, started).await
    }

    fn boot_time(&self) -> Duration {
        self.processes.boot_time()
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        self.processes.extend_deadline(pod, deadline).await
    }

    async fn open_sandbox(&self, pod: &Uid, host_name: Option<&str>) -> Result<OwnedFd, Error> {
        self.processes.open_sandbox(pod, host_name).await
    }

    async fn attach(&self, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
        self.processes.attach(task, stdin).await
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        let worker = self.processes.observe(task).await;
        self.seen(task, worker).await
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        self.processes.stop(task, how).await
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        self.processes.remove(task).await?;
        self.compiler.remove(task).await?;
        let (orders, task) = (self.orders.clone(), task.clone());
        let failed = |error| Error::io("removing the files of a worker", error);
        blocking(move || orders.remove(&task).map_err(failed)).await
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        self.processes.remove_pod(pod).await?;
        self.compiler.remove_pod(pod).await
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        // A full disk must not keep the agent from its tasks. The next creation tries again.
        if let Err(error) = self.listen() {
            tracing::warn!(%error, "workers cannot reach their agent");
        }
        let mut found = self.processes.adopt().await?;
        for Found { task, observed } in &mut found {
            *observed = self.seen(task, observed.clone()).await;
        }
        for former in self.compiler.adopt().await? {
            match former.observed {
                // The agent creates it again, and it gets a worker then.
                Observed::Created => self.compiler.remove(&former.task).await?,
                _ => found.push(former),
            }
        }
        Ok(found)
    }

    async fn close(&self) {
        *self.listener.lock() = None;
        self.processes.close().await;
        self.compiler.close().await;
    }

    async fn images(&self) -> Result<BTreeMap<String, u64>, Error> {
        self.compiler.images().await
    }

    async fn remove_unused_images(&self) -> Result<(), Error> {
        self.compiler.remove_unused_images().await
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.processes.events()
    }

    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        self.processes.usage(task).await
    }
}
