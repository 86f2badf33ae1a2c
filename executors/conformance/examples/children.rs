//! A complete executor, checked by the conformance suite. Its tasks and jobs are
//! children of this program, each in its own process group, and it claims only the capabilities
//! that this provides. Prints the suite's table.
//!
//! Next: `executors/process`, whose tasks survive the agent and whose daemons end with their task.

use async_trait::async_trait;
use bytes::Bytes;
use futures::channel::{mpsc, oneshot};
use futures::stream::BoxStream;
use futures::{SinkExt, StreamExt};
use quorate_conformance::{Probe, Subject, cases, run};
use quorate_executor::{
    Capabilities, Error, Event, Executor, ExitCause, ExitRecord, Found, Health, JobControl,
    JobEvent, JobSession, Ledger, LogFile, Observed, Pull, Security, SharedExecutor, Started, Stop,
    TaskConfig, TaskId, Uid, rfc3339,
};
use quorate_seams::{SharedClock, SystemClock, spawn_detached};
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid,
};
use std::io::{self, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread;
use tokio::runtime::Handle;

/// The executor; clones share their tasks.
#[derive(Clone, Debug)]
pub(crate) struct Children {
    ledger: Arc<Ledger>,
    clock: SharedClock,
}

impl Children {
    pub(crate) fn new() -> Self {
        Self { ledger: Arc::default(), clock: SystemClock::shared() }
    }

    /// The process group of a running task.
    fn group(&self, task: &TaskId) -> Option<Pid> {
        Pid::from_raw(i32::try_from(self.ledger.running(task)?.pid?).ok()?)
    }

    fn launch(&self, spec: &TaskConfig) -> io::Result<Started> {
        let log = LogFile::open(&spec.log_path)?;
        let mut child = command(spec).spawn()?;
        let started = self.started(&child);
        let (this, task) = (self.clone(), spec.id.clone());
        thread::spawn(move || {
            let (out, err) = (child.stdout.take(), child.stderr.take());
            let stamp = || rfc3339(this.clock.wall().0);
            let status = thread::scope(|scope| {
                scope.spawn(|| out.map(|pipe| log.pump(pipe, "stdout", stamp)));
                scope.spawn(|| err.map(|pipe| log.pump(pipe, "stderr", stamp)));
                wait(&mut child)
            });
            let ExitRecord { code, signal, finished_ms, .. } = this.exit(status, 0);
            this.ledger.exited(&task, code, signal, finished_ms);
        });
        Ok(started)
    }

    fn started(&self, child: &Child) -> Started {
        let pid = child.id();
        let started_ms = self.clock.wall().as_millis();
        Started { started_ms, pid: Some(pid), external_id: format!("child://{pid}") }
    }

    fn exit(&self, status: Option<ExitStatus>, started_ms: i64) -> ExitRecord {
        let code = status.and_then(|status| status.code());
        let signal = status.and_then(|status| status.signal());
        ExitRecord {
            code,
            signal,
            ..ExitRecord::ended(ExitCause::Normal, started_ms, self.clock.wall().as_millis())
        }
    }

    /// Connects the pipes of a job to its caller. The job is in the ledger until it has exited.
    fn session(self: Arc<Self>, task: TaskId, mut child: Child, started_ms: i64) -> JobSession {
        let (input, mut chunks) = mpsc::channel::<Bytes>(1);
        let (mut events, received) = mpsc::channel(1);
        let (exited, gone) = oneshot::channel::<()>();
        if let Some(mut stdin) = child.stdin.take() {
            let runtime = Handle::current();
            let chunks = std::iter::from_fn(move || runtime.block_on(chunks.next()));
            thread::spawn(move || chunks.into_iter().try_for_each(|it| stdin.write_all(&it)));
        }
        let runtime = Handle::current();
        let job = KillOnDrop(self.clone(), task.clone());
        thread::spawn(move || {
            let (out, err) = (child.stdout.take(), child.stderr.take());
            let status = thread::scope(|scope| {
                scope.spawn(|| {
                    out.map(|pipe| forward(pipe, JobEvent::Stdout, events.clone(), &runtime))
                });
                scope.spawn(|| {
                    err.map(|pipe| forward(pipe, JobEvent::Stderr, events.clone(), &runtime))
                });
                let status = wait(&mut child);
                self.ledger.exited(&task, None, None, 0);
                let _ = self.ledger.remove(&task);
                status
            });
            drop(exited);
            let _ = runtime.block_on(events.send(JobEvent::Exited(self.exit(status, started_ms))));
        });
        let (this, task) = (job.0.clone(), job.1.clone());
        let control = move |control| {
            let (this, task) = (this.clone(), task.clone());
            async move {
                match control {
                    JobControl::Stop { grace } => this.stop(&task, Stop::Graceful { grace }).await,
                    _ => Err(Error::Unsupported {
                        executor: this.kind(),
                        what: "signals".to_owned(),
                    }),
                }
            }
        };
        let received = received.map(move |event| {
            let _job = &job;
            Ok(event)
        });
        let closed = |_| Error::io("sending input", io::ErrorKind::BrokenPipe.into());
        JobSession::new(Box::pin(input.sink_map_err(closed)), received.boxed())
            .with_control(control)
            .with_cleanup(gone)
    }
}

/// A job is killed when its events are dropped.
struct KillOnDrop(Arc<Children>, TaskId);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.group(&self.1).map(|group| kill_process_group(group, Signal::KILL));
    }
}

