//! The part of a node's condition `Ready` that this controller sets. Pure.

use crate::objects::edit;
use quorate_resources::Object;
use serde_json::{Value, json};

/// The reason of conditions that this controller has set to `Unknown`.
const UNKNOWN: &str = "NodeStatusUnknown";

/// The node's new status; `None` if it does not change. While the node is lost, `Ready` is
/// `Unknown`. When it comes back, only a condition that this controller has set is reset;
/// everything else is left to the node agent.
pub(super) fn status(node: &Object, lost: bool, now: &str) -> Option<Value> {
    let conditions = node.pointer("/status/conditions").and_then(Value::as_array);
    let at = conditions.and_then(|all| all.iter().position(|one| one["type"] == "Ready"));
    let ready = conditions.zip(at).map(|(all, at)| &all[at]);
    let said_by_us = |ready: &Value| ready["status"] == "Unknown" && ready["reason"] == UNKNOWN;
    let to = match (ready, lost) {
        (ready, true) if ready.is_none_or(|ready| ready["status"] != "Unknown") => "Unknown",
        (Some(ready), false) if said_by_us(ready) => "True",
        _ => return None,
    };
    let mut conditions = conditions.cloned().unwrap_or_default();
    let at = at.unwrap_or_else(|| {
        conditions.push(json!({ "type": "Ready" }));
        conditions.len() - 1
    });
    set_ready(&mut conditions[at], to, now);
    let mut status = node.body.get("status").cloned().unwrap_or_else(|| json!({}));
    edit::set(&mut status, &["conditions"], Value::Array(conditions));
    Some(status)
}

fn set_ready(ready: &mut Value, to: &str, now: &str) {
    let (reason, message) = if to == "Unknown" {
        (UNKNOWN, "The node's agent stopped renewing its lease.")
    } else {
        ("LeaseRenewed", "The node's agent renews its lease again.")
    };
    for (field, value) in [
        ("status", to),
        ("reason", reason),
        ("message", message),
        ("lastHeartbeatTime", now),
        ("lastTransitionTime", now),
    ] {
        edit::set(ready, &[field], json!(value));
    }
}
