//! Resets the condition `DisruptionTarget` of pods that were not deleted after all.
//!
//! An eviction first sets the condition on the pod, then deletes the pod. Guarantee: if the
//! deletion does not follow within two minutes, the condition becomes false, so that a Job does not
//! mistake a later failure of the program for a disruption. Pods that their node terminates keep
//! the condition. The time counts from when this controller first saw the condition, on the
//! monotonic clock.

use super::disruption::TYPE;
use crate::objects::condition::{self, Condition};
use crate::objects::since::{Since, observe};
use crate::objects::{field, pods};
use quorate_kinds::Pod;
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::{Kind, Object, timestamp};
use quorate_seams::sync::Mutex;
use quorate_types::{ObjectKey, Uid};
use std::time::Duration;

/// How long to wait for the deletion.
const DELETION_TIMEOUT: Duration = Duration::from_secs(120);
/// The reason for pods that their node terminates. How long that takes is up to the pod.
const BY_NODE: &str = "TerminationByKubelet";

/// The controller. Its keys are those of pods.
#[derive(Debug, Default)]
pub(crate) struct StaleDisruptions {
    since: Mutex<Since<Option<Uid>>>,
}

#[async_impl]
impl Reconciler for StaleDisruptions {
    fn name(&self) -> &'static str {
        "stalepoddisruption"
    }

    fn watches(&self) -> Vec<Watch> {
        self.since.lock().clear();
        vec![
            Watch::map(Pod::group_kind(), |_, change| vec![change.key.clone()])
                .only_if(|_, change| change.versions().any(is_threatened)),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let pod = cx.snapshot().object(&Pod::group_kind(), key);
        let Some(pod) = pod.filter(|pod| is_threatened(pod)) else {
            self.since.lock().remove(key);
            return Ok(Next::Done);
        };
        let now = cx.clock().now();
        let since = observe(&mut self.since.lock(), key, &pod.metadata.uid, now);
        let left = (since + DELETION_TIMEOUT) - now;
        if !left.is_zero() {
            return Ok(Next::After(left));
        }
        let message = "The pod was not deleted after all.";
        let spared = Condition::new(TYPE, false, "NotDisrupted", message);
        cx.commit(vec![spared.write(&pod, &timestamp::format(cx.now()))]).await?;
        Ok(Next::Done)
    }
}

/// Whether the pod has the condition but is not being deleted.
fn is_threatened(pod: &Object) -> bool {
    let target = condition::holding(field::status(pod), TYPE);
    let target = target.filter(|it| it.get("reason").is_none_or(|reason| reason != BY_NODE));
    target.is_some() && pods::is_active(pod)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, pod};
    use serde_json::json;
    use std::sync::Arc;

    #[tokio::test]
    async fn a_stale_disruption_target_condition_is_cleared() {
        let (world, _running) = World::running(StaleDisruptions::default()).await;
        let table = [
            ("spared", "Running", "EvictionByEvictionAPI", "False"),
            ("ended", "Failed", "EvictionByEvictionAPI", "True"),
            ("by-its-node", "Running", BY_NODE, "True"),
        ];
        for (name, phase, reason, _) in table {
            world.create(pod(name, "web")).await;
            let target = json!({ "type": TYPE, "status": "True", "reason": reason });
            let status = json!({ "phase": phase, "conditions": [target] });
            world.set_pod_status(name, status).await;
        }
        world.pass(Duration::from_secs(110)).await;
        let shown = |pods: &[Arc<Object>], name: &str| {
            let pod = pods.iter().find(|pod| pod.metadata.name == name).unwrap();
            pod.pointer("/status/conditions/0/status").unwrap().as_str().unwrap().to_owned()
        };
        let before = world.pods().await;
        assert!(table.iter().all(|(name, ..)| shown(&before, name) == "True"));
        world.pass(Duration::from_secs(20)).await;
        let all = world.pods_when("it is spared", |pods| shown(pods, "spared") == "False").await;
        for (name, _, _, status) in table {
            assert_eq!(shown(&all, name), status, "{name}");
        }
    }
}
