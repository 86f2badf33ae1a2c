//! What a case works with: an executor, its own tasks, and ways to wait for them.

use crate::failure::{Failure, holds, same};
use crate::log::{self, Line};
use crate::testing::{pod, task_id};
use crate::{Quirks, Subject, Verdict};
use quorate_executor::{
    Error, ExitRecord, Observed, SharedExecutor, Started, Stop, TaskConfig, TaskId, TaskMount,
};
use quorate_seams::sync::Mutex;
use quorate_seams::{OsRandom, Random};
use quorate_types::Uid;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// Interval between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The environment of one case.
#[derive(Debug)]
pub struct Bench<'s> {
    subject: &'s Subject,
    pub(crate) quirks: Quirks,
    executor: Mutex<SharedExecutor>,
    pod: Uid,
    token: String,
    dir: PathBuf,
    tasks: Mutex<BTreeSet<TaskId>>,
}

impl<'s> Bench<'s> {
    pub(crate) async fn open(subject: &'s Subject, quirks: Quirks) -> Result<Self, Failure> {
        let executor = (subject.open)().await.map_err(Failure::call("opening the executor"))?;
        let token = format!("token={:032x}", OsRandom.next_u128());
        let dir = subject.dir.join(token.trim_start_matches("token="));
        std::fs::create_dir_all(&dir)
            .map_err(Failure::kit(format!("make the directory {}", dir.display())))?;
        let executor = Mutex::new(executor);
        Ok(Self { subject, quirks, executor, pod: pod(), token, dir, tasks: Mutex::default() })
    }

