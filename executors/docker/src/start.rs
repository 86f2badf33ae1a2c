//! Creates, starts and removes containers, each exactly once.
//!
//! Whether or not the engine confirms a request, it is then asked for the container's state, which
//! decides.

use crate::calls::engine_error;
use crate::engine::{Container, ContainerConfig, EngineError, EngineResult, Phase};
use crate::executor::Shared;
use crate::{image, names, state};
use quorate_executor::{Error, ExitCause, Observed, Started, TaskConfig, TaskId};
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// How often and at which interval to check whether the engine has removed a container.
pub(crate) const REMOVAL_POLLS: usize = 300;
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Locks that serialize this process's operations on a task or image. Each has its own, because a
/// pull can take minutes.
#[derive(Debug, Default)]
pub(crate) struct KeyedLocks(quorate_seams::sync::Mutex<HashMap<String, Weak<Mutex<()>>>>);

impl KeyedLocks {
    pub(crate) async fn take(&self, what: &str) -> OwnedMutexGuard<()> {
        self.of(what).lock_owned().await
    }

    fn of(&self, what: &str) -> Arc<Mutex<()>> {
        let mut turns = self.0.lock();
        turns.retain(|_, turn| turn.strong_count() > 0);
        let known = turns.get(what).and_then(Weak::upgrade);
        known.unwrap_or_else(|| {
            let turn = Arc::default();
            turns.insert(what.to_owned(), Arc::downgrade(&turn));
            turn
        })
    }
}

impl Shared {
    /// Rejects a task that must not run as root if its image would run it as root.
    pub(crate) async fn check_user(&self, spec: &TaskConfig) -> Result<(), Error> {
        if !spec.security.non_root {
            return Ok(());
        }
        let user = match spec.security.user {
            Some(user) => user.to_string(),
            None => self.user_of_image(spec).await?,
        };
        let refused = |reason: &str| Err(spec.invalid("security", reason));
        // To an engine, a larger number is a name, which the image may define as root.
        match user.split(':').next().unwrap_or_default().parse::<i32>() {
            Ok(0) => refused("must not run as root, but its user is root; set runAsUser"),
            Ok(1..) => Ok(()),
            _ if user.is_empty() => {
                refused("must not run as root, but the image's user is root; set runAsUser")
            }
            _ => refused(&format!(
                "must not run as root, but the image's user {user:?} is not numeric; set runAsUser"
            )),
        }
    }

    /// The user that a task's image specifies: a name, a number, or empty for root.
    async fn user_of_image(&self, spec: &TaskConfig) -> Result<String, Error> {
        let asked = self.calls.ask(self.calls.engine.image(&spec.image)).await;
        let what = format!("inspecting image {}", spec.image);
        let found = asked.map_err(|fault| engine_error(&what, &fault))?;
        let missing =
            || image::artifact(&spec.image, "is not present on this engine; pull it first");
        Ok(found.ok_or_else(missing)?.user)
    }

    /// The image's user with another group.
    pub(crate) async fn user_in_group(
        &self,
        spec: &TaskConfig,
        group: u32,
    ) -> Result<String, Error> {
        let user = self.user_of_image(spec).await?;
        let user = user.split(':').next().filter(|user| !user.is_empty()).unwrap_or("0");
        Ok(format!("{user}:{group}"))
    }

    /// Creates a task's container if it does not exist.
    pub(crate) async fn create(
        &self,
        spec: &TaskConfig,
        mut container_config: ContainerConfig,
    ) -> Result<(), Error> {
        // The mounts of a container must not be pinned again while it starts.
        let name = names::container(&spec.id);
        let _turn = match spec.mounts.iter().all(|mount| !mount.exact) {
            true => None,
            false => Some(self.turns.take(&name).await),
        };
        if self.owns_container(&spec.id).await? {
            return Ok(());
        }
        self.pins.pin(spec, &mut container_config).await?;
        let created = self.ask_to_create(&spec.id, &container_config).await;
        // If the engine has not responded, the container may still appear.
        if created.as_ref().is_err_and(|error| !is_inconclusive(error)) {
            self.pins.release(&spec.id).await;
        }
        created
    }

