//! Resizing in place.
//!
//! Resources pass through three stages: the pod's spec has the *desired* ones, the node *allocates*
//! them if they fit, and the executor applies them to the running containers. Containers start with
//! the allocated ones. The limits of the pod as a whole follow those of its containers.
//!
//! Invariant: the journal has an allocation before it is applied, and says that a run has it only
//! afterwards. A later agent therefore applies it again rather than never.

use super::PodWorker;
use super::containers::find;
use super::resources::{cpu_request_in, limits_in};
use crate::base::error::BoxError;
use crate::base::pod_resources::{has_resources, pod_resources};
use crate::lifecycle::requirements;
use crate::lifecycle::status::{
    ContainerEvent, RESIZE_IN_PROGRESS, RESIZE_PENDING, View, keep_times, true_condition,
};
use quorate_executor::{Error, Observed, PodResources, Resources, TaskId, TaskResources};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod, PodCondition, PodStatus};
use quorate_resources::Object;
use quorate_resources::pod::PendingResize;
use quorate_seams::Monotonic;
use quorate_supervisor::machine::{History, Requirements, is_over};
use quorate_types::ContextError;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

/// The wait after the executor has failed to resize a container.
const RETRY: Duration = Duration::from_secs(2);

/// The state of a pod's resize that is not kept in the journal.
#[derive(Debug, Default)]
pub(super) struct Resize {
    /// The pod's object, until its resources are allocated or found infeasible.
    undecided: Option<Arc<Object>>,
    /// Why the desired resources are not allocated.
    pending: Option<(PendingResize, String)>,
    /// The generation of the pod whose resources are being applied.
    applying: Option<i64>,
    /// Why they could not be applied, and when to try again.
    failure: Option<(String, Monotonic)>,
    /// What the executor has last accepted for the pod as a whole.
    whole: Option<PodResources>,
}

impl Resize {
    pub(super) fn object_changed(&mut self, pod: &Arc<Object>) {
        self.undecided = Some(Arc::clone(pod));
    }

    pub(super) fn retry_at(&self) -> Option<Monotonic> {
        self.failure.as_ref().map(|(_, at)| *at)
    }

    fn is_in_progress(&self, history: &History) -> bool {
        resized(history).next().is_some() || (self.applying.is_some() && self.failure.is_some())
    }

    /// Adds the conditions that exist while a resize is not complete.
    pub(super) fn add_conditions(
        &self,
        status: &mut PodStatus,
        view: View<'_>,
        before: &PodStatus,
    ) {
        let condition = |type_, cause| true_condition(type_, cause, view.seen.wall_ms);
        let pending = self.pending.as_ref().map(|(why, message)| (reason(*why), message.as_str()));
        let pending = pending.map(|cause| condition(RESIZE_PENDING, Some(cause)));
        let failure = self.failure.as_ref().map(|(message, _)| ("Error", message.as_str()));
        let in_progress = self.is_in_progress(view.history).then(|| PodCondition {
            observed_generation: self.applying,
            ..condition(RESIZE_IN_PROGRESS, failure)
        });
        let own = keep_times(pending.into_iter().chain(in_progress).collect(), before);
        status.conditions.get_or_insert_default().extend(own);
    }
}

impl PodWorker {
    /// Allocates the desired resources if they have changed and fit.
    pub(super) fn allocate(&mut self) {
        let Some(pod) = self.desired.pod.clone() else { return };
        let Some(object) = self.resize.undecided.take() else { return };
        if self.history.notes.allocated.is_empty() {
            self.history.notes.allocated = first_allocation(&pod);
            let History { record, notes, .. } = &mut self.history;
            record.containers.keys().for_each(|name| notes.note_resources(name));
        }
        let (uid, allocated) = (&self.history.record.uid, &self.history.notes.allocated);
        let changes = |container: &Container| {
            let known = allocated.get(&container.name);
            known.map(|known| known.changes(&desired(container))).unwrap_or_default()
        };
        let is_changed = containers(&pod).any(|container| !changes(container).is_empty());
        let before = self.resize.pending.take().map(|(why, _)| why);
        if before.is_some() {
            self.managers.admission.cancel_resize(uid);
        }
        if is_changed && (self.ends() || is_over(&self.desired.plan, &self.history)) {
            return;
        }
        let can_resize = self.executor.as_ref().is_some_and(|it| it.capabilities().resize);
        let is_stuck = |container: &&Container| {
            let changes = changes(container);
            !can_resize && !changes.is_empty() && !needs_restart(container, &changes)
        };
        let verdict = match containers(&pod).find(is_stuck) {
            Some(Container { name, .. }) => Err((
                PendingResize::Infeasible,
                format!(
                    "The executor cannot resize container {name} while it runs: create the pod with the resizePolicy RestartContainer"
                ),
            )),
            None if is_changed => self.managers.admission.resize(uid, &object),
            None => Ok(()),
        };
        match verdict {
            Ok(()) => self.accept(&pod, is_changed),
            Err((why, message)) => {
                if before != Some(why) {
                    self.warn("", format!("Resize{}", reason(why)), message.clone());
                }
                self.resize.undecided = (why == PendingResize::Deferred).then_some(object);
                self.resize.pending = Some((why, message));
            }
        }
    }

