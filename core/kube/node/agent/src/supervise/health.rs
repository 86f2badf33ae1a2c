//! Asks executors for their health, so that new pods go to other nodes while one cannot run them.

use crate::context::NodeContext;
use quorate_executor::{Health, SharedExecutor};
use std::sync::Arc;
use std::time::Duration;

const CONDITION: &str = "ExecutorsHealthy";
/// As Nomad fingerprints its drivers.
const PERIOD: Duration = Duration::from_secs(30);
const PERIOD_AFTER_FAILURE: Duration = Duration::from_secs(5);

/// An executor is unhealthy from its second failure in a row on. The next heartbeat publishes that.
pub(super) async fn check_health(node: Arc<NodeContext>, executor: SharedExecutor) {
    let (kind, mut has_failed) = (executor.kind(), false);
    loop {
        let fault = match executor.health().await {
            Health::Healthy => None,
            Health::Unhealthy(reason) => Some(reason),
        };
        let had_failed = std::mem::replace(&mut has_failed, fault.is_some());
        record(&node, kind, fault.filter(|_| had_failed));
        node.seams.clock.sleep(if has_failed { PERIOD_AFTER_FAILURE } else { PERIOD }).await;
    }
}

fn record(node: &NodeContext, executor: &'static str, fault: Option<String>) {
    let mut unhealthy = node.unhealthy_executors.lock();
    match (unhealthy.remove(executor), &fault) {
        (None, Some(reason)) => tracing::warn!(executor, reason, "the executor is unhealthy"),
        (Some(_), None) => tracing::info!(executor, "the executor is healthy again"),
        (None, None) if !is_shown(node) => return,
        _ => {}
    }
    unhealthy.extend(fault.map(|reason| (executor, reason)));
    let faults = Vec::from_iter(unhealthy.iter().map(|(kind, reason)| format!("{kind}: {reason}")));
    node.set_condition(CONDITION, (!faults.is_empty()).then(|| faults.join("; ")));
}

/// Whether the Node object has the condition, perhaps from an earlier agent.
fn is_shown(node: &NodeContext) -> bool {
    let object = node.cached_object();
    let conditions = object.as_ref().and_then(|it| it.pointer("/status/conditions")?.as_array());
    conditions.is_some_and(|all| all.iter().any(|it| it["type"] == CONDITION))
}
