//! Readiness gates: conditions that other programs set, and that a pod needs to be ready.

use super::messages::MAX_MESSAGE_BYTES;
use quorate_kinds::k8s_openapi::api::core::v1::{Pod, PodCondition, PodStatus};
use std::collections::BTreeMap;

/// Makes a pod unready unless all its readiness gates are true. `pod` contains the gates and their
/// conditions. `before` is the previous status, whose transition time stays if the pod was unready
/// already.
pub(crate) fn apply_readiness_gates(status: &mut PodStatus, pod: &Pod, before: &PodStatus) {
    let shown = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    // The first condition of a type counts.
    let shown: BTreeMap<_, _> = shown.rev().map(|it| (&it.type_, it)).collect();
    let gates = pod.spec.iter().flat_map(|spec| spec.readiness_gates.iter().flatten());
    let closed = gates.filter_map(|gate| {
        let name = &gate.condition_type;
        match shown.get(name) {
            None => Some(format!(
                "corresponding condition of pod readiness gate {name:?} does not exist."
            )),
            Some(condition) if condition.status == "True" => None,
            Some(PodCondition { status, .. }) => Some(format!(
                "the status of pod readiness gate {name:?} is not \"True\", but {status}"
            )),
        }
    });
    let mut bytes = 0;
    let closed = closed.take_while(|message| {
        let has_room = bytes <= MAX_MESSAGE_BYTES;
        bytes += message.len();
        has_room
    });
    let closed: Vec<String> = closed.collect();
    let mut conditions = status.conditions.iter_mut().flatten();
    let ready =
        conditions.find(|condition| condition.type_ == "Ready" && condition.status == "True");
    let Some(ready) = ready.filter(|_| !closed.is_empty()) else { return };
    let mut earlier = before.conditions.iter().flatten();
    if let Some(same) = earlier.find(|old| old.type_ == "Ready" && old.status == "False") {
        ready.last_transition_time.clone_from(&same.last_transition_time);
    }
    ready.status = "False".to_owned();
    ready.reason = Some("ReadinessGatesNotReady".to_owned());
    ready.message = Some(closed.join(", "));
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn gated(shown: Value, before: Value) -> PodCondition {
        let gates = json!([{"conditionType": "example.test/lb"}]);
        let pod = json!({"metadata": {}, "spec": {"containers": [], "readinessGates": gates}, "status": {"conditions": shown}});
        let computed = json!([{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:09Z"}]);
        let status =
            |conditions| serde_json::from_value(json!({ "conditions": conditions })).unwrap();
        let mut computed = status(computed);
        apply_readiness_gates(
            &mut computed,
            &serde_json::from_value(pod).unwrap(),
            &status(before),
        );
        computed.conditions.unwrap().remove(0)
    }

    #[test]
    fn a_pod_is_ready_once_all_its_gates_are_open() {
        let gate = |status: &str| json!([{"type": "example.test/lb", "status": status}]);
        let missing = gated(json!([]), json!([]));
        assert_eq!(
            (missing.status.as_str(), missing.reason.as_deref()),
            ("False", Some("ReadinessGatesNotReady"))
        );
        assert!(missing.message.unwrap().contains("\"example.test/lb\" does not exist"));
        assert_eq!(gated(gate("False"), json!([])).status, "False");
        assert_eq!(gated(gate("True"), json!([])).status, "True");
        let unready = json!([{"type": "Ready", "status": "False", "lastTransitionTime": "2026-01-01T00:00:01Z"}]);
        let since = gated(gate("False"), unready.clone()).last_transition_time;
        let wanted: PodCondition = serde_json::from_value(unready[0].clone()).unwrap();
        assert_eq!(since, wanted.last_transition_time, "it stays as it was");
    }
}
