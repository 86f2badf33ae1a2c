//! Starts created tasks, and holds what all running tasks share.

use crate::control::Control;
use crate::engine::Host;
use crate::executor::KIND;
use crate::failure::Failure;
use crate::guest::TaskContext;
use crate::image::{Image, Version};
use crate::limiter::TaskMemory;
use crate::network::NetworkAccess;
use crate::node::Node;
use crate::options::WasmOptions;
use crate::output::{Log, Sink};
use crate::program::{Entry, Program};
use crate::programs::Programs;
use crate::quota::{Bucket, Meter};
use crate::request_slots::RequestSlots;
use crate::run::{End, run, run_until_stopped};
use crate::serve::{Server, listen};
use crate::service::Service;
use crate::sessions::Sessions;
use crate::tasks::{Running, Tasks, Waiting};
use crate::{image, invoke, mounts};
use futures::future::{BoxFuture, FutureExt};
use quorate_executor::{Error, Pull, Security, Started, TaskConfig, TaskId};
use quorate_images::Images;
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, TaskSet, spawn_blocking};
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::RwLock;
use wasmtime::error::Context as _;

/// The state that calls and running tasks share.
pub(crate) struct Shared {
    pub(crate) options: WasmOptions,
    pub(crate) seams: Seams,
    pub(crate) node: Arc<Node>,
    pub(crate) images: Images,
    /// In a worker, the file that the node has fetched for it. The task's user need not reach that.
    pub(crate) fetched: Option<String>,
    pub(crate) programs: Programs,
    pub(crate) request_slots: RequestSlots,
    pub(crate) tasks: Tasks,
    /// Read-locked while an exit record is written. Closing the executor takes the write lock.
    pub(crate) noting: Arc<RwLock<()>>,
    /// The lock on the directory, held while a task may run; `None` once the executor is closed.
    pub(crate) lock: Mutex<Option<File>>,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("options", &self.options).finish_non_exhaustive()
    }
}

impl Shared {
    /// The program of an image, fetched and compiled if necessary, for a task with these rights.
    pub(crate) async fn program(
        self: &Arc<Self>,
        image: &str,
        pull: &Pull,
        reader: &Security,
    ) -> Result<Arc<Program>, Failure> {
        let path = image::file(&self.images, image, pull).await?;
        let is_local = image::is_file(image) && self.fetched.as_deref() != Some(image);
        if !is_local && let Some(program) = self.programs.loaded(&Version::Fetched(path.clone())) {
            return Ok(program);
        }
        let (this, reader, reference) = (Arc::clone(self), reader.clone(), image.to_owned());
        let made = spawn_blocking(move || {
            let image = match is_local {
                true => Image::local(&path, &reader, this.seams.clock.wall().as_millis())?,
                false => Image::fetched(path)?,
            };
            this.programs.of(&reference, image, this.options.max_module_bytes)
        })
        .await;
        made.unwrap_or_else(|| Err(Failure::Compile("the compiler panicked".to_owned())))
    }

    /// The program that a task runs: the one in its command, or else its image's.
    pub(crate) async fn program_of(
        self: &Arc<Self>,
        spec: &TaskConfig,
    ) -> Result<Arc<Program>, Failure> {
        self.program(invoke::program(spec), &Pull::default(), &spec.security).await
    }

    /// The same, if it is a file that the task may read as the node, and is known to be loaded.
    pub(crate) fn loaded_program(&self, spec: &TaskConfig) -> Option<Arc<Program>> {
        let path = image::named_path(invoke::program(spec))?;
        if spec.security.non_root {
            return None;
        }
        self.programs.loaded(&Version::of_file(&std::fs::metadata(path).ok()?))
    }
}

/// Starts tasks.
pub(crate) struct Launcher {
    pub(crate) shared: Arc<Shared>,
    pub(crate) runs: Arc<TaskSet>,
    pub(crate) handle: Handle,
}

impl Launcher {
    /// Starts a task with this program, or records why there is none.
    pub(crate) fn launch(
        &self,
        task: &TaskId,
        program: Result<Arc<Program>, Failure>,
    ) -> Result<Started, Error> {
        let now_ms = self.shared.seams.clock.wall().as_millis();
        self.shared.tasks.launch(task, now_ms, |waiting| {
            let entered = program.and_then(|program| Ok((program.entry(&waiting.spec)?, program)));
            let (entry, program) = entered.map_err(|failure| {
                wasmtime::format_err!("{:?}: {failure}", invoke::program(&waiting.spec))
            })?;
            self.run(waiting, entry, program, now_ms)
        })
    }

