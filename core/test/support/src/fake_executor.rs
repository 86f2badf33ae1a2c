//! An executor that is controlled by the test.

use futures::sink::{SinkExt, drain};
use futures::stream::{BoxStream, StreamExt};
use quorate_executor::{
    Capabilities, Error, Event, ExecConfig, ExecEvent, ExecSession, Executor, ExitCause,
    ExitRecord, Found, Health, Observed, PodResources, Pull, PullPolicy, Started, Stop, TaskConfig,
    TaskId, TaskResources, Usage,
};
use quorate_macros::async_impl;
use quorate_seams::SystemClock;
use quorate_types::Uid;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::broadcast;

/// The wall time that every fake task reports.
pub const WALL_MS: i64 = 1_767_225_600_000;

#[derive(Debug, Default)]
pub struct State {
    pub tasks: BTreeMap<TaskId, Observed>,
    pub specs: BTreeMap<TaskId, TaskConfig>,
    /// How often each task was started.
    pub starts: BTreeMap<TaskId, u32>,
    /// Pods whose resources were freed.
    pub freed: BTreeSet<Uid>,
    /// Every call fails.
    pub cut: bool,
    /// How `limit_pod` fails.
    pub pod_limit_error: Option<std::io::ErrorKind>,
    /// `adopt` fails.
    pub mute: bool,
    pub images: BTreeMap<String, u64>,
    /// The directory of images, and files in it that no task needs.
    pub image_filesystem: Option<PathBuf>,
    pub unused_images: Vec<PathBuf>,
    /// The bytes that the last `free_image_space` asked for.
    pub space_to_free: Option<u64>,
    /// Pulling the image `held` never completes.
    pub held: bool,
    /// Calls that panic.
    pub buggy: BTreeSet<&'static str>,
    /// Calls that never return, with the names of the pods for which they do so, and how many have begun.
    pub hanging: BTreeSet<(&'static str, &'static str)>,
    pub hung: u32,
    /// SIGTERM is ignored.
    pub stubborn: bool,
    /// The commands that were run in tasks, in order, and the exit codes of those that do not exit
    /// with 0.
    pub commands: Vec<(TaskId, String)>,
    pub codes: BTreeMap<String, i32>,
    /// How each task was last stopped.
    pub stops: BTreeMap<TaskId, Stop>,
    /// The usage of each pod's tasks. For others, there is none.
    pub usage: BTreeMap<Uid, Usage>,
    /// The bytes that tasks have written to their own file systems.
    pub written: BTreeMap<TaskId, u64>,
    pub shared_memory: BTreeMap<Uid, u64>,
    /// The executor has the capability `deadlines`.
    pub has_deadlines: bool,
    /// The deadlines of tasks, which only the test enforces.
    pub deadlines: BTreeMap<TaskId, Duration>,
    /// The executor lacks the capability `resize`.
    pub cannot_resize: bool,
    /// The digests of images in the registry, and on the node. The file `data/digest` of a volume contains its digest.
    /// Containers can also have any image that is not in the registry.
    pub registry: BTreeMap<String, String>,
    pub pulled: BTreeMap<String, String>,
    /// The only user for whom the registry serves an image, by the image.
    pub private: BTreeMap<String, String>,
    /// How the image of a volume was last pulled, and how many were copied.
    pub volume_pull: Option<Pull>,
    pub volume_copies: u32,
}

#[derive(Debug)]
pub struct FakeExecutor {
    state: Mutex<State>,
    events: broadcast::Sender<Event>,
}

impl FakeExecutor {
    pub fn new() -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), events: broadcast::Sender::new(1024) })
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn hint(&self, task: &TaskId) {
        let _ = self.events.send(Event { task: task.clone() });
    }

    /// Makes a running task exit.
    pub fn exit(&self, task: &TaskId, code: Option<i32>, signal: Option<i32>) {
        let record = ExitRecord {
            code,
            signal,
            cause: ExitCause::Normal,
            started_ms: WALL_MS,
            finished_ms: WALL_MS + 5,
        };
        self.state().tasks.insert(task.clone(), Observed::Exited(record));
        self.hint(task);
    }

    /// Makes the backend unreachable, or reachable again.
    pub fn cut(&self, cut: bool) {
        self.state().cut = cut;
        let tasks: Vec<TaskId> = self.state().tasks.keys().cloned().collect();
        tasks.iter().for_each(|task| self.hint(task));
    }

    fn meet_bug(&self, call: &'static str) {
        let buggy = self.state().buggy.contains(call);
        assert!(!buggy, "the executor has a bug");
    }

    async fn hold(&self, is_concerned: bool) {
        while is_concerned && self.state().held {
            SystemClock::shared().sleep(Duration::from_millis(5)).await;
        }
    }

    async fn hang(&self, call: &str, task: &TaskId) {
        let pod = self.state().specs.get(task).map(|it| it.pod_name.clone()).unwrap_or_default();
        let hangs = self.state().hanging.iter().any(|it| it.0 == call && it.1 == pod);
        if hangs {
            self.state().hung += 1;
            std::future::pending::<()>().await;
        }
    }

    fn reach(&self) -> Result<MutexGuard<'_, State>, Error> {
        let state = self.state();
        if state.cut {
            let reason = "cut by the test".to_owned();
            return Err(Error::Unreachable { executor: "fake", reason });
        }
        Ok(state)
    }
}

