//! Simulated machines, whose tasks outlive the processes of their instances. They notice a task that runs twice.

use futures::stream::{self, BoxStream, StreamExt};
use quorate_macros::async_impl;
use quorate_runtime::executor::{
    Capabilities, Error, Event, Executor, ExitCause, ExitRecord, Found, Health, Observed, Pull,
    Started, Stop, TaskConfig, TaskId, Uid,
};
use quorate_runtime::seams::sync::Mutex;
use quorate_runtime::seams::{Monotonic, SharedClock};
use quorate_simulation::Process;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The variable of a task that must not run beside another of its workload and replica.
pub(super) const SOLE: &str = "SOLE";
/// The variables that tell after how many milliseconds a task exits by itself, and with which code.
pub(super) const RUNS_FOR: &str = "RUNS_FOR";
pub(super) const CODE: &str = "CODE";
const HINT_INTERVAL: Duration = Duration::from_millis(500);
/// How long a task takes to stop after SIGTERM.
const STOP_TIME: Duration = Duration::from_millis(700);

/// All machines that a run has had.
pub(super) type Machines = Arc<Mutex<Vec<Machine>>>;

#[derive(Debug)]
pub(super) struct Machine {
    pub(super) host: u32,
    pub(super) clock: SharedClock,
    pub(super) boot: u64,
    pub(super) tasks: BTreeMap<TaskId, Task>,
}

#[derive(Debug)]
pub(super) struct Task {
    env: BTreeMap<String, String>,
    started: Option<Started>,
    /// When it exits, and with which code; without one, it is killed.
    ends: Option<(Monotonic, Option<i32>)>,
    deadline: Option<Monotonic>,
}

impl Task {
    fn observe(&self, now: Monotonic) -> Observed {
        let Some(started) = &self.started else { return Observed::Created };
        let end = self.ends.into_iter().chain(self.deadline.map(|at| (at, None))).min();
        match end.filter(|(at, _)| *at <= now) {
            None => Observed::Running(started.clone()),
            Some((_, code)) => {
                let exit =
                    ExitRecord::ended(ExitCause::Normal, started.started_ms, started.started_ms);
                Observed::Exited(ExitRecord { code, signal: code.is_none().then_some(9), ..exit })
            }
        }
    }

    fn end_at(&mut self, at: Monotonic, code: Option<i32>) {
        self.ends = self.ends.into_iter().chain([(at, code)]).min();
    }

    pub(super) fn replica(&self) -> (&str, &str) {
        (&self.env["QUORATE_WORKLOAD"], &self.env["QUORATE_REPLICA"])
    }
}

impl Machine {
    pub(super) fn running(&self) -> impl Iterator<Item = &Task> {
        let now = self.clock.boot_time();
        self.tasks.values().filter(move |task| matches!(task.observe(now), Observed::Running(_)))
    }
}

/// The executor of one process.
#[derive(Clone, Debug)]
pub(super) struct SimExecutor {
    pub(super) machines: Machines,
    pub(super) machine: usize,
    pub(super) process: Process,
    /// Off only to show that the check can fail.
    pub(super) holds_deadlines: bool,
}

impl SimExecutor {
    fn with<T>(&self, access: impl FnOnce(&mut BTreeMap<TaskId, Task>, Monotonic) -> T) -> T {
        let machine = &mut self.machines.lock()[self.machine];
        access(&mut machine.tasks, machine.clock.boot_time())
    }

    fn list(&self) -> Vec<Found> {
        let found =
            |id: &TaskId, task: &Task, now| Found { task: id.clone(), observed: task.observe(now) };
        self.with(|tasks, now| tasks.iter().map(|(id, task)| found(id, task, now)).collect())
    }

    async fn launch(&self, id: &TaskId, deadline: Option<Duration>) -> Result<Started, Error> {
        self.process.sleep(Duration::from_millis(self.process.random(200))).await;
        let started = Started::new(self.process.clock().wall().as_millis(), id.to_string());
        let started = self.with(|tasks, now| {
            let task = tasks.get_mut(id).ok_or_else(|| Error::Absent(id.clone()))?;
            match task.observe(now) {
                Observed::Created => {}
                Observed::Running(started) => return Ok(started),
                _ => return Err(Error::has_exited(id)),
            }
            task.started = Some(started.clone());
            task.deadline = if self.holds_deadlines { deadline.map(Monotonic) } else { None };
            if let Some(millis) = task.env.get(RUNS_FOR).and_then(|it| it.parse().ok()) {
                let code = task.env.get(CODE).and_then(|it| it.parse().ok());
                task.end_at(now + Duration::from_millis(millis), code.or(Some(0)));
            }
            Ok(started)
        })?;
        self.check_once();
        Ok(started)
    }

    fn check_once(&self) {
        let machines = self.machines.lock();
        let mut hosts = BTreeMap::new();
        for machine in machines.iter() {
            for task in machine.running().filter(|task| task.env.contains_key(SOLE)) {
                if let Some(other) = hosts.insert(task.replica(), machine.host) {
                    let (workload, replica) = task.replica();
                    let host = machine.host;
                    self.process.fail(format!(
                        "replica {replica} of {workload} runs twice, on hosts {other} and {host}"
                    ));
                }
            }
        }
    }
}

#[async_impl]
impl Executor for SimExecutor {
    fn kind(&self) -> &'static str {
        "simulated"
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

    async fn pull(&self, _: &str, _: &Pull) -> Result<(), Error> {
        Ok(())
    }

    async fn create_task(&self, config: &TaskConfig) -> Result<(), Error> {
        let task = Task {
            env: config.env.iter().cloned().collect(),
            started: None,
            ends: None,
            deadline: None,
        };
        self.with(|tasks, _| {
            tasks.entry(config.id.clone()).or_insert(task);
        });
        Ok(())
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        self.launch(task, None).await
    }

    async fn start_until(&self, task: &TaskId, deadline: Duration) -> Result<Started, Error> {
        self.launch(task, Some(deadline)).await
    }

    async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        self.with(|tasks, now| {
            for (_, task) in tasks.iter_mut().filter(|(id, _)| id.pod == *pod) {
                if matches!(task.observe(now), Observed::Running(_)) {
                    task.deadline = task.deadline.map(|known| known.max(Monotonic(deadline)));
                }
            }
        });
        Ok(())
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        self.with(|tasks, now| tasks.get(task).map_or(Observed::Absent, |task| task.observe(now)))
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        let time = if how == Stop::Kill { Duration::ZERO } else { STOP_TIME };
        self.with(|tasks, now| tasks.get_mut(task).map(|task| task.end_at(now + time, None)));
        Ok(())
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        if let Observed::Running(_) = self.observe(task).await {
            return Err(Error::still_runs(task));
        }
        self.with(|tasks, _| tasks.remove(task));
        Ok(())
    }

    async fn remove_pod(&self, _: &Uid) -> Result<(), Error> {
        Ok(())
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        Ok(self.list())
    }

    fn events(&self) -> BoxStream<'static, Event> {
        let rounds = stream::unfold(self.clone(), |executor| async move {
            executor.process.sleep(HINT_INTERVAL).await;
            let mut exited = executor.list();
            exited.retain(|found| matches!(found.observed, Observed::Exited(_)));
            let hints: Vec<_> =
                exited.into_iter().map(|found| Event { task: found.task }).collect();
            Some((stream::iter(hints), executor))
        });
        rounds.flatten().boxed()
    }
}
