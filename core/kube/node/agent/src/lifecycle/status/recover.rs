//! Recovers from a pod's status what the journal lacks.

use super::phase::{FAILED, SUCCEEDED};
use quorate_executor::{ExitCause, ExitRecord, Started};
use quorate_kinds::k8s_openapi::api::core::v1::{
    ContainerState, ContainerStateTerminated, ContainerStatus, Pod, PodStatus,
};
use quorate_kinds::k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_resources::Object;
use quorate_seams::bug;
use quorate_supervisor::machine::{ContainerRecord, Eviction, PastRun, PodRecord};
use serde_json::Value;
use std::collections::BTreeSet;

/// Whether the phase is one that a pod never leaves.
pub(crate) fn is_terminal(status: &PodStatus) -> bool {
    matches!(status.phase.as_deref(), Some(SUCCEEDED | FAILED))
}

/// Adds the starts and ends that a pod's status reports and its record lacks. The journal is not
/// synced, so a power failure may set it back, and a container would then run a second time.
pub(crate) fn catch_up(record: &mut PodRecord, pod: &Object) {
    let Ok(pod) = pod.decode::<Pod>() else { return };
    for container in statuses(&pod) {
        // The status of a waiting container does not say whether its next run has begun.
        let is_waiting = container.state.as_ref().is_none_or(|state| state.waiting.is_some());
        if let Some(reported) = container_record(container).filter(|_| !is_waiting)
            && record.containers.get(&container.name).map(ContainerRecord::progress)
                < Some(reported.progress())
            && !bug("agent-trusts-an-outdated-journal")
        {
            record.containers.insert(container.name.clone(), reported);
        }
    }
}

/// The eviction according to a pod's status. The journal may lack it, because the disk was full or
/// has been replaced.
pub(crate) fn eviction_of(pod: &Object) -> Option<Eviction> {
    let text = |pointer: &str| pod.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
    let reason = text("/status/reason")
        .filter(|_| text("/status/phase").is_some_and(|it| it == "Failed"))?;
    let message = text("/status/message").unwrap_or_default();
    Some(Eviction { reason, message, grace_seconds: 0 })
}

/// Fills a record from the pod's status, for pods that are missing in the journal.
pub(crate) fn record_from_status(record: &mut PodRecord, pod: &Pod) {
    let Some(status) = &pod.status else { return };
    record.pod_ip = status.pod_ip.as_deref().and_then(|ip| ip.parse().ok());
    if let Some(start) = &status.start_time {
        record.accepted_ms = start.0.as_millisecond();
    }
    for container in statuses(pod) {
        if let Some(known) = container_record(container) {
            record.containers.insert(container.name.clone(), known);
        }
    }
}

/// The statuses of the containers that the pod has. Whoever writes a status can make up other names,
/// and those would become part of paths.
fn statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    let names = pod.spec.iter().flat_map(|spec| {
        let lasting = spec.init_containers.iter().flatten().chain(&spec.containers);
        let ephemeral = spec.ephemeral_containers.iter().flatten();
        lasting.map(|it| &it.name).chain(ephemeral.map(|it| &it.name))
    });
    let names: BTreeSet<&String> = names.collect();
    let lists = pod.status.iter().flat_map(|it| {
        [&it.init_container_statuses, &it.container_statuses, &it.ephemeral_container_statuses]
    });
    lists.flatten().flatten().filter(move |status| names.contains(&status.name))
}

fn container_record(status: &ContainerStatus) -> Option<ContainerRecord> {
    let state = status.state.clone().unwrap_or_default();
    let last = status.last_state.as_ref().and_then(|last| last.terminated.as_ref());
    let waiting_first = state.running.is_none() && state.terminated.is_none() && last.is_none();
    if waiting_first && status.restart_count == 0 {
        return None;
    }
    let attempt = u32::try_from(status.restart_count).unwrap_or(0);
    let level = attempt.min(8);
    let record = ContainerRecord { attempt, level, ..ContainerRecord::default() };
    let record = match state {
        ContainerState { terminated: Some(terminated), .. } => {
            ContainerRecord { ended: Some(exit(&terminated)), level: level + 1, ..record }
        }
        ContainerState { running: Some(running), .. } => {
            let started_ms = running.started_at.map_or(0, |at| at.0.as_millisecond());
            let external_id = status.container_id.clone().unwrap_or_default();
            let last = last.map(past_run);
            ContainerRecord { started: Some(Started::new(started_ms, external_id)), last, ..record }
        }
        // Between two runs, `lastState` shows the end of the latest run.
        _ => ContainerRecord { ended: last.map(exit), level: level + 1, ..record },
    };
    Some(record)
}

fn past_run(terminated: &ContainerStateTerminated) -> PastRun {
    PastRun { exit: exit(terminated), external_id: terminated.container_id.clone() }
}

fn exit(terminated: &ContainerStateTerminated) -> ExitRecord {
    let ms = |time: &Option<Time>| time.as_ref().map_or(0, |time| time.0.as_millisecond());
    let message = || terminated.message.clone().unwrap_or_default();
    let cause = match terminated.reason.as_deref() {
        Some("OOMKilled") => ExitCause::OutOfMemory { limit_bytes: None },
        Some("Trap") => ExitCause::Trap(message()),
        Some("StartError") => ExitCause::StartFailed(message()),
        Some("ContainerStatusUnknown") => ExitCause::ExecutorLost,
        _ => ExitCause::Normal,
    };
    let code =
        (terminated.signal.is_none() && cause == ExitCause::Normal).then_some(terminated.exit_code);
    ExitRecord {
        code,
        signal: terminated.signal,
        cause,
        started_ms: ms(&terminated.started_at),
        finished_ms: ms(&terminated.finished_at),
    }
}
