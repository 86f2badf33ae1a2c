//! What happens next to a pod on a lost node. Pure.
//!
//! Silence proves no death: a pod is evicted gracefully, and stays until something shows that it has
//! ended.

use super::taints;
use crate::objects::{condition, field, pods};
use quorate_kinds::{Toleration, failover};
use quorate_resources::Object;
use quorate_seams::bug;
use std::time::Duration;

/// What is known about the node of a pod.
#[derive(Clone, Copy, Debug)]
pub(super) struct Loss {
    /// For how long the pod has been on the lost node; `None` while evictions are suspended.
    pub(super) unreachable_for: Option<Duration>,
    /// For how long the lease has not been renewed; `None` if no pod fails over at present.
    pub(super) silent_for: Option<Duration>,
    /// The node's lease has the annotation [`failover::SUPPORTED`].
    pub(super) supports_failover: bool,
    /// An administrator has declared that the machine is off.
    pub(super) is_out_of_service: bool,
    /// How long pods without a toleration stay.
    pub(super) default_toleration: Duration,
}

/// The next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    /// Delete it gracefully.
    Evict,
    /// Say in its status what it waits for.
    Explain,
    /// Delete it by force: it has ended, or its machine is off.
    Release,
    /// Delete it by force, if the store confirms that the lease has not been renewed.
    FailOver,
    /// Nothing, until this time has passed or something changes.
    Wait(Option<Duration>),
}

pub(super) fn next_step(pod: &Object, loss: &Loss) -> Step {
    let failover = failover_in(pod, loss);
    if !pod.metadata.is_deleting() {
        return match failover.into_iter().chain(eviction_in(pod, loss)).min() {
            Some(Duration::ZERO) => Step::Evict,
            left => Step::Wait(left),
        };
    }
    if !awaits_node(pod) {
        Step::Wait(None)
    } else if loss.is_out_of_service
        || pods::is_terminal(pod)
        || bug("lost-pods-are-deleted-by-force")
    {
        Step::Release
    } else if failover == Some(Duration::ZERO) {
        Step::FailOver
    } else if pods::is_stranded(pod) {
        Step::Wait(failover)
    } else {
        Step::Explain
    }
}

/// Whether a pod is being deleted, and its node has yet to confirm its end.
pub(super) fn awaits_node(pod: &Object) -> bool {
    pod.metadata.is_deleting() && pod.metadata.deletion_grace_period_seconds != Some(0)
}

/// What a terminating pod on a lost node waits for, and the ways out.
pub(super) fn explanation(node: &str) -> String {
    format!(
        "Node {node} is unreachable, so the pod may still be running there. It stays Terminating \
         until the node is back and confirms its end. If the machine is off, run `kubectl taint \
         node {node} {}=nodeshutdown:NoExecute` or `kubectl delete node {node}`.",
        taints::OUT_OF_SERVICE
    )
}

fn eviction_in(pod: &Object, loss: &Loss) -> Option<Duration> {
    let tolerations: Vec<Toleration> = field::decoded(pod.pointer("/spec/tolerations"));
    let taints = [taints::unreachable()];
    let tolerated = taints::tolerated(&tolerations, &taints, loss.default_toleration)?;
    let tolerated = if bug("tolerations-are-ignored") { Duration::ZERO } else { tolerated };
    Some(tolerated.saturating_sub(loss.unreachable_for?))
}

/// The time until the pod's deadline has certainly passed; `None` if nothing enforces one.
fn failover_in(pod: &Object, loss: &Loss) -> Option<Duration> {
    let after = failover::after(&pod.metadata).filter(|_| !pods::is_terminal(pod))?;
    let status = field::status(pod);
    let is_enforced = condition::holding(status, failover::CONDITION).is_some();
    // Such a node starts a pod without a deadline only after it has written its status.
    let is_unstarted = loss.supports_failover && status["startTime"].is_null();
    let silent_for = loss.silent_for.filter(|_| is_enforced || is_unstarted)?;
    let after = if bug("failover-before-the-deadline") { after / 2 } else { after };
    Some((after + failover::margin(after)).saturating_sub(silent_for))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{annotated, pod};
    use serde_json::{Value, json};

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn after(seconds: u64) -> Loss {
        Loss {
            unreachable_for: Some(secs(seconds)),
            silent_for: Some(secs(seconds)),
            supports_failover: true,
            is_out_of_service: false,
            default_toleration: secs(300),
        }
    }

    fn deleted(mut pod: Object) -> Object {
        pod.metadata.deletion_timestamp = Some("2026-01-01T00:00:00Z".to_owned());
        pod.metadata.deletion_grace_period_seconds = Some(30);
        pod
    }

    fn asking(status: Value) -> Object {
        let mut pod = annotated(pod("db-0", "db"), failover::AFTER_SECONDS, "50");
        pod.body.insert("status".to_owned(), status);
        pod
    }

    #[test]
    fn time_alone_never_releases_an_ordinary_pod() {
        let pod = pod("db-0", "db");
        assert_eq!(next_step(&pod, &after(299)), Step::Wait(Some(secs(1))));
        assert_eq!(next_step(&pod, &after(300)), Step::Evict);
        let suspended = Loss { unreachable_for: None, ..after(300) };
        assert_eq!(next_step(&pod, &suspended), Step::Wait(None));
        let mut pod = deleted(pod);
        assert_eq!(next_step(&pod, &after(300)), Step::Explain);
        pod.body.insert("status".to_owned(), json!({ "reason": pods::NODE_UNREACHABLE }));
        assert_eq!(next_step(&pod, &after(1 << 30)), Step::Wait(None));
        let off = Loss { is_out_of_service: true, ..after(0) };
        assert_eq!(next_step(&pod, &off), Step::Release);
        pod.metadata.deletion_grace_period_seconds = Some(0);
        assert_eq!(next_step(&pod, &off), Step::Wait(None), "only a finalizer holds it");
    }

    #[test]
    fn a_pod_fails_over_only_if_it_cannot_be_running_without_a_deadline() {
        let said = |status: &str| json!({ "startTime": "t", "conditions": [{ "type": failover::CONDITION, "status": status }] });
        let table = [
            (said("True"), true, true, "enforced"),
            (said("False"), true, false, "not enforced"),
            (json!({}), true, true, "never started"),
            (json!({}), false, false, "perhaps started by an agent without failover"),
            (json!({ "startTime": "t" }), true, false, "started without a deadline"),
        ];
        for (status, supports_failover, fails_over, what) in table {
            let (pod, at) =
                (asking(status), |seconds| Loss { supports_failover, ..after(seconds) });
            let left = if fails_over { 1 } else { 236 };
            assert_eq!(next_step(&pod, &at(64)), Step::Wait(Some(secs(left))), "{what}");
            assert_eq!(next_step(&pod, &at(65)) == Step::Evict, fails_over, "{what}");
            let pod = deleted(pod);
            assert_eq!(next_step(&pod, &at(64)), Step::Explain, "{what}");
            assert_eq!(next_step(&pod, &at(65)) == Step::FailOver, fails_over, "{what}");
        }
    }
}
