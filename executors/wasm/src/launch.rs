//! Starts created tasks, and holds what all running tasks share.

use crate::control::Control;
use crate::engine::Host;
use crate::executor::KIND;
use crate::failure::Failure;
use crate::guest::TaskContext;
use crate::image::Image;
use crate::names::Resolver;
use crate::network::NetworkAccess;
use crate::options::WasmOptions;
use crate::output::{Log, Sink};
use crate::program::{Entry, Program};
use crate::programs::Programs;
use crate::quota::{Bucket, Meter};
use crate::run::{End, Guest, run_until_stopped};
use crate::serve::{Service, listen};
use crate::tasks::{Running, Tasks};
use crate::{image, mounts};
use futures::FutureExt;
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
    pub(crate) sink: Sink,
    pub(crate) images: Images,
    /// In a worker, the file that the node has fetched for it. The task's user need not reach that.
    pub(crate) fetched: Option<String>,
    pub(crate) programs: Programs,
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
        let named = spec.command.first().unwrap_or(&spec.image);
        self.program(named, &Pull::default(), &spec.security).await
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
        self.shared.tasks.launch(task, now_ms, |spec| {
            let program = program.map_err(|failure| {
                let named = spec.command.first().unwrap_or(&spec.image);
                wasmtime::Error::msg(format!("{named:?}: {failure}"))
            })?;
            self.run(spec, &program, now_ms)
        })
    }

    fn run(
        &self,
        spec: &TaskConfig,
        program: &Arc<Program>,
        started_ms: i64,
    ) -> wasmtime::Result<Running> {
        if let Some(reason) = unsupported_feature(program, spec) {
            wasmtime::bail!("executor {KIND} does not support {reason}");
        }
        let running = running(&spec.id, started_ms);
        let context = self.context(spec, &running)?;
        // Task sets and listeners belong to the runtime of the thread that creates them.
        let _on = self.handle.enter();
        self.begin(program, context, running.clone())?;
        Ok(running)
    }

    /// What the task's guests share.
    pub(crate) fn context(
        &self,
        spec: &TaskConfig,
        running: &Running,
    ) -> wasmtime::Result<TaskContext> {
        let (options, seams) = (&self.shared.options, &self.shared.seams);
        let log = Log::open(spec.log_path.clone(), self.shared.sink, seams.clock.clone())
            .with_context(|| format!("log {}", spec.log_path.display()))?;
        let [staging, secrets] = self.shared.tasks.records.staging(&spec.id);
        let preopens = mounts::open(&spec.mounts, &staging, &secrets)?;
        let reach = Arc::new(NetworkAccess {
            network: options.network.clone(),
            serves: spec.serves.clone(),
            names: Resolver::of(&spec.pod_dir, seams.clone()),
            clock: seams.clock.clone(),
        });
        let (control, held) = (Arc::clone(&running.control), Arc::clone(&running.held));
        Ok(TaskContext { spec: spec.clone(), preopens, reach, control, held, log })
    }

    fn begin(
        &self,
        program: &Arc<Program>,
        context: TaskContext,
        running: Running,
    ) -> wasmtime::Result<()> {
        let host = self.shared.programs.host()?;
        let engine = &host.engine;
        let (task, log) = (context.spec.id.clone(), Arc::clone(&context.log));
        let tasks = Arc::new(TaskSet::new());
        let meter = |threads| self.meter(&host, &context, &running, threads);
        let run = match program.entry(&context.spec) {
            Entry::Core(pre) => meter(1).around(context.core()?.run(engine, pre)).boxed(),
            Entry::Command(pre) => meter(1).around(context.component()?.run(engine, pre)).boxed(),
            Entry::Service(pre) => {
                // Each instance opens the mounted directories again. Try it now, so that errors
                // show at the start.
                drop(context.component()?);
                let listeners = listen(&context.spec.serves)?;
                let meter = meter(self.shared.options.threads);
                let service = Service::new(pre.clone(), engine.clone(), context, meter, &tasks)?;
                // Services always handle stop requests.
                running.control.asked();
                service.serve(listeners).boxed()
            }
        };
        // Further replicas find the program as long as a task holds it.
        let program = Arc::clone(program);
        self.spawn(task, run.inspect(move |_| drop(program)), running, log, tasks);
        Ok(())
    }

    /// Measures the CPU time of a task whose guests run on at most this many threads at the same
    /// time.
    fn meter(
        &self,
        host: &Host,
        context: &TaskContext,
        running: &Running,
        threads: usize,
    ) -> Meter {
        let clock = self.shared.seams.clock.clone();
        let share = context.spec.resources.cpu_milli;
        let bucket = share.and_then(|milli| Bucket::new(milli, threads, clock.now()));
        let bucket = bucket.map(|bucket| Arc::new(Mutex::new(bucket)));
        let (spent, ticker) = (Arc::clone(&running.spent), Arc::clone(&host.ticker));
        Meter { bucket, spent, clock, ticker }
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

/// The handles of a task that is about to run.
pub(crate) fn running(task: &TaskId, started_ms: i64) -> Running {
    Running {
        started: Started::new(started_ms, format!("wasm://{task}")),
        control: Arc::new(Control::new()),
        spent: Arc::default(),
        held: Arc::default(),
    }
}

/// What the task requests but this program does not support.
pub(crate) fn unsupported_feature(program: &Program, spec: &TaskConfig) -> Option<&'static str> {
    let somewhere = spec.working_dir.as_deref().is_some_and(|dir| dir != Path::new("/"));
    match program.entry(spec) {
        Entry::Core(_) if somewhere => {
            Some("a working directory for a core module; use absolute paths")
        }
        Entry::Service(_) if spec.serves.is_empty() => {
            Some("a wasi:http component without a container port; name one under ports")
        }
        _ => None,
    }
}
