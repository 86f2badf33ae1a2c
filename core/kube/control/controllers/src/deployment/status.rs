//! The status of a deployment.

use crate::objects::{condition, edit};
use quorate_planner::rollout::{Limits, Size};
use serde_json::{Value, json};
use std::borrow::Cow;

/// The type of the condition that pods could not be created or deleted.
pub(super) const FAILURE: &str = "ReplicaFailure";

/// The type of the condition that enough pods are available.
const AVAILABLE: &str = "Available";

/// The type of the condition with the progress of the rollout.
const PROGRESSING: &str = "Progressing";

/// The reason if the latest rollout is complete.
const COMPLETED: &str = "NewReplicaSetAvailable";

/// The reason if no replica set could be created for the template.
pub(super) const NOT_CREATED: &str = "ReplicaSetCreateError";

/// A failure reported by a replica set.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub(super) reason: String,
    pub(super) message: String,
}

/// The input for calculating the status.
#[derive(Clone, Debug)]
pub(super) struct StatusInput {
    pub(super) generation: Option<i64>,
    pub(super) limits: Limits,
    /// The sizes of the set with the current template, if it exists.
    pub(super) new: Option<Size>,
    /// Name of that set, for messages.
    pub(super) new_name: String,
    pub(super) old: Vec<Size>,
    /// Ready pods of all sets.
    pub(super) ready: i64,
    /// Pods of all sets that are being deleted.
    pub(super) terminating: i64,
    pub(super) collisions: i64,
    pub(super) paused: bool,
    /// Whether the rollout of the current template was completed before.
    pub(super) was_completed: bool,
    /// Whether there was no progress within `progressDeadlineSeconds`.
    pub(super) overdue: bool,
    pub(super) failure: Option<Failure>,
}

impl StatusInput {
    fn sum(&self, field: impl Fn(&Size) -> i64) -> i64 {
        self.new.iter().chain(&self.old).map(field).sum()
    }

    /// Whether the rollout is complete: only new pods, all of them existing and available.
    pub(super) fn is_complete(&self) -> bool {
        let desired = self.limits.desired;
        let new = self.new.unwrap_or_default();
        new.existing == desired
            && new.wanted == desired
            && self.sum(|set| set.existing) == desired
            && self.sum(|set| set.available) >= desired
            && (self.new.is_some() || desired == 0)
    }

    /// Whether no rollout is in progress. As in Kubernetes, pods that fail or are added after a
    /// completed rollout do not start another.
    pub(super) fn is_settled(&self) -> bool {
        let has_old = self.old.iter().any(|set| set.existing > 0);
        self.is_complete() || (self.was_completed && !has_old)
    }

    /// A value that changes whenever the rollout makes progress. While it stays the same, the
    /// progress deadline runs.
    pub(super) fn fingerprint(&self) -> [i64; 5] {
        let new = self.new.unwrap_or_default();
        [new.existing, new.available, self.sum(|set| set.existing), self.ready, self.limits.desired]
    }
}

/// The status as JSON. Conditions that have not changed keep their times.
pub(super) fn status(facts: &StatusInput, before: Option<&Value>, now: &str) -> Value {
    let mut status = json!({});
    let wanted = facts.sum(|set| set.wanted);
    let available = facts.sum(|set| set.available);
    let counts = [
        ("replicas", facts.sum(|set| set.existing)),
        ("updatedReplicas", facts.new.map_or(0, |set| set.existing)),
        ("readyReplicas", facts.ready),
        ("availableReplicas", available),
        ("unavailableReplicas", (wanted - available).max(0)),
        ("collisionCount", facts.collisions),
    ];
    let counts = counts.map(|(field, count)| (field, count.min(i32::MAX.into())));
    edit::set_counts(&mut status, counts, facts.generation);
    // Zero is stated: clients take a missing count for one that the controller does not keep.
    status["terminatingReplicas"] = facts.terminating.min(i32::MAX.into()).into();
    let old = before.and_then(|before| before.get("conditions")).and_then(Value::as_array);
    let is_own =
        |one: &Value| [AVAILABLE, PROGRESSING, FAILURE].iter().any(|it| one["type"] == *it);
    let conditions: Vec<Value> = [available_condition(facts), progressing_condition(facts)]
        .into_iter()
        .chain(facts.failure.clone().map(failure_condition))
        .map(|condition| condition.stamped(old, now))
        .chain(old.into_iter().flatten().filter(|one| !is_own(one)).cloned())
        .collect();
    status["conditions"] = Value::Array(conditions);
    status
}