    fn accept(&mut self, pod: &Pod, is_changed: bool) {
        let all = containers(pod).map(|container| (container.name.clone(), desired(container)));
        self.history.notes.allocated = all.collect();
        if is_changed {
            (self.resize.applying, self.resize.failure) = (pod.metadata.generation, None);
            // Containers may see their resources as files.
            self.signal.sources_changed();
        }
    }

    /// The pod with the allocated resources in place of the desired ones.
    pub(super) fn allocated_pod(&self) -> Option<Arc<Pod>> {
        let mut pod = self.desired.pod.clone()?;
        if self.resize.pending.is_some()
            && let Some(spec) = &mut Arc::make_mut(&mut pod).spec
        {
            for container in spec.init_containers.iter_mut().flatten().chain(&mut spec.containers) {
                let allocated = self.history.notes.allocated.get(&container.name);
                container.resources = allocated.map(requirements::to_api);
            }
        }
        Some(pod)
    }

    /// Records the resources of a task that is about to be started.
    pub(super) fn note_resources(&mut self, task: &TaskId) {
        // One that exists keeps those with which it was created, and is resized once it runs.
        let exists = self.statuses.tasks().get(task) == Some(&Observed::Created);
        if !exists || self.history.notes.resources(&task.name).is_none() {
            self.history.notes.note_resources(&task.name);
        }
    }

    /// Marks the running containers whose `resizePolicy` demands a restart.
    pub(super) fn replace_resized(&mut self) {
        for task in self.running_resized() {
            let spec = self.desired.pod.as_ref().and_then(|pod| pod.spec.as_ref());
            let changes = self.history.notes.resized(&task.name);
            let container = spec.and_then(|spec| find(spec, &task.name));
            if container.is_some_and(|container| needs_restart(&container, &changes)) {
                self.history.notes.replace(&task.name);
            }
        }
    }

    /// Applies the allocated resources to the pod and its other running containers. Returns whether
    /// a container has got them.
    pub(super) async fn resize_in_place(&mut self) -> bool {
        if self.resize.retry_at().is_some_and(|at| at > self.now()) {
            return false;
        }
        let (mut progress, is_retry) = (false, self.resize.failure.take().is_some());
        // Without a task, the executor may have removed the pod already.
        let runs = self.statuses.tasks().keys().any(|task| self.statuses.is_running(task));
        if runs
            && !self.ends()
            && let Err(error) = self.limit_pod().await
        {
            self.note_resize_failure("", &error, is_retry);
        }
        for task in self.running_resized() {
            match self.resize_task(&task).await {
                Ok(()) => {
                    self.history.notes.note_resources(&task.name);
                    progress = true;
                }
                Err(error) => self.note_resize_failure(&task.name, &error, is_retry),
            }
        }
        // After any progress, the next call lowers the pod's limits.
        let is_done = !progress && !self.resize.is_in_progress(&self.history);
        if is_done && self.resize.applying.take().is_some() {
            let event =
                ContainerEvent::normal("", "ResizeCompleted", "Pod resize completed".to_owned());
            self.node.events.record(&self.history.record, event);
        }
        progress
    }

    fn note_resize_failure(&mut self, container: &str, error: &BoxError, is_retry: bool) {
        self.resize.failure = Some((error.to_string(), self.now() + RETRY));
        if !is_retry {
            let is_resize = self.resize.is_in_progress(&self.history);
            let reason = if is_resize { "ResizeError" } else { "LimitsNotEnforced" };
            self.warn(container, reason, error.to_string());
        }
    }

    /// Sets the pod's limits even if they have not changed: its group may have gone with its tasks.
    ///
    /// # Errors
    /// A container would run without them. Other failures are repeated and reported once it runs.
    pub(super) async fn limit_pod_for_start(&mut self) -> Result<(), ContextError> {
        self.resize.whole = None;
        let Err(error) = self.limit_pod().await else { return Ok(()) };
        // The former limit holds, and the container may be the one to free memory.
        let is_shrinking = matches!(
            error.downcast_ref::<Error>(),
            Some(Error::Io { source, .. }) if source.kind() == ErrorKind::OutOfMemory
        );
        let has_limits =
            self.whole().is_some_and(|it| it.limits.effective() != Resources::default());
        if has_limits && !is_shrinking { Err(ContextError::wrap(error)) } else { Ok(()) }
    }

