//! Graceful node shutdown: all pods are terminated before the machine goes down, critical ones last.
//!
//! Static pods are only stopped: they start again with the machine.

use super::CRITICAL;
use crate::context::NodeContext;
use crate::machine::Eviction;
use crate::pod_manager::PodManager;
use crate::pod_spec::grace_seconds;
use crate::status_manager::MIRROR;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_types::Uid;
use std::time::Duration;

/// Time between two checks of the remaining pods.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Additional time for killing containers and reporting their end.
const SLACK: Duration = Duration::from_secs(2);

/// Terminates the ordinary pods, then the critical ones. Returns when they have terminated or
/// time is up.
pub(crate) async fn end_pods(
    node: &NodeContext,
    pods: &PodManager,
    grace: Duration,
    critical_grace: Duration,
) {
    end_up_to(node, pods, CRITICAL - 1, grace).await;
    end_up_to(node, pods, i32::MAX, critical_grace).await;
}

/// Terminates the pods up to a priority, including pods that arrive meanwhile.
async fn end_up_to(node: &NodeContext, pods: &PodManager, priority: i32, grace: Duration) {
    let clock = &node.seams.clock;
    let deadline = clock.now() + grace + SLACK;
    loop {
        let alive = alive_up_to(node, pods, priority);
        if alive.is_empty() || clock.now() >= deadline {
            return;
        }
        for (uid, own_grace) in alive {
            if pods.eviction(&uid).is_none() {
                let message = "Pod was terminated in response to imminent node shutdown.";
                let eviction = Eviction {
                    reason: "Terminated".to_owned(),
                    message: message.to_owned(),
                    grace_seconds: own_grace.min(grace.as_secs()),
                };
                pods.evict(&uid, eviction);
            }
        }
        clock.sleep(POLL_INTERVAL).await;
    }
}

/// The pods up to a priority that may still be running, with their grace periods.
fn alive_up_to(node: &NodeContext, pods: &PodManager, priority: i32) -> Vec<(Uid, u64)> {
    let Some(snapshot) = node.cache.snapshot() else { return Vec::new() };
    let alive = pods.active().into_iter().filter_map(|(uid, runs)| {
        let pod = snapshot.get::<Pod>(&runs.key)?;
        let own = pod.object.metadata.annotations.contains_key(MIRROR);
        let its = pod.value.spec.as_ref().and_then(|spec| spec.priority).unwrap_or_default();
        (!own && its <= priority).then(|| (uid, grace_seconds(&pod.value)))
    });
    alive.collect()
}
