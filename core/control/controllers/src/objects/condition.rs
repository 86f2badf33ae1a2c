//! Conditions in a status.

use serde_json::{Map, Value, json};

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
pub(crate) fn holding<'v>(status: &'v Value, kind: &str) -> Option<&'v Map<String, Value>> {
    let conditions = status.get("conditions").and_then(Value::as_array);
    let mut all = conditions.into_iter().flatten().filter_map(Value::as_object);
    all.find(|one| {
        one.get("type").is_some_and(|it| it == kind)
            && one.get("status").is_some_and(|it| it == "True")
    })
}
