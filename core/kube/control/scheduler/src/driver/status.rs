//! The status of pods that cannot be scheduled yet.

use super::binding::Write;
use crate::PodInfo;
use crate::model::entry::PodEntry;
use crate::planner::{FitError, FitErrorKind};
use quorate_reconcile::{EventRecorder, EventType};
use quorate_resources::pod::view::{self, PodCondition, edit};
use quorate_resources::{Change, Object};
use std::sync::Arc;

/// The type of the condition that says why a pod has no node.
const POD_SCHEDULED: &str = "PodScheduled";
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
        reason(&self.pod.info) == Some((self.reason, self.verdict.message().as_str()))
            && view::status(&self.pod.info.object).nominated_node_name() == self.node.as_deref()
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
    let is_known = view::status(pod).conditions().any(|it| it.reason() == Some(REASON));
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
    let conditions = view::status(pod).conditions();
    let mut waits =
        conditions.filter(|it| it.type_() == Some(POD_SCHEDULED) && it.status() == Some("False"));
    let since = waits.find_map(PodCondition::last_transition_time);
    let condition = edit::Condition {
        type_: POD_SCHEDULED,
        status: "False",
        reason,
        message,
        last_transition_time: since.unwrap_or(now),
    };
    let mut object = Object::clone(pod);
    edit::set_phase(&mut object, "Pending");
    edit::set_nominated_node_name(&mut object, node);
    edit::set_condition(&mut object, condition);
    Change::UpdateStatus { object, old: Some(Arc::clone(pod)) }
}

/// Reason and message of the pod's condition `PodScheduled`, if it is false.
pub(super) fn reason(pod: &PodInfo) -> Option<(&str, &str)> {
    let condition = view::status(&pod.object).condition(POD_SCHEDULED)?;
    Some((condition.reason()?, condition.message()?))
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
