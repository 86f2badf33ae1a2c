//! A wrapper that adds a defect to a working executor.

use super::{Fault, alter, output};
use crate::Cut;
use futures::stream::{BoxStream, StreamExt, iter, pending};
use quorate_executor::{
    Capabilities, Error, Event, ExecConfig, ExecSession, Executor, ExitCause, ExitRecord, Found,
    Health, Observed, Pull, SharedExecutor, Started, Stop, TaskConfig, TaskId,
};
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Disconnects the executors that were created with it from their backend.
#[derive(Clone, Debug, Default)]
pub struct Switch(Arc<AtomicBool>);

impl Cut for Switch {
    fn cut(&self) {
        self.0.store(true, Ordering::SeqCst);
    }

    fn restore(&self) {
        self.0.store(false, Ordering::SeqCst);
    }
}

/// An executor with at most one defect. It claims to survive its agent, because all values that
/// wrap the same inner executor share its tasks.
#[derive(Debug)]
pub struct Faulty {
    inner: SharedExecutor,
    fault: Option<Fault>,
    switch: Switch,
    /// The probe, for stray processes.
    program: PathBuf,
    /// The tasks that were created through this value.
    specs: Mutex<BTreeMap<TaskId, TaskConfig>>,
    strays: Mutex<Vec<Child>>,
    listeners: AtomicUsize,
}

impl Faulty {
    /// Adds a defect to an executor. `program` is the path of the probe.
    #[must_use]
    pub fn new(
        inner: SharedExecutor,
        fault: Option<Fault>,
        switch: Switch,
        program: PathBuf,
    ) -> Arc<Self> {
        let (specs, strays, listeners) = Default::default();
        Arc::new(Self { inner, fault, switch, program, specs, strays, listeners })
    }

    fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }

    fn spec(&self, task: &TaskId) -> Option<TaskConfig> {
        self.specs.lock().get(task).cloned()
    }

    fn forgets(&self, task: &TaskId) -> bool {
        self.has(Fault::ForgetsAfterRestart) && self.spec(task).is_none()
    }

    /// Runs a copy of a task under another name, with the same log.
    async fn run_twin(&self, task: &TaskId) -> Result<Started, Error> {
        let mut twin = self.spec(task).ok_or_else(|| Error::Absent(task.clone()))?;
        twin.id.name = format!("{}-twin", task.name);
        self.inner.create_task(&twin).await?;
        self.inner.start(&twin.id).await
    }

    /// Starts a process that belongs to no task.
    fn stray(&self, task: &TaskId) -> Result<(), Error> {
        let token = self.spec(task).and_then(|spec| spec.args.first().cloned());
        let mut command = Command::new(&self.program);
        command.args(token).arg("hang").stdin(Stdio::null());
        let child = command.spawn().map_err(|error| Error::io("starting a stray", error))?;
        self.strays.lock().push(child);
        Ok(())
    }

    async fn wait_for_end(&self, task: &TaskId) {
        let mut events = self.inner.events();
        while matches!(self.inner.observe(task).await, Observed::Running(_)) {
            events.next().await;
        }
    }
}

impl Drop for Faulty {
    fn drop(&mut self) {
        for stray in self.strays.lock().iter_mut() {
            // The process may have exited already.
            let _ = stray.kill();
            let _ = stray.wait();
        }
    }
}

