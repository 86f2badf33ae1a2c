//! The status of one container.

use super::View;
use crate::base::time::{go_duration, time};
use quorate_executor::{ExitCause, ExitRecord, Started};
use quorate_kinds::k8s_openapi::api::core::v1::{
    ContainerState, ContainerStateRunning, ContainerStateTerminated, ContainerStateWaiting,
    ContainerStatus,
};
use quorate_supervisor::machine::{
    ContainerPlan, ContainerRecord, PodRecord, RestartPolicy, succeeded,
};

/// The waiting reason of a container that restarts with all others.
pub(super) const RESTARTING_ALL: &str = "RestartingAllContainers";
/// Exit code of a container that could not be started, as in containerd.
const START_FAILED: i32 = 128;
/// Exit code of a container whose exit code is unknown, as in Kubernetes.
const UNKNOWN: i32 = 137;
/// Exit code of a program that aborts, as in a shell. WebAssembly runtimes exit with it after a
/// trap.
const ABORTED: i32 = 134;

/// The status of a container that is not an init container.
pub(super) fn main_status(view: View<'_>, spec: &ContainerPlan) -> ContainerStatus {
    let policy = view.history.restart_of(&spec.name, view.plan.restart);
    probed(view, spec, status(view, spec, policy))
}

/// Adds the results of the probes to a status.
fn probed(view: View<'_>, spec: &ContainerPlan, mut status: ContainerStatus) -> ContainerStatus {
    let running = is_running(&status);
    let health = (view.health)(&spec.name).filter(|_| running);
    status.started = Some(health.as_ref().is_some_and(|health| health.started));
    // A pod that is being deleted stays ready until it ends, because its object shows the deletion
    // and it may be the only one that serves. An eviction or a pause shows nowhere else.
    let withdrawn = view.history.record.eviction.is_some() || view.seen.paused.is_some();
    status.ready = health.is_some_and(|health| health.ready) && !withdrawn;
    status
}

/// The init containers that have not succeeded yet or, if they are sidecars, not started.
pub(super) fn uninitialized(view: View<'_>) -> Vec<&str> {
    let begun =
        view.plan.main.iter().any(|main| view.history.record.containers.contains_key(&main.name));
    let is_initialized = |spec: &ContainerPlan| match spec.sidecar {
        true => begun || (view.health)(&spec.name).is_some_and(|health| health.started),
        false => succeeded(view.history, &spec.name),
    };
    view.plan.init.iter().filter(|it| !is_initialized(it)).map(|it| it.name.as_str()).collect()
}

/// The status of an init container. It is ready once it has succeeded. Sidecars are treated like
/// other containers. `is_done` says whether all containers but the sidecars have ended for good.
pub(super) fn init_status(view: View<'_>, spec: &ContainerPlan, is_done: bool) -> ContainerStatus {
    if spec.sidecar {
        // Once the other containers have ended, a sidecar is not restarted.
        let policy = if is_done { RestartPolicy::Never } else { RestartPolicy::Always };
        return probed(view, spec, status(view, spec, policy));
    }
    let policy = view.history.restart_of(&spec.name, view.plan.restart).of_init();
    let mut status = status(view, spec, policy);
    status.ready = succeeded(view.history, &spec.name);
    status.started = Some(is_running(&status));
    status
}

/// The status of an ephemeral container.
pub(super) fn ephemeral_status(view: View<'_>, spec: &ContainerPlan) -> ContainerStatus {
    status(view, spec, RestartPolicy::Never)
}

/// Gives an exit code to the containers of a deleted pod whose turn had come, but which never started. As with a
/// kubelet, those behind an unfinished init container keep waiting.
pub(super) fn end_waiting(
    init: &mut [ContainerStatus],
    main: &mut [ContainerStatus],
    is_initialized: bool,
) {
    let waits =
        |it: &ContainerStatus| it.state.as_ref().is_some_and(|state| state.waiting.is_some());
    let reached = init.iter().rposition(|it| !waits(it) || it.last_state.is_some()).unwrap_or(0);
    let due = init.iter_mut().take(reached + 1).chain(main.iter_mut().filter(|_| is_initialized));
    for status in due.filter(|status| waits(status)) {
        let terminated = Some(ContainerStateTerminated {
            exit_code: UNKNOWN,
            reason: Some("ContainerStatusUnknown".to_owned()),
            message: Some("the pod was deleted before the container started".to_owned()),
            ..ContainerStateTerminated::default()
        });
        status.state = Some(ContainerState { terminated, ..ContainerState::default() });
    }
}

fn is_running(status: &ContainerStatus) -> bool {
    status.state.as_ref().is_some_and(|state| state.running.is_some())
}

