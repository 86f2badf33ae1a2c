//! The conditions of a pod.

use super::container::uninitialized;
use super::messages::MAX_MESSAGE_BYTES;
use super::{View, phase};
use crate::base::time::time;
use quorate_executor::Observed;
use quorate_kinds::k8s_openapi::api::core::v1::{ContainerStatus, PodCondition, PodStatus};
use quorate_supervisor::machine::{ContainerRecord, Eviction};

/// The reason of a pod that has exceeded its deadline. This does not count as a disruption.
pub(crate) const DEADLINE_EXCEEDED: &str = "DeadlineExceeded";
/// The start of the message of pods that were evicted because they exceeded their own storage
/// limits. These do not count as disruptions either. As with the kubelet, only the message tells them from other
/// evictions. It is read back from the journal and from the pod's status, so these texts and the next must not change.
pub(crate) const VOLUME_TOO_LARGE: &str = "Usage of EmptyDir volume";
pub(crate) const SHARED_MEMORY_TOO_LARGE: &str = "Usage of shared memory";
pub(crate) const LOG_TOO_LARGE: &str = "Container";
pub(crate) const POD_TOO_LARGE: &str = "Pod ephemeral local storage usage";
/// The start of the message of pods that the node has not admitted.
pub(crate) const REJECTED: &str = "Pod was rejected: ";

/// The conditions that exist only while they apply.
pub(crate) const RESIZE_PENDING: &str = "PodResizePending";
pub(crate) const RESIZE_IN_PROGRESS: &str = "PodResizeInProgress";
pub(crate) const SET_ASIDE_CONDITION: &str = "quorate.dev/SetAside";
const REACHABLE: &str = "quorate.dev/Reachable";

/// Computes the conditions, with the current time as their transition time.
pub(super) fn conditions(
    view: View<'_>,
    phase: &str,
    containers: &[&ContainerStatus],
) -> Vec<PodCondition> {
    let now = view.seen.wall_ms;
    let condition = |type_: &str, holds: bool, reason: &str, message: String| PodCondition {
        type_: type_.to_owned(),
        status: if holds { "True" } else { "False" }.to_owned(),
        reason: (!holds && !reason.is_empty()).then(|| reason.to_owned()),
        message: (!holds && !message.is_empty()).then_some(message),
        last_transition_time: Some(time(now)),
        ..PodCondition::default()
    };
    let waiting_init = uninitialized(view);
    let not_ready = containers.iter().filter(|status| !status.ready);
    let not_ready: Vec<&str> = not_ready.map(|status| status.name.as_str()).collect();
    let ready = not_ready.is_empty() && !containers.is_empty();
    let (reason, message) = match phase {
        phase::SUCCEEDED => ("PodCompleted", String::new()),
        phase::FAILED => ("PodFailed", String::new()),
        _ => ("ContainersNotReady", unready_message(view, &not_ready)),
    };
    let incomplete = format!("containers with incomplete status: [{}]", waiting_init.join(" "));
    let mut initialized =
        condition("Initialized", waiting_init.is_empty(), "ContainersNotInitialized", incomplete);
    if phase == phase::SUCCEEDED {
        initialized.reason = Some(reason.to_owned());
    }
    let has_sandbox = matches!(phase, phase::PENDING | phase::RUNNING)
        && view.history.record.containers.values().any(ContainerRecord::has_run);
    let mut conditions = vec![
        condition("PodReadyToStartContainers", has_sandbox, "", String::new()),
        initialized,
        condition("Ready", ready, reason, message.clone()),
        condition("ContainersReady", ready, reason, message),
        condition("PodScheduled", true, "", String::new()),
    ];
    if view.history.may_restart_all() {
        let name = "AllContainersRestarting";
        let is_restarting =
            view.plan.containers().any(|it| view.history.restarts_with_all(&it.name));
        conditions.push(if matches!(phase, phase::SUCCEEDED | phase::FAILED) {
            condition(name, false, reason, String::new())
        } else if is_restarting {
            let message = "container exited with restart policy rule";
            true_condition(name, Some(("RestartAllContainersStarted", message)), now)
        } else {
            condition(name, false, "", String::new())
        });
    }
    let eviction = view.history.record.eviction.as_ref();
    let by_others = |eviction: &&Eviction| {
        let own = [VOLUME_TOO_LARGE, LOG_TOO_LARGE, POD_TOO_LARGE, SHARED_MEMORY_TOO_LARGE];
        eviction.reason != DEADLINE_EXCEEDED
            && !own.iter().any(|begin| eviction.message.starts_with(begin))
    };
    if let Some(eviction) = eviction.filter(by_others) {
        // This condition lets Jobs distinguish disruptions from failures.
        let cause = Some(("TerminationByKubelet", eviction.message.as_str()));
        conditions.push(true_condition("DisruptionTarget", cause, now));
    }
    if let Some(why) = unreachable(view) {
        conditions.push(condition(REACHABLE, false, "ExecutorUnreachable", why));
    }
    conditions
}

/// A condition that holds from now on. Its cause is a reason and a message.
pub(crate) fn true_condition(name: &str, cause: Option<(&str, &str)>, now_ms: i64) -> PodCondition {
    PodCondition {
        type_: name.to_owned(),
        status: "True".to_owned(),
        reason: cause.map(|(reason, _)| reason.to_owned()),
        message: cause.map(|(_, message)| message.to_owned()),
        last_transition_time: Some(time(now_ms)),
        ..PodCondition::default()
    }
}

fn unready_message(view: View<'_>, not_ready: &[&str]) -> String {
    let mut message = format!("containers with unready status: [{}]", not_ready.join(" "));
    for name in not_ready {
        if message.len() > MAX_MESSAGE_BYTES {
            break;
        }
        if let Some(why) = (view.health)(name).and_then(|health| health.message) {
            message.push_str(&format!("; {name}: {why}"));
        }
    }
    message
}

/// Why a task cannot be observed at present, if there is such a task.
fn unreachable(view: View<'_>) -> Option<String> {
    view.seen.tasks.iter().find_map(|(task, observed)| match observed {
        Observed::Unreachable(why) => {
            Some(format!("{}: {why}; containers are not restarted meanwhile", task.name))
        }
        _ => None,
    })
}

/// Lets conditions whose status has not changed keep their transition time.
pub(crate) fn keep_times(mut computed: Vec<PodCondition>, before: &PodStatus) -> Vec<PodCondition> {
    for condition in &mut computed {
        let mut earlier = before.conditions.iter().flatten();
        let same =
            earlier.find(|old| old.type_ == condition.type_ && old.status == condition.status);
        if let Some(old) = same {
            condition.last_transition_time.clone_from(&old.last_transition_time);
        }
    }
    computed
}

/// Merges the computed conditions with the previous ones. A condition whose status has not changed
/// keeps its transition time, and conditions of others stay.
#[must_use]
pub(crate) fn merge_conditions(
    computed: Vec<PodCondition>,
    before: &PodStatus,
) -> Vec<PodCondition> {
    let mut computed = keep_times(computed, before);
    let earlier = before.conditions.as_deref().unwrap_or_default();
    let ours = |type_: &str| {
        [REACHABLE, RESIZE_PENDING, RESIZE_IN_PROGRESS, SET_ASIDE_CONDITION].contains(&type_)
    };
    let foreign = earlier.iter().filter(|old| {
        !ours(&old.type_) && computed.iter().all(|condition| condition.type_ != old.type_)
    });
    let foreign: Vec<PodCondition> = foreign.cloned().collect();
    computed.extend(foreign);
    computed
}