#[async_impl]
impl Executor for FakeExecutor {
    fn kind(&self) -> &'static str {
        "fake"
    }

    async fn limit_pod(&self, _: &Uid, _: PodResources) -> Result<(), Error> {
        let kind = self.state().pod_limit_error;
        kind.map_or(Ok(()), |kind| Err(Error::io("setting the pod's limits", kind.into())))
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.mounts = true;
        capabilities.names = true;
        capabilities.exec = true;
        capabilities.usage = true;
        capabilities.sysctls = true;
        capabilities.devices = true;
        capabilities.image_volumes = true;
        capabilities.resize = !self.state().cannot_resize;
        capabilities.deadlines = self.state().has_deadlines;
        capabilities
    }

    async fn health(&self) -> Health {
        self.reach().map_or_else(|error| Health::Unhealthy(error.to_string()), |_| Health::Healthy)
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        let is_in_registry = self.reach()?.registry.contains_key(image);
        if is_in_registry {
            return self.pull_volume(image, how).await.map(drop);
        }
        if image == "missing" {
            let reason = "there is none; put it there".to_owned();
            return Err(Error::Artifact { image: image.to_owned(), reason });
        }
        if image == "endless" {
            std::future::pending::<()>().await;
        }
        self.hold(image == "held").await;
        Ok(())
    }

    async fn pull_volume(&self, image: &str, how: &Pull) -> Result<String, Error> {
        let mut state = self.reach()?;
        let asks_registry = match how.policy {
            PullPolicy::Always => true,
            PullPolicy::IfMissing => !state.pulled.contains_key(image),
            PullPolicy::Never => false,
        };
        if asks_registry
            && let Some(user) = state.private.get(image)
            && !how.logins.iter().any(|login| login.user == *user)
        {
            return Err(Error::Pull { image: image.to_owned(), reason: "denied".to_owned() });
        }
        if asks_registry && let Some(digest) = state.registry.get(image).cloned() {
            state.pulled.insert(image.to_owned(), digest);
            state.volume_pull = Some(how.clone());
        }
        let reason = "there is none; put it there".to_owned();
        state.pulled.get(image).cloned().ok_or(Error::Artifact { image: image.to_owned(), reason })
    }

    async fn copy_volume(&self, _: &str, digest: &str, dir: &Path) -> Result<(), Error> {
        self.reach()?.volume_copies += 1;
        std::fs::create_dir(dir.join("data"))
            .and_then(|()| std::fs::write(dir.join("data/digest"), digest))
            .map_err(|error| Error::io("copying an image", error))
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        {
            let mut state = self.reach()?;
            state.tasks.entry(spec.id.clone()).or_insert(Observed::Created);
            state.specs.insert(spec.id.clone(), spec.clone());
        }
        self.hold(spec.image == "held-at-creation").await;
        Ok(())
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        self.hang("start", task).await;
        let mut state = self.reach()?;
        let started =
            Started { started_ms: WALL_MS, pid: Some(1), external_id: format!("fake://{task}") };
        match state.tasks.get(task) {
            Some(Observed::Running(started)) => return Ok(started.clone()),
            Some(Observed::Created) => {}
            other => panic!("start of {task} which is {other:?}"),
        }
        let alive = state.tasks.iter().find(|(other, observed)| {
            other.pod == task.pod
                && other.name == task.name
                && *other != task
                && matches!(observed, Observed::Running(_))
        });
        assert!(alive.is_none(), "{task} is started while {alive:?}");
        *state.starts.entry(task.clone()).or_default() += 1;
        let command = state.specs[task].command.first().cloned().unwrap_or_default();
        if command == "/bin/none" {
            let reason = "no such file".to_owned();
            let record = ExitRecord {
                code: None,
                signal: None,
                cause: ExitCause::StartFailed(format!("{command}: {reason}")),
                started_ms: 0,
                finished_ms: WALL_MS,
            };
            state.tasks.insert(task.clone(), Observed::Exited(record));
            return Err(Error::Start { task: task.clone(), command, reason });
        }
        state.tasks.insert(task.clone(), Observed::Running(started.clone()));
        Ok(started)
    }

    async fn start_until(&self, task: &TaskId, deadline: Duration) -> Result<Started, Error> {
        self.reach()?.deadlines.insert(task.clone(), deadline);
        self.start(task).await
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        let State { tasks, deadlines, .. } = &mut *self.reach()?;
        let runs = |(task, observed): &(&TaskId, &Observed)| {
            task.pod == *pod && matches!(observed, Observed::Running(_))
        };
        for (task, _) in tasks.iter().filter(runs) {
            let what = "a deadline for a task without one".to_owned();
            let known =
                deadlines.get_mut(task).ok_or(Error::Unsupported { executor: "fake", what })?;
            *known = deadline.max(*known);
        }
        Ok(())
    }

    async fn exec_task(&self, task: &TaskId, exec: &ExecConfig) -> Result<ExecSession, Error> {
        let mut state = self.reach()?;
        assert!(matches!(state.tasks.get(task), Some(Observed::Running(_))), "{task} does not run");
        let command = exec.command.join(" ");
        let code = state.codes.get(&command).copied().unwrap_or_default();
        state.commands.push((task.clone(), command));
        let said = ExecEvent::Stdout(format!("code {code}").into());
        let events = match exec.command[0].as_str() {
            "/bin/hang" => futures::stream::pending().boxed(),
            _ => futures::stream::iter([Ok(said), Ok(ExecEvent::Exited(code))]).boxed(),
        };
        let input = drain().sink_map_err(|never: Infallible| match never {});
        Ok(ExecSession::new(Box::pin(input), events))
    }

    async fn resize_task(&self, task: &TaskId, to: TaskResources) -> Result<(), Error> {
        let mut state = self.reach()?;
        let spec = state.specs.get_mut(task).ok_or_else(|| Error::Absent(task.clone()))?;
        (spec.resources, spec.cpu_request_milli) = (to.limits, to.cpu_request_milli);
        Ok(())
    }

    async fn usage(&self, task: &TaskId) -> Result<Usage, Error> {
        self.meet_bug("usage");
        let usage = self.reach()?.usage.get(&task.pod).copied();
        usage.ok_or_else(|| Error::Absent(task.clone()))
    }

    async fn shared_memory(&self, pod: &Uid) -> Result<u64, Error> {
        Ok(self.reach()?.shared_memory.get(pod).copied().unwrap_or_default())
    }

    async fn written(&self, task: &TaskId) -> Result<u64, Error> {
        self.hang("written", task).await;
        Ok(self.reach()?.written.get(task).copied().unwrap_or_default())
    }

    async fn images(&self) -> Result<BTreeMap<String, u64>, Error> {
        Ok(self.state().images.clone())
    }

    async fn image_filesystem(&self) -> Result<Option<PathBuf>, Error> {
        Ok(self.state().image_filesystem.clone())
    }

    async fn free_image_space(&self, bytes: u64) -> Result<(), Error> {
        self.state().space_to_free = Some(bytes);
        Ok(())
    }

    async fn remove_unused_images(&self) -> Result<(), Error> {
        let unused = std::mem::take(&mut self.state().unused_images);
        unused
            .iter()
            .try_for_each(std::fs::remove_file)
            .map_err(|error| Error::io("an image", error))
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        self.meet_bug("observe");
        let state = self.state();
        if state.cut {
            return Observed::Unreachable("cut by the test".to_owned());
        }
        state.tasks.get(task).cloned().unwrap_or(Observed::Absent)
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        self.hang("stop", task).await;
        let mut state = self.reach()?;
        state.stops.insert(task.clone(), how);
        let running = matches!(state.tasks.get(task), Some(Observed::Running(_)));
        let obeys = how == Stop::Kill || !state.stubborn;
        drop(state);
        if running && obeys {
            self.exit(task, None, Some(if how == Stop::Kill { 9 } else { 15 }));
        }
        Ok(())
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        let removed = self.reach()?.tasks.remove(task);
        assert!(!matches!(removed, Some(Observed::Running(_))), "{task} is removed while it runs");
        Ok(())
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        let mut state = self.reach()?;
        assert!(state.tasks.keys().all(|task| task.pod != *pod), "{pod} is freed with tasks left");
        state.freed.insert(pod.clone());
        Ok(())
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        self.meet_bug("adopt");
        let state = self.reach()?;
        if state.mute {
            let reason = "mute".to_owned();
            return Err(Error::Unreachable { executor: "fake", reason });
        }
        let found = |(task, observed): (&TaskId, &Observed)| Found {
            task: task.clone(),
            observed: observed.clone(),
        };
        Ok(state.tasks.iter().map(found).collect())
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.meet_bug("events");
        let events = self.events.subscribe();
        futures::stream::unfold(events, |mut events| async move {
            loop {
                match events.recv().await {
                    Ok(event) => return Some((event, events)),
                    Err(broadcast::error::RecvError::Lagged(_)) => {}
                    Err(broadcast::error::RecvError::Closed) => return None,
                }
            }
        })
        .boxed()
    }
}
