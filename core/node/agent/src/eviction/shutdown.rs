//! Graceful node shutdown: all pods are terminated before the machine goes down, critical ones last.
//!
//! Static pods are only stopped: they start again with the machine.

use super::Node;
use super::eviction::CRITICAL;
use crate::machine::Eviction;
use crate::pod::grace_seconds;
use crate::status_manager::MIRROR;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_types::Uid;
use std::time::Duration;

/// Time between two checks of the remaining pods.
const LOOK: Duration = Duration::from_millis(50);
/// Additional time for killing containers and reporting their end.
const SLACK: Duration = Duration::from_secs(2);

impl Node {
    /// Terminates the ordinary pods, then the critical ones. Returns when they have terminated or
    /// time is up.
    pub(crate) async fn end_pods(&self, grace: Duration, critical_grace: Duration) {
        self.end_up_to(CRITICAL - 1, grace).await;
        self.end_up_to(i32::MAX, critical_grace).await;
    }

    /// Terminates the pods up to a priority, including pods that arrive meanwhile.
    async fn end_up_to(&self, priority: i32, grace: Duration) {
        let clock = &self.seams.clock;
        let deadline = clock.now() + grace + SLACK;
        loop {
            let alive = self.alive_up_to(priority);
            if alive.is_empty() || clock.now() >= deadline {
                return;
            }
            for (uid, own_grace) in alive {
                if self.eviction(&uid).is_none() {
                    let message = "Pod was terminated in response to imminent node shutdown.";
                    let eviction = Eviction {
                        reason: "Terminated".to_owned(),
                        message: message.to_owned(),
                        grace_seconds: own_grace.min(grace.as_secs()),
                    };
                    self.evict(&uid, eviction);
                }
            }
            clock.sleep(LOOK).await;
        }
    }

    /// The pods up to a priority that may still be running, with their grace periods.
    fn alive_up_to(&self, priority: i32) -> Vec<(Uid, u64)> {
        let Some(snapshot) = self.cache.snapshot() else { return Vec::new() };
        let runs = self.pods.runs.lock();
        let alive = runs.iter().filter(|(_, runs)| !runs.over).filter_map(|(uid, runs)| {
            let pod = snapshot.get::<Pod>(&runs.key)?;
            let own = pod.object.metadata.annotations.contains_key(MIRROR);
            let its = pod.value.spec.as_ref().and_then(|spec| spec.priority).unwrap_or_default();
            (!own && its <= priority).then(|| (uid.clone(), grace_seconds(&pod.value)))
        });
        alive.collect()
    }
}