/// The status with the reason why the rollout cannot start. `None` if the status already has this
/// reason: each attempt has another message, and every write of the status triggers the next
/// attempt.
pub(super) fn not_created(before: Option<&Value>, message: &str, now: &str) -> Option<Value> {
    let old = condition::list(before.unwrap_or(&Value::Null));
    if old.iter().any(|one| one["reason"] == NOT_CREATED) {
        return None;
    }
    let (kind, message) = (PROGRESSING, message.to_owned());
    let said = Condition { kind, status: "False", reason: NOT_CREATED.into(), message };
    let said = said.stamped(Some(&old), now);
    let others = old.into_iter().filter(|one| one["type"] != kind);
    let mut status = before.cloned().unwrap_or_else(|| json!({}));
    edit::set(&mut status, &["conditions"], others.chain([said]).collect());
    Some(status)
}

/// Whether the rollout to the replica set of this name was completed, according to the status. The
/// reason says that one was completed; which one, only the message does. So the start of a rollout
/// does not have to reset the condition, which would be another write.
pub(super) fn was_completed(status: Option<&Value>, set: &str) -> bool {
    let progressing = status.and_then(|status| condition::holding(status, PROGRESSING));
    let text = |field: &str| progressing?.get(field)?.as_str();
    let names_set = |message: &str| message.contains(&format!("\"{set}\""));
    text("reason") == Some(COMPLETED) && text("message").is_some_and(names_set)
}

struct Condition {
    kind: &'static str,
    status: &'static str,
    reason: Cow<'static, str>,
    message: String,
}

fn available_condition(facts: &StatusInput) -> Condition {
    let enough = facts.sum(|set| set.available) >= facts.limits.min_available();
    let (status, reason, have) = if enough {
        ("True", "MinimumReplicasAvailable", "has")
    } else {
        ("False", "MinimumReplicasUnavailable", "does not have")
    };
    let message = format!("Deployment {have} minimum availability.");
    Condition { kind: AVAILABLE, status, reason: reason.into(), message }
}

fn failure_condition(failure: Failure) -> Condition {
    let Failure { reason, message } = failure;
    Condition { kind: FAILURE, status: "True", reason: reason.into(), message }
}

fn progressing_condition(facts: &StatusInput) -> Condition {
    let set = &facts.new_name;
    let (status, reason, message) = if facts.paused {
        ("Unknown", "DeploymentPaused", "Deployment is paused".to_owned())
    } else if facts.is_settled() {
        ("True", COMPLETED, format!("ReplicaSet \"{set}\" has successfully progressed."))
    } else if facts.overdue {
        let message = format!("ReplicaSet \"{set}\" has timed out progressing.");
        ("False", "ProgressDeadlineExceeded", message)
    } else {
        ("True", "ReplicaSetUpdated", format!("ReplicaSet \"{set}\" is progressing."))
    };
    Condition { kind: PROGRESSING, status, reason: reason.into(), message }
}

impl Condition {
    fn stamped(self, old: Option<&Vec<Value>>, now: &str) -> Value {
        let old = old.into_iter().flatten().find(|old| old["type"] == self.kind);
        let kept = |field: &str| old.and_then(|old| old.get(field)).cloned();
        let same = |field: &str, value: &str| old.is_some_and(|old| old[field] == value);
        let same_status = same("status", self.status);
        let unchanged =
            same_status && same("reason", &self.reason) && same("message", &self.message);
        let time = |keep: bool, field: &str| {
            kept(field).filter(|_| keep).unwrap_or_else(|| Value::from(now))
        };
        json!({
            "type": self.kind,
            "status": self.status,
            "reason": self.reason,
            "message": self.message,
            "lastUpdateTime": time(unchanged, "lastUpdateTime"),
            "lastTransitionTime": time(same_status, "lastTransitionTime"),
        })
    }
}
