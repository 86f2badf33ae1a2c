//! The status of pods that cannot be scheduled yet.

use super::binding::Write;
use crate::PodInfo;
use crate::entry::PodEntry;
use crate::planner::{FitError, FitErrorKind};
use quorate_reconcile::{EventRecorder, EventType};
use quorate_resources::{Change, Object};
use serde_json::{Value, json};
use std::sync::Arc;

/// The reason of pods that fit on no node.
pub(super) const UNSCHEDULABLE: &str = "Unschedulable";
/// The reason of pods that may not be scheduled yet.
pub(super) const GATED: &str = "SchedulingGated";

/// A pod whose status does not yet say why it is pending.
#[derive(Debug)]
pub(super) struct PendingStatus {
    pub(super) pod: Arc<PodEntry>,
    /// The condition's `reason`: one word, for programs.
    pub(super) reason: &'static str,
    pub(super) verdict: Arc<FitError>,
    /// The node nominated for it.
    pub(super) node: Option<String>,
}

impl PendingStatus {
    pub(super) fn unschedulable(pod: Arc<PodEntry>, verdict: &Arc<FitError>) -> Self {
        Self { pod, reason: UNSCHEDULABLE, verdict: Arc::clone(verdict), node: None }
    }

    /// Whether the pod's status already says so.
    pub(super) fn is_known(&self) -> bool {
        let status = self.pod.info.object.body.get("status");
        let named = status.and_then(|status| status.get("nominatedNodeName"));
        reason(&self.pod.info) == Some((self.reason, self.verdict.message().as_str()))
            && named.and_then(Value::as_str) == self.node.as_deref()
    }

    /// The status update with the reason and the nominated node; `None` if the pod already has
    /// both.
    pub(super) fn status(&self, now: &str) -> Option<Write> {
        if self.is_known() {
            return None;
        }
        let (message, node) = (self.verdict.message(), self.node.as_deref());
        let change = waiting(&self.pod.info.object, self.reason, &message, node, now);
        let is_failure = self.verdict.kind != FitErrorKind::InProgress;
        Some(Write { change, warning: is_failure.then_some(message) })
    }
}

/// The status of a pod that is left out because the scheduler has panicked or blocked at it; `None` if it says so already.
pub(super) fn set_aside(pod: &Arc<Object>, now: &str) -> Option<Write> {
    const REASON: &str = "SchedulerError";
    let conditions = pod.pointer("/status/conditions").and_then(Value::as_array);
    let is_known = conditions.into_iter().flatten().any(|it| it["reason"] == REASON);
    let message = "the scheduler has failed at this pod and set it aside: see the server's log, and \
                   create the pod again";
    if is_known {
        return None;
    }
    Some(Write {
        change: waiting(pod, REASON, message, None, now),
        warning: Some(message.to_owned()),
    })
}

fn waiting(
    pod: &Arc<Object>,
    reason: &str,
    message: &str,
    node: Option<&str>,
    now: &str,
) -> Change {
    let mut object = Object::clone(pod);
    let status = of(&mut object);
    status["phase"] = Value::from("Pending");
    if let Some(fields) = status.as_object_mut() {
        match node {
            Some(node) => drop(fields.insert("nominatedNodeName".to_owned(), Value::from(node))),
            None => drop(fields.remove("nominatedNodeName")),
        }
    }
    let kept = status["conditions"].as_array().cloned().unwrap_or_default();
    let mut waits =
        kept.iter().filter(|it| it["type"] == "PodScheduled" && it["status"] == "False");
    let since = waits.find_map(|condition| condition["lastTransitionTime"].as_str());
    let condition = json!({
        "type": "PodScheduled", "status": "False", "reason": reason,
        "message": message, "lastTransitionTime": since.unwrap_or(now),
    });
    let others = kept.into_iter().filter(|condition| condition["type"] != "PodScheduled");
    status["conditions"] = Value::Array(others.chain([condition]).collect());
    Change::UpdateStatus { object, old: Some(Arc::clone(pod)) }
}

/// Reason and message of the pod's condition `PodScheduled`, if it is false.
pub(super) fn reason(pod: &PodInfo) -> Option<(&str, &str)> {
    let conditions = pod.object.body.get("status")?.get("conditions")?.as_array()?;
    let condition = conditions.iter().find(|condition| condition["type"] == "PodScheduled")?;
    Some((condition["reason"].as_str()?, condition["message"].as_str()?))
}

/// The status of an object, for changes.
pub(super) fn of(object: &mut Object) -> &mut Value {
    let status = object.body.entry("status").or_insert_with(|| json!({}));
    if !status.is_object() {
        *status = json!({});
    }
    status
}

/// Why a pod waits although nothing is wrong. The events of its claims tell how that goes.
pub(super) const PROVISIONING: &str = "waiting for volumes to be provisioned on the selected node";

/// Nor is it a fault that a controller has written to a volume or a claim first.
pub(super) const RETRYING: &str = "binding is tried again";

/// Records the event that belongs to a written status.
pub(super) fn record(write: Write, events: &EventRecorder) {
    if let Write { change: Change::UpdateStatus { old: Some(pod), .. }, warning: Some(message) } =
        write
    {
        events.event(pod, EventType::Warning, "FailedScheduling", message);
    }
}