    pub(crate) fn subject(&self) -> &'s Subject {
        self.subject
    }

    /// The executor.
    #[must_use]
    pub fn executor(&self) -> SharedExecutor {
        self.executor.lock().clone()
    }

    /// Drops the executor and opens a new one over the same state, like an agent that restarts.
    pub(crate) async fn restart(&self) -> Verdict {
        let executor = (self.subject.open)().await.map_err(Failure::call("opening again"))?;
        *self.executor.lock() = executor;
        Ok(())
    }

    /// A task in this case's pod whose probe runs these steps.
    #[must_use]
    pub fn new_task(&self, name: &str, steps: &[&str]) -> TaskConfig {
        self.task_of(&self.pod, name, steps)
    }

    /// The same in another pod.
    pub(crate) fn task_of(&self, pod: &Uid, name: &str, steps: &[&str]) -> TaskConfig {
        let steps = steps.iter().map(|step| (*step).to_owned());
        let mut task = TaskConfig::new(task_id(pod, name), &self.subject.image, &self.dir);
        task.log_path = self.dir.join(format!("{pod}-{name}.log"));
        task.args = std::iter::once(self.token.clone()).chain(steps).collect();
        task.mounts.extend(self.subject.shares_files.then(|| TaskMount::new(&self.dir, &self.dir)));
        task
    }

    /// The next attempt of a task, with other steps.
    pub(crate) fn next(&self, spec: &TaskConfig, steps: &[&str]) -> TaskConfig {
        let mut next = self.task_of(&spec.id.pod, &spec.id.name, steps);
        next.id.attempt = spec.id.attempt + 1;
        next.log_path = spec.log_path.with_extension(format!("{}.log", next.id.attempt));
        next
    }

    /// A file at a path that is the same for the suite and its tasks, if they share files.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Creates a task and marks it for removal at the end of the case.
    pub(crate) async fn create(&self, spec: &TaskConfig) -> Verdict {
        self.try_create(spec).await.map_err(Failure::call(format!("creating {}", spec.id)))
    }

    /// The same for a task that the executor may refuse.
    pub(crate) async fn try_create(&self, spec: &TaskConfig) -> Result<(), Error> {
        self.keep(&spec.id);
        self.executor().create_task(spec).await
    }

    /// Marks a task for removal at the end of the case.
    pub(crate) fn keep(&self, task: &TaskId) {
        self.tasks.lock().insert(task.clone());
    }

    pub(crate) async fn start(&self, task: &TaskId) -> Result<Started, Failure> {
        let started = self.executor().start(task).await;
        started.map_err(Failure::call(format!("starting {task}")))
    }

    /// Creates and starts a task.
    ///
    /// # Errors
    /// Creating or starting the task failed.
    pub async fn run_task(&self, spec: &TaskConfig) -> Result<Started, Failure> {
        self.create(spec).await?;
        self.start(&spec.id).await
    }

    /// Runs a task and waits until it has printed `up`, which must be one of its steps.
    pub(crate) async fn run_up(&self, spec: &TaskConfig) -> Result<Started, Failure> {
        let started = self.run_task(spec).await?;
        self.said(spec, "up").await?;
        Ok(started)
    }

    /// Runs a task and waits for its exit.
    pub(crate) async fn run_out(&self, spec: &TaskConfig) -> Result<ExitRecord, Failure> {
        self.run_task(spec).await?;
        self.exit(&spec.id).await
    }

    /// The task `main` with these steps, created.
    pub(crate) async fn created(&self, steps: &[&str]) -> Result<TaskConfig, Failure> {
        let spec = self.new_task("main", steps);
        self.create(&spec).await.map(|()| spec)
    }

    /// The task `main` with these steps, once it has printed `up`.
    pub(crate) async fn running(&self, steps: &[&str]) -> Result<TaskConfig, Failure> {
        let spec = self.new_task("main", steps);
        self.run_up(&spec).await.map(|_| spec)
    }

    /// The task `main` with these steps, once it has exited.
    pub(crate) async fn finished(&self, steps: &[&str]) -> Result<TaskConfig, Failure> {
        let spec = self.new_task("main", steps);
        self.run_out(&spec).await.map(|_| spec)
    }

    /// Kills a task and waits for its exit.
    pub(crate) async fn kill(&self, task: &TaskId) -> Result<ExitRecord, Failure> {
        self.end(task, Stop::Kill).await
    }

    /// Stops a task and waits for its exit.
    pub(crate) async fn end(&self, task: &TaskId, how: Stop) -> Result<ExitRecord, Failure> {
        self.stop(task, how).await?;
        self.exit(task).await
    }

    /// Fails with this description unless the task is running.
    pub(crate) async fn still_runs(&self, what: &str, task: &TaskId) -> Verdict {
        let observed = self.observe(task).await;
        holds(what, matches!(observed, Observed::Running(_)), observed)
    }

    pub(crate) async fn observe(&self, task: &TaskId) -> Observed {
        self.executor().observe(task).await
    }

    pub(crate) async fn stop(&self, task: &TaskId, how: Stop) -> Verdict {
        let stopped = self.executor().stop(task, how).await;
        stopped.map_err(Failure::call(format!("stopping {task} by {how:?}")))
    }

    pub(crate) async fn remove(&self, task: &TaskId) -> Verdict {
        let removed = self.executor().remove(task).await;
        removed.map_err(Failure::call(format!("removing {task}")))
    }

    /// Waits for the exit of a task.
    ///
    /// # Errors
    /// It does not exit in time.
    pub async fn exit(&self, task: &TaskId) -> Result<ExitRecord, Failure> {
        let what = format!("task {task} ends");
        self.until(&what, async || match self.observe(task).await {
            Observed::Exited(record) => Ok(record),
            other => Err(format!("{other:?}")),
        })
        .await
    }

    /// Waits until a task has printed a line.
    pub(crate) async fn said(&self, spec: &TaskConfig, text: &str) -> Verdict {
        let what = format!("task {} says {text:?}", spec.id);
        self.until(&what, async || {
            let lines = log::read(&spec.log_path).map_err(|error| error.to_string())?;
            if lines.iter().any(|line| line.text == text) { Ok(()) } else { Err(tail(&lines)) }
        })
        .await
    }

    /// The lines in a task's log.
    ///
    /// # Errors
    /// The log cannot be read, or is not in the CRI format.
    pub fn log(&self, spec: &TaskConfig) -> Result<Vec<Line>, Failure> {
        let path = &spec.log_path;
        log::read(path).map_err(Failure::kit(format!("read the log {}", path.display())))
    }

    /// The text of all lines in a task's log.
    pub(crate) fn texts(&self, spec: &TaskConfig) -> Result<Vec<String>, Failure> {
        let lines = self.log(spec)?;
        if self.quirks.splits_lines {
            return Ok(log::texts(lines));
        }
        Ok(lines.into_iter().map(|line| line.text).collect())
    }

    /// Polls until `look` returns a result.
    pub(crate) async fn until<T>(
        &self,
        what: &str,
        mut look: impl AsyncFnMut() -> Result<T, String>,
    ) -> Result<T, Failure> {
        let clock = &self.subject.clock;
        let (end, patience) = (clock.now() + self.subject.patience, self.subject.patience);
        loop {
            match look().await {
                Ok(found) => return Ok(found),
                Err(last) if clock.now() > end => {
                    return Err(Failure::Never { what: what.to_owned(), patience, last });
                }
                Err(_) => clock.sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Waits for a future, up to the subject's patience.
    pub(crate) async fn answer<T>(
        &self,
        what: &str,
        future: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        let patience = self.subject.patience;
        let answer = quorate_seams::timeout(&*self.subject.clock, patience, future).await;
        let last = "no answer".to_owned();
        answer.ok_or_else(|| Failure::Never { what: what.to_owned(), patience, last })
    }

    /// The running processes on this machine that belong to this case.
    pub(crate) fn processes(&self) -> Vec<u32> {
        let entries = std::fs::read_dir("/proc").into_iter().flatten();
        let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        pids.filter(|pid: &u32| {
            let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            line.split(|byte| *byte == 0).any(|arg| arg == self.token.as_bytes())
        })
        .collect()
    }

    /// Fails if a process of this case is left.
    pub(crate) fn no_process_left(&self, when: &str) -> Verdict {
        same(&format!("processes of the task {when}"), Vec::new(), self.processes())
    }

    /// Kills and removes all tasks of the case.
    pub(crate) async fn clean_up(&self) -> Verdict {
        let tasks: Vec<TaskId> = self.tasks.lock().iter().cloned().collect();
        for task in &tasks {
            self.stop(task, Stop::Kill).await?;
        }
        for task in &tasks {
            self.until(&format!("task {task} can be removed"), async || {
                self.executor().remove(task).await.map_err(|error: Error| error.to_string())
            })
            .await?;
        }
        let pods: BTreeSet<&Uid> = tasks.iter().map(|task| &task.pod).collect();
        for pod in pods {
            let freed = self.executor().remove_pod(pod).await;
            freed.map_err(Failure::call(format!("freeing pod {pod}")))?;
        }
        std::fs::remove_dir_all(&self.dir)
            .map_err(Failure::kit(format!("remove the directory {}", self.dir.display())))
    }
}

fn tail(lines: &[Line]) -> String {
    let tail: Vec<&str> = lines.iter().rev().take(5).rev().map(|line| line.text.as_str()).collect();
    format!("{} lines, ending in {tail:?}", lines.len())
}