/// Waits until the main process has exited, and then kills the rest of its group.
fn wait(child: &mut Child) -> Option<ExitStatus> {
    // Leave the zombie in place for now: as long as it exists, the kernel does not reuse the group's id.
    let pid = Pid::from_child(child);
    let _ = waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT);
    let _ = kill_process_group(pid, Signal::KILL);
    child.wait().ok()
}

/// Sends a job's output to its caller, and waits while that does not read.
fn forward(
    mut pipe: impl Read,
    event: fn(Bytes) -> JobEvent,
    mut events: mpsc::Sender<JobEvent>,
    runtime: &Handle,
) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(length @ 1..) = pipe.read(&mut buffer) {
        let _ = runtime.block_on(events.send(event(Bytes::copy_from_slice(&buffer[..length]))));
    }
}

/// The file that an image refers to.
fn program(image: &str) -> Result<&str, Error> {
    let path = image.strip_prefix("file://").filter(|path| Path::new(path).is_file());
    let reason = || "is not a file; write file:///path/to/program".to_owned();
    path.ok_or_else(|| Error::Artifact { image: image.to_owned(), reason: reason() })
}

fn command(spec: &TaskConfig) -> Command {
    let entry = spec.image.trim_start_matches("file://").to_owned();
    let argv = if spec.command.is_empty() { &vec![entry] } else { &spec.command };
    let mut command = Command::new(&argv[0]);
    command.args(&argv[1..]).args(&spec.args).env_clear().envs(spec.env.iter().cloned());
    command.current_dir(spec.working_dir.as_deref().unwrap_or(Path::new("/"))).process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

#[async_trait]
impl Executor for Children {
    fn kind(&self) -> &'static str {
        "children"
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.exit_signals = true;
        capabilities.start_job = true;
        capabilities
    }

    async fn health(&self) -> Health {
        Health::Healthy
    }

    async fn pull(&self, image: &str, _: &Pull) -> Result<(), Error> {
        program(image).map(drop)
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        spec.check()?;
        program(&spec.image)?;
        if spec
            .mounts
            .iter()
            .any(|mount| mount.read_only || mount.unchecked_path() != mount.task_path)
        {
            let what = "mounts that are read-only or elsewhere; mount at the same path".to_owned();
            return Err(Error::Unsupported { executor: self.kind(), what });
        }
        if spec.security != Security::default() {
            let what = "a securityContext; leave it out".to_owned();
            return Err(Error::Unsupported { executor: self.kind(), what });
        }
        self.ledger.create_task(spec);
        Ok(())
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        let launch = |spec: &TaskConfig| self.launch(spec).map_err(|error| error.to_string());
        self.ledger.start_task(task, self.clock.wall().as_millis(), launch)
    }

    async fn start_job(self: Arc<Self>, spec: TaskConfig, _: &Pull) -> Result<JobSession, Error> {
        self.create_task(&spec).await?;
        let mut child = None;
        let started = self.ledger.start_task(&spec.id, 0, |spec| {
            let spawned = command(spec).stdin(Stdio::piped()).spawn();
            Ok(self.started(child.insert(spawned.map_err(|error| error.to_string())?)))
        });
        let started = started.inspect_err(|_| drop(self.ledger.remove(&spec.id)))?;
        let child = child.expect("a new task has been launched");
        Ok(self.session(spec.id, child, started.started_ms))
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        self.ledger.observe(task)
    }

    /// Signals that cannot be delivered are ignored: the task has just exited.
    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        let Some(group) = self.group(task) else { return Ok(()) };
        let Stop::Graceful { grace } = how else {
            let _ = kill_process_group(group, Signal::KILL);
            return Ok(());
        };
        let _ = kill_process(group, Signal::TERM);
        let (this, task) = (self.clone(), task.clone());
        drop(spawn_detached(async move {
            this.clock.sleep(grace).await;
            let _ = this.group(&task).map(|group| kill_process_group(group, Signal::KILL));
        }));
        Ok(())
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        self.ledger.remove(task)
    }

    async fn remove_pod(&self, _pod: &Uid) -> Result<(), Error> {
        Ok(())
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        Ok(self.ledger.list())
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.ledger.events()
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let probe = Probe::build(dir.path())?;
    let children = Children::new();
    let open = Subject::opener(move || {
        let executor: SharedExecutor = Arc::new(children.clone());
        async move { Ok(executor) }
    });
    let image = format!("file://{}", probe.path().display());
    let report = run(&Subject::new(open, image, probe.path(), dir.path()), &cases()).await;
    io::stdout().write_all(report.to_string().as_bytes())?;
    let sound = report.failures().next().is_none();
    if sound { Ok(()) } else { Err("the executor violates the contract".into()) }
}
