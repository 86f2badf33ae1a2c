//! Decides whether the status of a pod has to be written.

use crate::context::NodeContext;
use crate::lifecycle::status::{
    View, add_details, apply_readiness_gates, container_events, ephemeral_statuses,
    merge_conditions, pod_status, truncate_messages,
};
use quorate_kinds::k8s_openapi::api::core::v1::{Pod, PodStatus};
use quorate_seams::Monotonic;
use quorate_supervisor::machine::ContainerPlan;
use std::time::Duration;

/// How long the first report waits for containers that are being started. If they are running by
/// then, the pod is reported only once, as running.
const FIRST_REPORT: Duration = Duration::from_millis(100);
/// How long reports wait after a change of an image. A container is replaced within milliseconds, and
/// clients that are used to a kubelet write the pod again without expecting a conflict.
const AFTER_NEW_IMAGE: Duration = Duration::from_millis(250);

/// Finds the statuses of a pod that the node's status manager has to write, and records the events that follow
/// from them.
#[derive(Debug, Default)]
pub(super) struct StatusReporter {
    hold_until: Monotonic,
    /// Set from a change of an image until the next report.
    replacing_until: Option<Monotonic>,
    /// The last reported status.
    reported: Option<PodStatus>,
    /// The pod's object has changed, so its status has to be compared again.
    object_changed: bool,
}

impl StatusReporter {
    pub(super) fn new(now: Monotonic) -> Self {
        Self { hold_until: now + FIRST_REPORT, ..Self::default() }
    }

    /// Records that the pod's object, and perhaps its status, has changed.
    pub(super) fn object_changed(&mut self) {
        self.object_changed = true;
    }

    /// Holds reports back if an image has changed, unless the pod is being deleted.
    pub(super) fn compare(&mut self, former: &Pod, pod: &Pod, now: Monotonic) {
        let [old, new] = [former, pod]
            .map(|pod| pod.spec.iter().flat_map(|it| &it.containers).map(|it| &it.image));
        if pod.metadata.deletion_timestamp.is_some() {
            self.replacing_until = None;
        } else if old.ne(new) {
            self.replacing_until.get_or_insert(now + AFTER_NEW_IMAGE);
        }
    }

    /// Until when to hold back the next report.
    pub(super) fn held_until(&self, is_starting: bool, now: Monotonic) -> Option<Monotonic> {
        let first = (is_starting && self.reported.is_none()).then_some(self.hold_until);
        first.or(self.replacing_until).filter(|until| now < *until)
    }

    /// The pod's status if it differs from the last report or from what the API shows. `complete`
    /// adds what other parts of the worker know; it also gets the previous status.
    pub(super) fn next(
        &mut self,
        node: &NodeContext,
        view: View<'_>,
        ephemeral: &[ContainerPlan],
        pod: &Pod,
        complete: impl FnOnce(&mut PodStatus, &PodStatus),
    ) -> Option<PodStatus> {
        self.replacing_until = None;
        let (shown, empty) = (pod.status.as_ref(), PodStatus::default());
        let before = self.reported.as_ref().or(shown).unwrap_or(&empty);
        let record = &view.history.record;
        let mut status = pod_status(view, before);
        status.ephemeral_container_statuses = ephemeral_statuses(view, ephemeral);
        complete(&mut status, before);
        add_details(&mut status, pod, view.history);
        apply_readiness_gates(&mut status, pod, before);
        truncate_messages(&mut status);
        let object_changed = std::mem::take(&mut self.object_changed);
        let differs = self.reported.as_ref() != Some(&status);
        if differs {
            let is_pending =
                |status: &PodStatus| status.phase.as_deref().is_none_or(|it| it == "Pending");
            let ends = record.eviction.is_some() || view.seen.deleting.is_some();
            if is_pending(before) && !is_pending(&status) && !ends {
                let millis = u64::try_from(view.seen.wall_ms.saturating_sub(record.accepted_ms));
                node.counters.pod_start.observe(Duration::from_millis(millis.unwrap_or(0)));
            }
            for event in container_events(before, &status) {
                node.events.record(record, event);
            }
        }
        let is_due =
            differs || (object_changed && shown.is_none_or(|shown| !shows(shown, &status)));
        is_due.then(|| self.reported.insert(status).clone())
    }
}

/// Whether a pod has this status already, besides the conditions that others have added.
fn shows(shown: &PodStatus, status: &PodStatus) -> bool {
    let conditions = status.conditions.clone().map(|own| merge_conditions(own, shown));
    *shown == PodStatus { conditions, ..status.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_kinds::k8s_openapi::api::core::v1::PodCondition;

    #[test]
    fn a_new_image_holds_reports_back_and_a_further_one_no_longer() {
        let [a, b] = ["a", "b"].map(|image| {
            let spec = serde_json::json!({ "containers": [{ "name": "main", "image": image }] });
            Pod { spec: serde_json::from_value(spec).unwrap(), ..Pod::default() }
        });
        let now = Monotonic::default();
        let (mut reporter, end) = (StatusReporter::new(now), now + AFTER_NEW_IMAGE);
        reporter.compare(&a, &a, now);
        assert_eq!(reporter.held_until(false, now), None);
        reporter.compare(&a, &b, now);
        reporter.compare(&b, &a, end);
        assert_eq!([now, end].map(|at| reporter.held_until(false, at)), [Some(end), None]);
    }

    #[test]
    fn a_condition_of_others_is_no_reason_to_write_the_status_again() {
        let status = |types: &[&str]| {
            let condition = |type_: &&str| PodCondition {
                type_: (*type_).to_owned(),
                status: "True".to_owned(),
                ..PodCondition::default()
            };
            let conditions = Some(types.iter().map(condition).collect());
            PodStatus { conditions, ..PodStatus::default() }
        };
        assert!(shows(&status(&["Ready", "example.test/lb"]), &status(&["Ready"])));
        assert!(!shows(&status(&["example.test/lb"]), &status(&["Ready"])));
    }
}