fn status(view: View<'_>, spec: &ContainerPlan, policy: RestartPolicy) -> ContainerStatus {
    let record = view.history.record.containers.get(&spec.name);
    let started = record.and_then(|record| record.started.as_ref());
    let last = record.and_then(|record| record.last.as_ref());
    let last_state = match record.and_then(|record| record.ended.as_ref()) {
        Some(exit) if restarts(view, spec, policy, exit) => Some(terminated(exit, started)),
        _ => last.map(|run| state_of(&run.exit, run.external_id.clone())),
    };
    // If the pod has a new image, the old one may still be running.
    let image = match view.history.notes.image(&spec.name) {
        "" => spec.image.as_str(),
        known => known,
    };
    ContainerStatus {
        name: spec.name.clone(),
        image: image.to_owned(),
        image_id: view.history.notes.image_id(&spec.name).unwrap_or(image).to_owned(),
        restart_count: record
            .map_or(0, |record| i32::try_from(record.restarts()).unwrap_or(i32::MAX)),
        container_id: started.map(|started| started.external_id.clone()),
        state: Some(state(view, spec, record, policy)),
        last_state,
        ..ContainerStatus::default()
    }
}

fn restarts(
    view: View<'_>,
    spec: &ContainerPlan,
    policy: RestartPolicy,
    exit: &ExitRecord,
) -> bool {
    let ends = view.seen.deleting.is_some() || view.history.record.eviction.is_some();
    let name = &spec.name;
    !ends && (view.history.runs_again(name, policy, exit) || view.history.restarts_with_all(name))
}

fn state(
    view: View<'_>,
    spec: &ContainerPlan,
    record: Option<&ContainerRecord>,
    policy: RestartPolicy,
) -> ContainerState {
    let name = &spec.name;
    if let Some(reason) = &view.plan.refused {
        return waiting("CreateContainerConfigError", Some(reason.clone()));
    }
    let started = record.and_then(|record| record.started.as_ref());
    match record.and_then(|record| record.ended.as_ref()) {
        Some(exit) if restarts(view, spec, policy, exit) => match &exit.cause {
            ExitCause::StartFailed(message) => waiting("RunContainerError", Some(message.clone())),
            _ if view.history.restarts_with_all(name) => {
                let message = "a container's exit has matched a rule that restarts all".to_owned();
                waiting(RESTARTING_ALL, Some(message))
            }
            _ => waiting("CrashLoopBackOff", Some(back_off_message(view, name))),
        },
        Some(exit) => terminated(exit, started),
        None => match (view.history.start_failure(name), started) {
            (Some(start_failure), _) => {
                waiting(start_failure.reason, Some(start_failure.message.clone()))
            }
            (None, Some(started)) => ContainerState {
                running: Some(ContainerStateRunning { started_at: Some(time(started.started_ms)) }),
                ..ContainerState::default()
            },
            // As with a kubelet, this depends only on whether the pod has init containers.
            (None, None) if view.plan.init.is_empty() => waiting("ContainerCreating", None),
            (None, None) => waiting("PodInitializing", None),
        },
    }
}

fn back_off_message(view: View<'_>, container: &str) -> String {
    let PodRecord { name, namespace, uid, .. } = &view.history.record;
    let wait = go_duration(view.history.back_off(container));
    format!("back-off {wait} restarting failed container={container} pod={name}_{namespace}({uid})")
}

fn waiting(reason: &str, message: Option<String>) -> ContainerState {
    let waiting = ContainerStateWaiting { reason: Some(reason.to_owned()), message };
    ContainerState { waiting: Some(waiting), ..ContainerState::default() }
}

fn terminated(exit: &ExitRecord, started: Option<&Started>) -> ContainerState {
    state_of(exit, started.map(|started| started.external_id.clone()))
}

fn state_of(exit: &ExitRecord, container_id: Option<String>) -> ContainerState {
    let (reason, message, fallback) = match &exit.cause {
        ExitCause::OutOfMemory { limit_bytes: Some(limit) } => {
            ("OOMKilled", Some(format!("memory limit of {limit} bytes reached")), UNKNOWN)
        }
        ExitCause::OutOfMemory { limit_bytes: None } => ("OOMKilled", None, UNKNOWN),
        ExitCause::Trap(message) => ("Trap", Some(message.clone()), ABORTED),
        ExitCause::StartFailed(message) => ("StartError", Some(message.clone()), START_FAILED),
        ExitCause::ExecutorLost => {
            let message = "the container ended with the process that supervised it".to_owned();
            ("ContainerStatusUnknown", Some(message), UNKNOWN)
        }
        _ if exit.succeeded() => ("Completed", None, 0),
        _ => ("Error", None, UNKNOWN),
    };
    let signalled = exit.signal.map(|signal| signal.saturating_add(128));
    let terminated = ContainerStateTerminated {
        exit_code: exit.code.or(signalled).unwrap_or(fallback),
        signal: exit.signal,
        reason: Some(reason.to_owned()),
        message,
        started_at: (exit.started_ms > 0).then(|| time(exit.started_ms)),
        finished_at: Some(time(exit.finished_ms)),
        container_id,
    };
    ContainerState { terminated: Some(terminated), ..ContainerState::default() }
}
