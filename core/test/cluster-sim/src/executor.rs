//! An executor whose tasks only exist as records of their machine, and so outlive the agent.
//!
//! The tasks of Jobs exit by themselves, most of them successfully. Calls take time before and after their effect, so
//! that an agent can die in between.

use crate::cluster::{Cluster, State};
use crate::plan::Choices;
use crate::workload::Kind;
use futures::stream::BoxStream;
use quorate_executor::{
    Capabilities, Error, Event, Executor, ExitCause, ExitRecord, Found, Health, Observed, Pull,
    Started, Stop, TaskConfig, TaskId,
};
use quorate_macros::async_impl;
use quorate_seams::{Host, Monotonic};
use quorate_types::Uid;
use std::sync::Arc;
use std::time::Duration;

/// The longest time before the effect of a call, and after it.
const LATENCY: Duration = Duration::from_millis(150);
/// The longest time that the task of a Job takes, and that any task takes to exit after SIGTERM.
const WORK: Duration = Duration::from_secs(5);
/// The image that takes long to pull, and the longest time for that.
pub(crate) const SLOW_IMAGE: &str = "program:slow";
const PULL: Duration = Duration::from_secs(15);

/// One run of a container.
pub(crate) struct Task {
    /// The name of its pod.
    pub(crate) pod: String,
    pub(crate) observed: Observed,
    /// The boot time at which it is killed.
    deadline: Option<Duration>,
}

impl Task {
    pub(crate) fn is_running(&self) -> bool {
        matches!(self.observed, Observed::Running(_))
    }
}

/// How a task ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Exit {
    Code(i32),
    Signal(i32),
}

/// An agent's access to the tasks of its machine.
#[derive(Debug)]
pub(crate) struct FakeExecutor {
    cluster: Arc<Cluster>,
    host: Host,
}

impl FakeExecutor {
    pub(crate) fn new(cluster: &Arc<Cluster>, host: Host) -> Self {
        Self { cluster: Arc::clone(cluster), host }
    }

    async fn call<T: Send>(&self, effect: impl FnOnce(&mut State) -> T + Send) -> T {
        let Cluster { clock, random, .. } = &*self.cluster;
        clock.sleep(random.up_to(LATENCY)).await;
        let result = effect(&mut self.cluster.state());
        clock.sleep(random.up_to(LATENCY)).await;
        result
    }

    /// Makes a run exit later, unless it has ended by then.
    fn exit_after(&self, delay: Duration, id: &TaskId, started: &Started, exit: Exit) {
        let (cluster, host, id) = (Arc::clone(&self.cluster), self.host, id.clone());
        let run = Observed::Running(started.clone());
        drop(self.cluster.control.spawn_on(Host::HARNESS, async move {
            cluster.clock.sleep(delay).await;
            let mut state = cluster.state();
            if state.observe(host, &id) == run {
                state.exit(host, &id, exit);
            }
        }));
    }

    /// Kills a run at its deadline, whatever has become of the agent by then.
    fn enforce_deadline(&self, id: &TaskId, started: &Started) {
        let (cluster, host, id) = (Arc::clone(&self.cluster), self.host, id.clone());
        let (clock, run) = (cluster.control.clock(host), Observed::Running(started.clone()));
        drop(self.cluster.control.spawn_on(Host::HARNESS, async move {
            loop {
                let deadline = {
                    let mut state = cluster.state();
                    let task = state.machine(host).tasks.get(&id).filter(|it| it.observed == run);
                    let Some(deadline) = task.and_then(|task| task.deadline) else { return };
                    if clock.boot_time().0 >= deadline {
                        state.counts.deadlines += 1;
                        state.check_expiry(host, &id);
                        return state.exit(host, &id, Exit::Signal(9));
                    }
                    deadline
                };
                clock.sleep_until(Monotonic(deadline)).await;
            }
        }));
    }

    fn launch(
        &self,
        state: &mut State,
        id: &TaskId,
        deadline: Option<Duration>,
    ) -> Result<Started, Error> {
        let task = state.machine(self.host).tasks.get(id);
        let task = task.ok_or_else(|| Error::Absent(id.clone()))?;
        let pod = match &task.observed {
            Observed::Created => task.pod.clone(),
            Observed::Running(started) => return Ok(started.clone()),
            _ => return Err(Error::has_exited(id)),
        };
        if deadline.is_some_and(|at| state.control.clock(self.host).boot_time().0 >= at) {
            let (task, reason) = (id.clone(), "its deadline has passed".to_owned());
            return Err(Error::Start { task, command: String::new(), reason });
        }
        state.note(&format!("{pod} starts on {:?} as {id}", self.host));
        state.check_start(self.host, id, &pod);
        state.counts.starts += 1;
        let now_ms = state.control.clock(self.host).wall().as_millis();
        let started = Started::new(now_ms, format!("fake://{}", state.counts.starts));
        if state.plan.workload_of(&pod).is_some_and(|workload| workload.kind == Kind::Job) {
            let code = i32::from(self.cluster.random.chance(10));
            self.exit_after(self.cluster.random.up_to(WORK), id, &started, Exit::Code(code));
        }
        if deadline.is_some() {
            self.enforce_deadline(id, &started);
        }
        let machine = state.machine(self.host);
        machine.ran.insert(id.pod.clone());
        machine.tasks.insert(
            id.clone(),
            Task { pod, observed: Observed::Running(started.clone()), deadline },
        );
        machine.hints.send(id);
        Ok(started)
    }
}