    async fn ask_to_create(
        &self,
        task: &TaskId,
        container_config: &ContainerConfig,
    ) -> Result<(), Error> {
        let name = names::container(task);
        let mut answer = self.calls.ask(self.calls.engine.create(&name, container_config)).await;
        if let Err(EngineError::Missing(_)) = answer {
            // The image has been removed since it was prepared.
            self.prepare(&container_config.image).await?;
            answer = self.calls.ask(self.calls.engine.create(&name, container_config)).await;
        }
        let fault = match answer {
            Ok(()) => return Ok(()),
            Err(EngineError::Missing(reason)) => {
                return Err(image::artifact(&container_config.image, &reason));
            }
            Err(fault) => fault,
        };
        if self.has_appeared(task, &fault).await? {
            return Ok(());
        }
        match fault {
            EngineError::Refused(reason) => {
                Err(Error::Invalid { task: task.clone(), field: "spec", reason })
            }
            fault => Err(engine_error(&format!("creating task {task}"), &fault)),
        }
    }

    /// Whether an unconfirmed creation has succeeded. The engine reserves the name before the
    /// container becomes visible, so an abandoned request may still be in progress.
    async fn has_appeared(&self, task: &TaskId, fault: &EngineError) -> Result<bool, Error> {
        let looks = if matches!(fault, EngineError::Conflict(_)) { REMOVAL_POLLS } else { 1 };
        for look in 0..looks {
            if self.owns_container(task).await? {
                return Ok(true);
            }
            if look + 1 < looks {
                self.calls.clock.sleep(POLL_INTERVAL).await;
            }
        }
        Ok(false)
    }

    /// Whether the container with this name belongs to the task. If it belongs to somebody else,
    /// this is an error.
    async fn owns_container(&self, task: &TaskId) -> Result<bool, Error> {
        let name = names::container(task);
        let found = self.calls.inspect(&name, &format!("looking for container {name}")).await?;
        let Some(found) = found else { return Ok(false) };
        if found.phase == Phase::Dying {
            let fault = EngineError::Conflict("it is being removed".to_owned());
            self.until_gone(task, REMOVAL_POLLS, fault).await?;
            return Ok(false);
        }
        if names::task(&found.labels).as_ref() == Some(task) {
            return Ok(true);
        }
        let id = found.id;
        let reason = format!("container {name} ({id}) is not this task's; remove or rename it");
        Err(Error::Invalid { task: task.clone(), field: "name", reason })
    }

    /// Starts a task's container if it has never run.
    pub(crate) async fn start(
        &self,
        task: &TaskId,
        deadline: Option<Duration>,
    ) -> Result<Started, Error> {
        let _turn = self.turns.take(&names::container(task)).await;
        let started = self.ask_to_start(task, deadline).await;
        // A task whose deadline cannot be set may yet be started without one.
        if !started.as_ref().is_err_and(|error| {
            is_inconclusive(error) || matches!(error, Error::Unsupported { .. } | Error::Io { .. })
        }) {
            self.pins.release(task).await;
            self.confirm_deadline(task).await?;
        }
        started
    }

    async fn ask_to_start(
        &self,
        task: &TaskId,
        deadline: Option<Duration>,
    ) -> Result<Started, Error> {
        let absent = || Error::Absent(task.clone());
        let container = self.look(task).await?.ok_or_else(absent)?;
        if let Some(answer) = self.answer_to_start(task, &container) {
            return answer;
        }
        if let Some(deadline) = deadline {
            self.set_deadline(task, &container, deadline).await?;
        }
        self.initialized.lock().remove(task);
        let answer = self.calls.ask(self.calls.engine.start(&names::container(task))).await;
        let container = self.look(task).await?.ok_or_else(absent)?;
        let Err(fault) = answer else { return self.has_started(task, &container) };
        match (container.phase, self.answer_to_start(task, &container), fault) {
            // The request has succeeded, only the response was lost.
            (Phase::Running | Phase::Exited, ..) => self.has_started(task, &container),
            (_, Some(answer), _) => answer,
            (_, None, EngineError::Refused(reason)) => {
                Err(self.fail_start(task, &container, reason))
            }
            (_, None, fault) => Err(engine_error(&format!("starting task {task}"), &fault)),
        }
    }