    /// Sets the limits of the pod as a whole if they have changed.
    async fn limit_pod(&mut self) -> Result<(), BoxError> {
        let changed = self.whole().filter(|whole| self.resize.whole != Some(*whole));
        if let Some((whole, executor)) = changed.zip(self.executor.clone()) {
            // A call that fails may have changed some of them.
            self.resize.whole = None;
            executor.limit_pod(&self.history.record.uid, whole).await?;
            self.resize.whole = Some(whole);
        }
        Ok(())
    }

    /// `None` for a pod without requests and limits, which no resize can give any.
    fn whole(&self) -> Option<PodResources> {
        let pod = self.allocated_pod()?;
        let runs_with = |name: &str| {
            self.history.record.containers.get(name).filter(|run| run.ended.is_none())?;
            self.history.notes.resources(name).map(requirements::to_api)
        };
        Some(pod_resources(pod.spec.as_ref().filter(|spec| has_resources(spec))?, runs_with))
    }

    /// The running tasks that lack their allocated resources and are not about to stop.
    fn running_resized(&self) -> Vec<TaskId> {
        let stays = |name: &&str| !self.ends() && !self.history.notes.is_replaced(name);
        let tasks = resized(&self.history).filter(stays);
        let tasks = tasks.filter_map(|name| self.history.record.task(name));
        tasks.filter(|task| self.statuses.is_running(task)).collect()
    }

    /// Takes the worker exclusively, because it cannot be shared between threads.
    async fn resize_task(&mut self, task: &TaskId) -> Result<(), BoxError> {
        let pod = self.allocated_pod().ok_or("the pod has been deleted")?;
        let executor = self.executor.clone().ok_or("there is no executor")?;
        let spec = pod.spec.as_ref().ok_or("pod has no spec")?;
        let container = find(spec, &task.name).ok_or("no such container")?;
        let limits = limits_in(spec, &container)?;
        // The kernel would kill the container. It may still grow after this check.
        if self.history.notes.resized(&task.name).contains(&"memory")
            && let Some(limit) = limits.memory_bytes
            && let Ok(usage) = executor.usage(task).await
            && usage.memory_bytes >= limit
        {
            let (name, used) = (&task.name, usage.memory_bytes);
            return Err(format!(
                "cannot decrease memory limits: attempting to set container {name:?} memory limit \
                 ({limit}) below current usage ({used})"
            )
            .into());
        }
        let to = TaskResources::new(limits, Some(cpu_request_in(spec, &container)));
        Ok(executor.resize_task(task, to).await?)
    }
}

fn reason(pending: PendingResize) -> &'static str {
    if pending == PendingResize::Deferred { "Deferred" } else { "Infeasible" }
}

fn containers(pod: &Pod) -> impl Iterator<Item = &Container> {
    pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten().chain(&spec.containers))
}

fn desired(container: &Container) -> Requirements {
    requirements::from_api(container.resources.as_ref())
}

/// The resources of a pod whose journal entry has none: those that an earlier agent has reported, or
/// else the desired ones.
fn first_allocation(pod: &Pod) -> BTreeMap<String, Requirements> {
    let lists =
        pod.status.iter().flat_map(|it| [&it.init_container_statuses, &it.container_statuses]);
    let statuses: BTreeMap<_, _> = lists.flatten().flatten().map(|it| (&it.name, it)).collect();
    let first = |container: &Container| {
        let reported = statuses.get(&container.name);
        let reported = reported.and_then(|status| status.resources.as_ref());
        (container.name.clone(), requirements::from_api(reported.or(container.resources.as_ref())))
    };
    containers(pod).map(first).collect()
}

/// The containers whose current run lacks its allocated resources.
fn resized(history: &History) -> impl Iterator<Item = &str> {
    let current = history.record.containers.iter().filter(|(_, run)| run.ended.is_none());
    current.map(|(name, _)| name.as_str()).filter(|name| history.notes.is_resized(name))
}

/// Whether a container has to be restarted for a change of one of these resources.
fn needs_restart(container: &Container, changes: &[&str]) -> bool {
    let mut policies = container.resize_policy.iter().flatten();
    policies
        .any(|it| it.restart_policy == "RestartContainer" && changes.contains(&&*it.resource_name))
}