impl State {
    fn observe(&mut self, host: Host, id: &TaskId) -> Observed {
        self.machine(host).tasks.get(id).map_or(Observed::Absent, |task| task.observed.clone())
    }

    /// Ends a task if it is running.
    pub(crate) fn exit(&mut self, host: Host, id: &TaskId, exit: Exit) {
        let Observed::Running(started) = self.observe(host, id) else { return };
        let now_ms = self.control.clock(host).wall().as_millis();
        let mut record = ExitRecord::ended(ExitCause::Normal, started.started_ms, now_ms);
        match exit {
            Exit::Code(code) => record.code = Some(code),
            Exit::Signal(signal) => record.signal = Some(signal),
        }
        if record.succeeded() {
            self.history.succeeded.insert(id.pod.clone());
        }
        self.note(&format!("{id} exits on {host:?} with {exit:?}"));
        let machine = self.machine(host);
        machine.tasks.entry(id.clone()).and_modify(|task| task.observed = Observed::Exited(record));
        machine.hints.send(id);
    }
}

#[async_impl]
impl Executor for FakeExecutor {
    fn kind(&self) -> &'static str {
        "fake"
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.survives_agent = true;
        capabilities.deadlines = true;
        capabilities
    }

    async fn health(&self) -> Health {
        Health::Healthy
    }

    async fn pull(&self, image: &str, _: &Pull) -> Result<(), Error> {
        if image == SLOW_IMAGE {
            self.cluster.clock.sleep(self.cluster.random.up_to(PULL)).await;
        }
        self.call(|_| Ok(())).await
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        self.call(|state| {
            let task =
                Task { pod: spec.pod_name.clone(), observed: Observed::Created, deadline: None };
            state.machine(self.host).tasks.entry(spec.id.clone()).or_insert(task);
            Ok(())
        })
        .await
    }

    async fn start(&self, id: &TaskId) -> Result<Started, Error> {
        self.call(|state| self.launch(state, id, None)).await
    }

    async fn start_until(&self, id: &TaskId, deadline: Duration) -> Result<Started, Error> {
        self.call(|state| self.launch(state, id, Some(deadline))).await
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        self.call(|state| {
            let tasks = state.machine(self.host).tasks.iter_mut();
            for (id, task) in tasks.filter(|(id, task)| id.pod == *pod && task.is_running()) {
                let Some(former) = task.deadline else {
                    let what = format!("a deadline for task {id}, which started without one");
                    return Err(Error::Unsupported { executor: self.kind(), what });
                };
                task.deadline = Some(former.max(deadline));
            }
            Ok(())
        })
        .await
    }

    async fn observe(&self, id: &TaskId) -> Observed {
        self.call(|state| state.observe(self.host, id)).await
    }

    async fn stop(&self, id: &TaskId, how: Stop) -> Result<(), Error> {
        self.call(|state| {
            let Observed::Running(started) = state.observe(self.host, id) else { return Ok(()) };
            state.note(&format!("{id} is stopped on {:?}: {how:?}", self.host));
            state.check_stop(self.host, id);
            state.counts.stops += 1;
            let needed = self.cluster.random.up_to(WORK);
            let (delay, signal) = match how {
                Stop::Graceful { grace } if needed < grace => (needed, 15),
                Stop::Graceful { grace } => (grace, 9),
                Stop::Kill => (Duration::ZERO, 9),
            };
            self.exit_after(delay, id, &started, Exit::Signal(signal));
            Ok(())
        })
        .await
    }

    async fn remove(&self, id: &TaskId) -> Result<(), Error> {
        self.call(|state| {
            let tasks = &mut state.machine(self.host).tasks;
            if tasks.get(id).is_some_and(Task::is_running) {
                return Err(Error::still_runs(id));
            }
            tasks.remove(id);
            Ok(())
        })
        .await
    }

    async fn remove_pod(&self, _pod: &Uid) -> Result<(), Error> {
        self.call(|_| Ok(())).await
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        self.call(|state| {
            let tasks = state.machine(self.host).tasks.iter();
            Ok(tasks
                .map(|(id, task)| Found { task: id.clone(), observed: task.observed.clone() })
                .collect())
        })
        .await
    }

    fn events(&self) -> BoxStream<'static, Event> {
        self.cluster.state().machine(self.host).hints.events()
    }
}
