//! The status of a replica set.

use crate::objects::condition::{self, Condition};
use crate::objects::edit;
use crate::workload::pod_writes::Written;
use serde_json::{Value, json};

/// The type of the condition that pods could not be created or deleted.
const FAILURE: &str = "ReplicaFailure";

/// The pods of a replica set, counted by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) replicas: usize,
    pub(super) fully_labeled: usize,
    pub(super) ready: usize,
    pub(super) available: usize,
    /// `None` for kinds whose status has no such field.
    pub(super) terminating: Option<usize>,
}

/// The status as JSON. As in Kubernetes, counts of zero are left out, except `replicas` and
/// `terminatingReplicas`.
pub(super) fn status(counts: Counts, generation: Option<i64>) -> Value {
    let mut status = json!({ "replicas": counts.replicas });
    let optional = [
        ("fullyLabeledReplicas", counts.fully_labeled),
        ("readyReplicas", counts.ready),
        ("availableReplicas", counts.available),
    ];
    edit::set_counts(&mut status, optional, generation);
    if let Some(terminating) = counts.terminating {
        status["terminatingReplicas"] = terminating.into();
    }
    status
}

/// Adds the conditions of the previous status. `ReplicaFailure` says why pods could not be created
/// or deleted. It keeps its first message for as long as the failure lasts, because each attempt
/// has another message, and every write of the status triggers the next attempt.
pub(super) fn failure(status: &mut Value, before: Option<&Value>, written: &Written, now: &str) {
    let before = before.unwrap_or(&Value::Null);
    let mut conditions = condition::list(before);
    match &written.failure {
        Some(failure) if condition::holding(before, FAILURE).is_none() => {
            let (reason, message) = (failure.reason, failure.message.as_str());
            Condition::new(FAILURE, true, reason, message).set(&mut conditions, now);
        }
        None if !written.is_incomplete() => conditions.retain(|one| one["type"] != FAILURE),
        _ => {}
    }
    if !conditions.is_empty() {
        edit::set(status, &["conditions"], Value::Array(conditions));
    }
}
