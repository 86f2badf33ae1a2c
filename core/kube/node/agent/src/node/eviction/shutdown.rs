//! Graceful node shutdown: all pods are stopped before the machine goes down, critical ones last.
//!
//! A terminated pod is replaced by its controller. A suspended one starts again with the machine, as
//! static pods do, which are stopped after all others.

use super::CRITICAL;
use crate::StopMode;
use crate::base::pod_spec::grace_seconds;
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use crate::lifecycle::status_manager::MIRROR;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_resources::Typed;
use quorate_supervisor::machine::Eviction;
use quorate_types::Uid;
use std::time::Duration;

/// Time between two checks of the remaining pods.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Additional time for killing containers and reporting their end.
const SLACK: Duration = Duration::from_secs(2);

/// Stops the ordinary pods, then the critical ones, if the mode asks for that. Returns when they have
/// stopped or time is up.
pub(crate) async fn end_pods(node: &NodeContext, pods: &PodManager, mode: StopMode) {
    let (StopMode::ShutDown { grace, critical_grace } | StopMode::Reboot { grace, critical_grace }) =
        mode
    else {
        return;
    };
    let shutdown = Shutdown { node, pods, returns: matches!(mode, StopMode::Reboot { .. }) };
    shutdown.end_up_to(CRITICAL - 1, grace).await;
    shutdown.end_up_to(i32::MAX, critical_grace).await;
}

struct Shutdown<'a> {
    node: &'a NodeContext,
    pods: &'a PodManager,
    /// Whether the machine is expected back.
    returns: bool,
}

impl Shutdown<'_> {
    /// Stops the pods up to a priority, including pods that arrive meanwhile.
    async fn end_up_to(&self, priority: i32, grace: Duration) {
        let clock = &self.node.seams.clock;
        let deadline = clock.now() + grace + SLACK;
        loop {
            let alive = self.alive_up_to(priority);
            if alive.is_empty() || clock.now() >= deadline {
                return;
            }
            for (uid, pod) in alive {
                self.end(&uid, &pod, grace_seconds(&pod.value).min(grace.as_secs()));
            }
            clock.sleep(POLL_INTERVAL).await;
        }
    }

    fn end(&self, uid: &Uid, pod: &Typed<Pod>, grace_seconds: u64) {
        if self.pods.eviction(uid).is_some() || self.pods.suspension(uid).is_some() {
            return;
        }
        if self.returns && !can_move(&pod.value) {
            return self.pods.suspend(uid, Duration::from_secs(grace_seconds));
        }
        let message = "Pod was terminated in response to imminent node shutdown.".to_owned();
        self.pods.evict(uid, Eviction { reason: "Terminated".to_owned(), message, grace_seconds });
    }

    /// The pods up to a priority that may still be running.
    fn alive_up_to(&self, priority: i32) -> Vec<(Uid, Typed<Pod>)> {
        let Some(snapshot) = self.node.cache.snapshot() else { return Vec::new() };
        let alive = self.pods.active().into_iter().filter_map(|(uid, runs)| {
            let pod = snapshot.get::<Pod>(&runs.key)?;
            let own = pod.object.metadata.annotations.contains_key(MIRROR);
            let its = pod.value.spec.as_ref().and_then(|spec| spec.priority).unwrap_or_default();
            (!own && its <= priority).then_some((uid, pod))
        });
        alive.collect()
    }
}

/// Whether a controller would replace the pod on another node.
fn can_move(pod: &Pod) -> bool {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    owners.any(|owner| owner.controller == Some(true) && owner.kind != "DaemonSet")
}