#[async_impl]
impl Executor for Faulty {
    fn kind(&self) -> &'static str {
        "faulty"
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = self.inner.capabilities();
        capabilities.survives_agent = true;
        // These calls are not passed on.
        capabilities.deadlines = false;
        capabilities.resize = false;
        capabilities.attach_before_start = false;
        capabilities.start_job = false;
        capabilities.signals = false;
        capabilities
    }

    async fn health(&self) -> Health {
        self.inner.health().await
    }

    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        if self.has(Fault::MissingImageIsTransient) {
            return Err(Error::Unreachable {
                executor: self.kind(),
                reason: format!("no {image}"),
            });
        }
        self.inner.pull(image, how).await
    }

    async fn create_task(&self, spec: &TaskConfig) -> Result<(), Error> {
        let spec = &alter::spec(self.fault, spec);
        if self.has(Fault::CreateForgetsEnd) {
            // This fails for a running task, as it should.
            let _ = self.inner.remove(&spec.id).await;
        }
        self.inner.create_task(spec).await?;
        self.specs.lock().insert(spec.id.clone(), spec.clone());
        if self.has(Fault::StartsOnCreate) {
            self.inner.start(&spec.id).await?;
        }
        Ok(())
    }

    async fn open_sandbox(&self, pod: &Uid, host_name: Option<&str>) -> Result<OwnedFd, Error> {
        self.inner.open_sandbox(pod, host_name).await
    }

    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        let task = &alter::task(self.fault, task);
        if self.forgets(task) {
            return Err(Error::Absent(task.clone()));
        }
        match (self.fault, self.inner.observe(task).await, self.spec(task)) {
            (Some(Fault::StartsTwice), Observed::Running(started), _) => {
                self.run_twin(task).await?;
                return Ok(started);
            }
            (Some(Fault::StartsEndedAgain), Observed::Exited(_), _) => {
                return self.run_twin(task).await;
            }
            (Some(Fault::LeavesChild), ..) => self.stray(task)?,
            (Some(Fault::EmptiesLog), _, Some(spec)) => {
                std::fs::write(&spec.log_path, "").map_err(|e| Error::io("emptying a log", e))?;
            }
            _ => {}
        }
        let mut started = match self.inner.start(task).await {
            Err(Error::Start { .. }) if self.has(Fault::MissingProgramStarts) => no_start(),
            Err(Error::Absent(_)) if self.has(Fault::UnknownTaskStarts) => no_start(),
            other => other?,
        };
        if self.has(Fault::HasNoTimes) {
            started.started_ms = 0;
        }
        Ok(started)
    }

    async fn observe(&self, task: &TaskId) -> Observed {
        let task = &alter::task(self.fault, task);
        if self.switch.0.load(Ordering::SeqCst) {
            return if self.has(Fault::UnknownIsExited) {
                Observed::Exited(guessed())
            } else {
                Observed::Unreachable("switched off".to_owned())
            };
        }
        if self.forgets(task) {
            return Observed::Absent;
        }
        let observed = self.inner.observe(task).await;
        if let (Observed::Exited(_), Some(spec)) = (&observed, self.spec(task)) {
            // If the log cannot be damaged it is correct, and the case reports that.
            let _ = output::corrupt(self.fault, &spec.log_path);
        }
        alter::observed(self.fault, observed)
    }

    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        let task = &alter::task(self.fault, task);
        if self.has(Fault::RefusesStopOfAbsent) && self.spec(task).is_none() {
            return Err(Error::Absent(task.clone()));
        }
        self.inner.stop(task, alter::stop(self.fault, how)).await?;
        if self.has(Fault::StopsNeighbours) {
            for found in self.inner.adopt().await? {
                self.inner.stop(&found.task, how).await?;
            }
        }
        if self.has(Fault::StopWaits) {
            self.wait_for_end(task).await;
        }
        Ok(())
    }

    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        let task = &alter::task(self.fault, task);
        if self.has(Fault::RefusesSecondRemoval)
            && self.inner.observe(task).await == Observed::Absent
        {
            return Err(Error::Absent(task.clone()));
        }
        match self.inner.remove(task).await {
            Err(_) if self.has(Fault::RemovesRunning) => self.inner.stop(task, Stop::Kill).await,
            other => other,
        }
    }

    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        self.inner.remove_pod(pod).await
    }

    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        let mut found = self.inner.adopt().await?;
        found.retain(|found| !self.forgets(&found.task));
        if self.has(Fault::ForgetsEnded) {
            found.retain(|found| !matches!(found.observed, Observed::Exited(_)));
        }
        if self.has(Fault::ListsTwice) {
            found.extend(found.clone());
        }
        for found in &mut found {
            found.observed = alter::observed(self.fault, found.observed.clone());
        }
        Ok(found)
    }

    fn events(&self) -> BoxStream<'static, Event> {
        let events = self.inner.events();
        let before = self.listeners.fetch_add(1, Ordering::SeqCst);
        match self.fault {
            Some(Fault::LosesEvents) => pending().boxed(),
            Some(Fault::TellsOneListener) if before > 0 => pending().boxed(),
            Some(Fault::FloodsEvents) => {
                events.flat_map(|event| iter(std::iter::repeat_n(event, 50))).boxed()
            }
            Some(Fault::InventsEvents) => events
                .flat_map(|event| {
                    let attempt = event.task.attempt + 1;
                    let invented = Event { task: TaskId { attempt, ..event.task.clone() } };
                    iter([invented, event])
                })
                .boxed(),
            _ => events,
        }
    }

    async fn exec_task(&self, task: &TaskId, exec: &ExecConfig) -> Result<ExecSession, Error> {
        if self.has(Fault::AnswersOddly) {
            return Err(Error::Absent(task.clone()));
        }
        self.inner.exec_task(task, exec).await
    }

    async fn attach(&self, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
        self.inner.attach(task, stdin).await
    }
}

/// Pretends that a task was started.
fn no_start() -> Started {
    Started::new(1, "none")
}

/// Pretends that a task has exited.
fn guessed() -> ExitRecord {
    ExitRecord::ended(ExitCause::ExecutorLost, 0, 0)
}
