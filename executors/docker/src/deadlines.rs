//! Deadlines of containers. An engine has none, so a watchdog on this machine holds each.
//!
//! Invariant: the watchdog runs before the engine is asked for the start, and until the container is gone or dead.

use crate::calls::{KIND, engine_error};
use crate::engine::{Container, Phase};
use crate::executor::Shared;
use crate::{names, signal, stopper};
use quorate_executor::{Error, TaskId, is_plain_name};
use quorate_process::unstable::ContainerDeadline;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SystemClock, spawn_blocking};
use quorate_types::Uid;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How often and at which interval to ask whether a container without a visible process has exited.
const EXIT_POLLS: usize = 50;
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The deadlines of one node: a directory for each pod, with one for each container.
#[derive(Clone, Debug)]
pub(crate) struct Deadlines {
    dir: PathBuf,
    updating: Arc<Mutex<()>>,
}

impl Deadlines {
    pub(crate) fn new(dir: &Path) -> Self {
        Self { dir: dir.join("deadlines"), updating: Arc::default() }
    }

    pub(crate) fn of(&self, task: &TaskId) -> ContainerDeadline {
        ContainerDeadline::at(self.dir.join(task.pod.as_str()).join(names::container(task)))
    }

    /// Removes the deadline of a container that is gone.
    pub(crate) async fn forget(&self, task: &TaskId) -> Result<(), Error> {
        let deadline = self.of(task);
        let pod = self.dir.join(task.pod.as_str());
        if !pod.exists() {
            return Ok(());
        }
        // The pod's directory stays while it has other containers.
        self.update(move || deadline.remove().map(|()| drop(fs::remove_dir(pod)))).await
    }

    /// Postpones all deadlines of a pod, and returns the names of their containers.
    async fn extend(&self, pod: &Uid, deadline: Duration) -> Result<Vec<PathBuf>, Error> {
        let dir = self.dir.join(pod.as_str());
        self.update(move || {
            let entries = match fs::read_dir(dir) {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
                entries => entries?,
            };
            let mut extended = Vec::new();
            for entry in entries {
                let entry = entry?;
                let held = ContainerDeadline::at(entry.path());
                if held.exists() {
                    held.extend(deadline)?;
                    extended.push(entry.file_name().into());
                }
            }
            Ok(extended)
        })
        .await
    }

    async fn update<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let updating = Arc::clone(&self.updating);
        let done = spawn_blocking(move || {
            let _turn = updating.lock();
            work()
        });
        match done.await.unwrap_or_else(|| Err(ErrorKind::Interrupted.into())) {
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                Err(unsupported(&error.to_string()))
            }
            done => {
                done.map_err(|error| Error::io(format!("updating {}", self.dir.display()), error))
            }
        }
    }
}

impl Shared {
    /// Sets the deadline of a container that is about to be started.
    pub(crate) async fn set_deadline(
        &self,
        task: &TaskId,
        container: &Container,
        deadline: Duration,
    ) -> Result<(), Error> {
        if deadline <= self.calls.clock.boot_time().0 {
            return Err(self.fail_start(task, container, "its deadline has passed".to_owned()));
        }
        let held = self.deadlines.of(task);
        let id = container.id.clone();
        let deadline = self.on_machine_clock(deadline);
        let set = self.deadlines.update(move || held.set(&id, deadline)).await;
        if set.is_err() {
            // A record without a watchdog would pass for a deadline.
            self.deadlines.forget(task).await?;
        }
        set
    }

    /// Tells the watchdog that the engine has answered. Kills a container that it would not find.
    pub(crate) async fn confirm_deadline(&self, task: &TaskId) -> Result<(), Error> {
        let held = self.deadlines.of(task);
        if !held.exists() {
            return Ok(());
        }
        if let Err(error) = self.deadlines.update(move || held.confirm()).await {
            tracing::debug!(%task, %error, "cannot note the start of a container");
        }
        let is_hidden = |container: &Container| {
            let pid = container.pid.and_then(|pid| i32::try_from(pid).ok());
            container.phase == Phase::Running
                && !pid.is_some_and(|pid| ContainerDeadline::can_find(pid, &container.id))
        };
        // The engine reports an exit a little after the process has gone.
        for _ in 0..EXIT_POLLS {
            if !self.look(task).await?.as_ref().is_some_and(is_hidden) {
                return Ok(());
            }
            self.calls.clock.sleep(EXIT_POLL_INTERVAL).await;
        }
        stopper::send(&self.calls, task, signal::KILL).await?;
        let reason = format!(
            "task {task} was killed: its processes are not visible here, so nothing would hold its deadline"
        );
        Err(Error::Rejected { executor: KIND, reason, transient: true })
    }

    /// The deadlines are postponed first, because that needs no engine.
    pub(crate) async fn extend_deadline(&self, pod: &Uid, deadline: Duration) -> Result<(), Error> {
        if !is_plain_name(pod.as_str(), 64) {
            return Ok(());
        }
        let extended = self.deadlines.extend(pod, self.on_machine_clock(deadline)).await?;
        let labels = [
            (names::NODE.to_owned(), self.options.node.clone()),
            (names::POD.to_owned(), pod.to_string()),
        ];
        let listed = self.calls.ask(self.calls.engine.list(&labels)).await;
        for name in listed.map_err(|fault| engine_error("listing containers", &fault))? {
            if name != names::sandbox(pod)
                && !extended.contains(&PathBuf::from(&name))
                && let Some(found) = self.calls.inspect(&name, "extending a deadline").await?
                && let Some(task) = names::task(&found.labels)
                && found.phase == Phase::Running
                && !self.deadlines.of(&task).exists()
            {
                return Err(unsupported(&format!("task {task} was started without one")));
            }
        }
        Ok(())
    }

    /// Converts a boot time of the executor's clock, which an application may have replaced, to one of the machine. A pause
    /// between the two readings makes the result earlier, never later.
    fn on_machine_clock(&self, deadline: Duration) -> Duration {
        let machine = SystemClock::shared().boot_time();
        (machine + (Monotonic(deadline) - self.calls.clock.boot_time())).0
    }
}

pub(crate) fn unsupported(reason: &str) -> Error {
    Error::Unsupported { executor: KIND, what: format!("this deadline: {reason}") }
}
