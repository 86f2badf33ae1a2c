//! Conditions in a status.

use crate::objects::{edit, field};
use quorate_resources::{Change, Object};
use serde_json::{Value, json};
use std::sync::Arc;

/// A condition to set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) kind: &'static str,
    pub(crate) holds: bool,
    pub(crate) reason: String,
    pub(crate) message: String,
}

impl Condition {
    pub(crate) fn new(
        kind: &'static str,
        holds: bool,
        reason: impl Into<String>,
        message: impl Into<String>,
    ) -> Self {
        Self { kind, holds, reason: reason.into(), message: message.into() }
    }

    /// Sets it among the conditions of a status.
    pub(crate) fn set_in(&self, status: &mut Value, now: &str) {
        let mut conditions = list(status);
        self.set(&mut conditions, now);
        edit::set(status, &["conditions"], Value::Array(conditions));
    }

    /// The write that sets it in an object.
    pub(crate) fn write(&self, old: &Arc<Object>, now: &str) -> Change {
        let mut object = Object::clone(old);
        self.set_in(object.body.entry("status").or_insert(Value::Null), now);
        Change::UpdateStatus { object, old: Some(Arc::clone(old)) }
    }

    /// Adds or replaces it in a list. Its transition time changes only if its status does.
    pub(crate) fn set(&self, conditions: &mut Vec<Value>, now: &str) {
        let status = if self.holds { "True" } else { "False" };
        let before = conditions.iter().position(|one| one["type"] == self.kind);
        let since = before
            .map(|at| &conditions[at])
            .filter(|old| old["status"] == status)
            .and_then(|old| old.get("lastTransitionTime").cloned());
        let mut condition = json!({
            "type": self.kind,
            "status": status,
            "lastTransitionTime": since.unwrap_or_else(|| json!(now)),
            // Most condition types require the field, even if it is empty.
            "message": self.message,
        });
        if !self.reason.is_empty() {
            condition["reason"] = json!(self.reason);
        }
        match before {
            Some(at) => conditions[at] = condition,
            None => conditions.push(condition),
        }
    }
}

/// The conditions of a status.
pub(crate) fn list(status: &Value) -> Vec<Value> {
    status.get("conditions").and_then(Value::as_array).cloned().unwrap_or_default()
}

/// The condition of this type, if its status is `True`.
pub(crate) fn holding<'v>(status: &'v Value, kind: &str) -> Option<&'v Value> {
    status["conditions"]
        .as_array()?
        .iter()
        .find(|one| one["type"] == kind && one["status"] == "True")
}

/// The condition `Ready` of a node or pod.
pub(crate) fn ready(object: &Object) -> Option<&Value> {
    field::items(object, "/status/conditions").find(|one| one["type"] == "Ready")
}
