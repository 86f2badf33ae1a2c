//! Derives events from changes of a pod's status, as shown by `kubectl describe pod`.

use super::container::RESTARTING_ALL;
use quorate_kinds::k8s_openapi::api::core::v1::{ContainerStatus, PodStatus};
use quorate_reconcile::EventType;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// An event about a pod, or about one of its containers if `container` is not empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerEvent {
    pub(crate) container: String,
    pub(crate) kind: EventType,
    pub(crate) reason: Cow<'static, str>,
    pub(crate) message: String,
}

impl ContainerEvent {
    pub(crate) fn normal(container: &str, reason: &'static str, message: String) -> Self {
        Self { kind: EventType::Normal, ..Self::warning(container, reason, message) }
    }

    pub(crate) fn warning(
        container: &str,
        reason: impl Into<Cow<'static, str>>,
        message: String,
    ) -> Self {
        Self {
            container: container.to_owned(),
            kind: EventType::Warning,
            reason: reason.into(),
            message,
        }
    }
}

/// The events for the changes between two statuses of a pod.
pub(crate) fn container_events(before: &PodStatus, after: &PodStatus) -> Vec<ContainerEvent> {
    let before: BTreeMap<&String, _> = all(before).map(|it| (&it.name, it)).collect();
    all(after).filter_map(|now| state_changed(before.get(&now.name).copied(), now)).collect()
}

fn all(status: &PodStatus) -> impl Iterator<Item = &ContainerStatus> {
    let lists = [
        &status.init_container_statuses,
        &status.container_statuses,
        &status.ephemeral_container_statuses,
    ];
    lists.into_iter().flatten().flatten()
}

/// The event for a container that waits for a new reason.
fn state_changed(
    before: Option<&ContainerStatus>,
    now: &ContainerStatus,
) -> Option<ContainerEvent> {
    let state = now.state.as_ref()?;
    let old = before.and_then(|before| before.state.as_ref());
    let waiting = state.waiting.as_ref()?;
    let reason = waiting.reason.as_deref()?;
    if old.and_then(|old| old.waiting.as_ref()) == Some(waiting) {
        return None;
    }
    let message = waiting.message.clone().unwrap_or_default();
    let name = &now.name;
    Some(match reason {
        "ContainerCreating"
        | "PodInitializing"
        | RESTARTING_ALL
        | quorate_executor::WAITING_FOR_ATTACH => {
            return None;
        }
        "CrashLoopBackOff" => {
            let pod = message.split_once(" pod=").map(|(_, pod)| format!(" in pod {pod}"));
            let message =
                format!("Back-off restarting failed container {name}{}", pod.unwrap_or_default());
            ContainerEvent::warning(name, "BackOff", message)
        }
        "ErrImagePull" => ContainerEvent::warning(name, "Failed", message),
        "ImagePullBackOff" => ContainerEvent::normal(name, "BackOff", message),
        reason => ContainerEvent::warning(name, "Failed", format!("Error: {reason}: {message}")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn status(state: Value, restarts: i32) -> PodStatus {
        serde_json::from_value(json!({ "containerStatuses": [{
            "name": "web", "image": "", "imageID": "", "ready": false, "restartCount": restarts,
            "state": state,
        }] }))
        .unwrap()
    }

    #[test]
    fn each_change_leads_to_one_event() {
        let creating = status(json!({ "waiting": { "reason": "ContainerCreating" } }), 0);
        let running = |restarts| status(json!({ "running": {} }), restarts);
        let looping = status(json!({ "waiting": { "reason": "CrashLoopBackOff" } }), 0);
        let start_failure =
            |reason: &str| status(json!({ "waiting": { "reason": reason, "message": "none" } }), 0);
        let cases = [
            (PodStatus::default(), creating.clone(), None),
            (creating.clone(), running(0), None),
            (running(0), looping.clone(), Some("BackOff")),
            (looping.clone(), looping, None),
            (creating, start_failure("ErrImagePull"), Some("Failed")),
            (start_failure("ErrImagePull"), start_failure("ImagePullBackOff"), Some("BackOff")),
        ];
        for (before, after, expected) in cases {
            let events = container_events(&before, &after);
            let reasons: Vec<&str> = events.iter().map(|one| &*one.reason).collect();
            assert_eq!(reasons, Vec::from_iter(expected), "{before:?} {after:?}");
        }
    }
}