    /// Makes a container that has never run count as exited.
    pub(crate) fn fail_start(&self, task: &TaskId, container: &Container, reason: String) -> Error {
        self.journal.note_failed_start(task, container, &reason);
        Error::Start { task: task.clone(), command: names::container(task), reason }
    }

    /// The result of a start, if the container's state already determines it.
    fn answer_to_start(
        &self,
        task: &TaskId,
        container: &Container,
    ) -> Option<Result<Started, Error>> {
        match state::observed(container, None) {
            Observed::Created => None,
            Observed::Running(_) => Some(self.has_started(task, container)),
            Observed::Exited(record) => Some(Err(match record.cause {
                ExitCause::StartFailed(reason) => {
                    Error::Start { task: task.clone(), command: names::container(task), reason }
                }
                _ => Error::has_exited(task),
            })),
            _ => Some(Err(Error::Absent(task.clone()))),
        }
    }

    fn has_started(&self, task: &TaskId, container: &Container) -> Result<Started, Error> {
        if container.phase == Phase::Running
            && let Some(path) = names::log(&container.labels)
        {
            self.outputs.follow(task, path);
        }
        Ok(state::started(container))
    }

    /// Fails if a task is not running.
    async fn running(&self, task: &TaskId) -> Result<(), Error> {
        match self.look(task).await? {
            None => Err(Error::Absent(task.clone())),
            Some(Container { phase: Phase::Running, .. }) => Ok(()),
            Some(_) => Err(Error::does_not_run(task)),
        }
    }

    /// Makes a call that needs a running container. If the container ends meanwhile, that is the
    /// error, whatever the engine has responded.
    pub(crate) async fn while_running<T>(
        &self,
        task: &TaskId,
        call: impl Future<Output = EngineResult<T>>,
    ) -> Result<EngineResult<T>, Error> {
        self.running(task).await?;
        let answer = self.calls.ask(call).await;
        if answer.is_err() {
            self.running(task).await?;
        }
        Ok(answer)
    }

    /// Removes a container that is not running, with the executor's records of it.
    pub(crate) async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        self.initialized.lock().remove(task);
        let answer = self.calls.ask(self.calls.engine.remove(&names::container(task))).await;
        let wait = matches!(answer, Err(EngineError::Conflict(_) | EngineError::Lost(_)));
        let fault = answer
            .err()
            .unwrap_or_else(|| EngineError::Lost("the container still exists".to_owned()));
        self.until_gone(task, if wait { REMOVAL_POLLS } else { 1 }, fault).await?;
        self.pins.release(task).await;
        self.outputs.forget(task);
        self.deadlines.forget(task).await?;
        self.journal.forget(task)
    }

    /// Waits until a task's container is gone. If it stays, `fault` is the reason in the error.
    async fn until_gone(
        &self,
        task: &TaskId,
        looks: usize,
        fault: EngineError,
    ) -> Result<(), Error> {
        for look in 0..looks {
            if self.look(task).await?.is_none() {
                return Ok(());
            }
            if look + 1 < looks {
                self.calls.clock.sleep(POLL_INTERVAL).await;
            }
        }
        Err(engine_error(&format!("removing task {task}"), &fault))
    }
}

/// Whether the container may yet be created or started after this error, and then needs its mounts.
fn is_inconclusive(error: &Error) -> bool {
    matches!(error, Error::Unreachable { .. } | Error::Rejected { .. })
}