    fn run(
        &self,
        waiting: &Waiting,
        entry: Entry,
        program: Arc<Program>,
        started_ms: i64,
    ) -> wasmtime::Result<Running> {
        let Waiting { spec, sessions, .. } = waiting;
        if let Some(reason) = unsupported_feature(&entry, spec) {
            wasmtime::bail!("executor {KIND} does not support {reason}");
        }
        let sink = if self.shared.node.is_worker() { Sink::Streams } else { Sink::File };
        let context = self.context(Arc::clone(spec), sink, Arc::clone(sessions))?;
        let running = Running {
            started: Started::new(started_ms, format!("wasm://{}", spec.id)),
            control: Arc::clone(&context.control),
            spent: Arc::clone(&context.spent),
            held: Arc::clone(&context.held),
            sessions: Arc::clone(sessions),
        };
        // Task sets and listeners belong to the runtime of the thread that creates them.
        let _on = self.handle.enter();
        let tasks = Arc::new(TaskSet::new());
        let log = Arc::clone(&context.log);
        let warning = program.never_called(spec);
        let node = Arc::clone(&self.shared.node);
        let task = context.reach.gate.task.clone();
        // Further replicas find the program as long as a task holds it.
        let run = self.begin(entry, context, &tasks)?.inspect(move |_| drop(program));
        let run = async move {
            if let Some(message) = warning {
                node.warn(&task, "UnsupportedTrigger", message).await;
            }
            run.await
        };
        self.spawn(spec.id.clone(), run, running.clone(), log, tasks);
        Ok(running)
    }

    /// What the task's guests share.
    pub(crate) fn context(
        &self,
        spec: Arc<TaskConfig>,
        sink: Sink,
        sessions: Arc<Sessions>,
    ) -> wasmtime::Result<TaskContext> {
        let Shared { options, seams, node, tasks, .. } = &*self.shared;
        let log = Log::open(spec.log_path.clone(), sink, sessions, seams.clock.clone())
            .with_context(|| format!("log {}", spec.log_path.display()))?;
        let preopens = if spec.mounts.is_empty() {
            Vec::new()
        } else {
            let [staging, secrets] = tasks.records.staging(&spec.id);
            tasks.records.create_pod(&spec.id.pod)?;
            mounts::open(&spec.mounts, &staging, &secrets)?
        };
        Ok(TaskContext {
            reach: Arc::new(NetworkAccess::new(&options.network, &spec, node, seams)?),
            control: Arc::new(Control::new()),
            held: TaskMemory::new(&spec, seams.clock.clone()),
            spent: Arc::default(),
            spec,
            preopens,
            log,
        })
    }

    fn begin(
        &self,
        entry: Entry,
        context: TaskContext,
        tasks: &Arc<TaskSet>,
    ) -> wasmtime::Result<BoxFuture<'static, End>> {
        let host = self.shared.programs.host()?;
        let Entry::Service(pre) = entry else {
            return Ok(self
                .meter(&host, &context, 1)
                .around(run(entry, &host.engine, &context)?)
                .boxed());
        };
        // Each instance opens the mounted directories again. Try it now, so that errors show at the
        // start.
        drop(context.component(context.held.limiter())?);
        let listeners = listen(&context.reach.listen_addresses())?;
        let meter = self.meter(&host, &context, self.shared.options.threads);
        // Services always handle stop requests.
        context.control.asked();
        let slots = self.shared.request_slots.clone();
        let service =
            Service::new(pre, host.engine.clone(), context, meter, self.max_requests(), slots)?;
        Ok(Server::serve(service, listeners, tasks).boxed())
    }

    /// How many requests a task may answer at a time. In the agent, other tasks need the pool too.
    fn max_requests(&self) -> usize {
        let pool = self.shared.options.pool as usize;
        if self.shared.node.is_worker() { pool } else { pool / 2 }
    }

    /// Measures the CPU time of a task whose guests run on at most this many threads at the same
    /// time.
    pub(crate) fn meter(&self, host: &Host, context: &TaskContext, threads: usize) -> Arc<Meter> {
        let clock = self.shared.seams.clock.clone();
        let share = context.spec.resources.cpu_milli;
        let bucket = share.and_then(|milli| Bucket::new(milli, threads, clock.now()));
        let bucket = bucket.map(Mutex::new);
        let spent =
            if self.shared.node.is_worker() { None } else { Some(Arc::clone(&context.spent)) };
        Arc::new(Meter { bucket, spent, clock, ticker: Arc::clone(&host.ticker) })
    }

    /// Runs a task to its end. `tasks` are its background tasks.
    fn spawn(
        &self,
        task: TaskId,
        run: impl Future<Output = End> + Send + 'static,
        running: Running,
        log: Arc<Log>,
        tasks: Arc<TaskSet>,
    ) {
        let shared = Arc::clone(&self.shared);
        self.runs.spawn(async move {
            let clock = shared.seams.clock.clone();
            let end = run_until_stopped(run, running.control, clock).await;
            tasks.stop().await;
            log.close();
            let started_ms = running.started.started_ms;
            let finished_ms = shared.seams.clock.wall().as_millis().max(started_ms);
            let record = end.record(started_ms, finished_ms);
            // If the executor is being closed, write no record: the task is then reported as lost.
            let Ok(noting) = Arc::clone(&shared.noting).try_read_owned() else { return };
            let note = move || {
                shared.tasks.exited(&task, record);
                drop(shared);
                drop(noting);
            };
            // If this panics, there is no way to report it.
            let _ = spawn_blocking(note).await;
        });
    }
}

/// What the task requests but this program does not support.
pub(crate) fn unsupported_feature(entry: &Entry, spec: &TaskConfig) -> Option<&'static str> {
    let somewhere = spec.working_dir.as_deref().is_some_and(|dir| dir != Path::new("/"));
    match entry {
        Entry::Core(..) if somewhere => {
            Some("a working directory for a core module; use absolute paths")
        }
        Entry::Service(_) if spec.serves.is_empty() => {
            Some("a wasi:http component without a container port; name one under ports")
        }
        _ => None,
    }
}
