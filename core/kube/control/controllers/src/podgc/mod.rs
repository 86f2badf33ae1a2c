//! The pod garbage collector: deletes ended pods that nobody deletes.
//!
//! Guarantees: as in Kubernetes, the latest 12,500 ended pods are kept, whatever their owners. Of
//! the others, evicted ones are deleted first, then the oldest.
//!
//! Kubernetes' collector has more tasks. The pods of nodes that are out of service or do not exist are
//! deleted by [`crate::node`]. Pods that are deleted before they have a node are removed at once, because no
//! agent has to stop them.

mod ended_pods;

use crate::objects::edit;
use crate::objects::separate_commits::commit_separately;
use ended_pods::{EndedPods, has_ended};
use quorate_kinds::Pod;
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::Kind;
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use std::sync::Arc;

/// How many ended pods are kept: the default of `--terminated-pod-gc-threshold`.
pub(crate) const THRESHOLD: usize = 12_500;
/// The most pods that are deleted in one call.
const DELETE_BATCH_SIZE: usize = 2048;

/// The controller. All pods share one key.
#[derive(Debug)]
pub(crate) struct PodGarbageCollector {
    threshold: usize,
    ended: Arc<Mutex<EndedPods>>,
}

impl PodGarbageCollector {
    pub(crate) fn new(threshold: usize) -> Self {
        Self { threshold, ended: Arc::default() }
    }
}

#[async_impl]
impl Reconciler for PodGarbageCollector {
    fn name(&self) -> &'static str {
        "podgc"
    }

    fn watches(&self) -> Vec<Watch> {
        *self.ended.lock() = EndedPods::default();
        let (ended, threshold) = (Arc::clone(&self.ended), self.threshold);
        vec![
            Watch::map(Pod::group_kind(), move |_, change| {
                let mut ended = ended.lock();
                ended.note(&change.key, change.new.as_deref());
                let too_many = ended.len() > threshold;
                too_many.then(|| ObjectKey::cluster("pods")).into_iter().collect()
            })
            .only_if(|_, change| change.versions().any(has_ended)),
        ]
    }

    async fn reconcile(&self, cx: &Context, _: &ObjectKey) -> Result<Next, Error> {
        let surplus = self.ended.lock().surplus(self.threshold, DELETE_BATCH_SIZE);
        let kind = Pod::group_kind();
        // A pod may have been deleted or replaced by another of its name, which is not reported yet.
        let pods = surplus.iter().filter_map(|key| cx.snapshot().object(&kind, key));
        let ended = pods.filter(|pod| has_ended(pod));
        let deletions = ended.map(|pod| edit::deletion(&pod)).collect();
        // If there are still too many, the report of these deletions triggers the next call.
        commit_separately(cx, deletions).await?;
        Ok(Next::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, pod, staying};
    use serde_json::json;
    use std::time::Duration;

    #[tokio::test]
    async fn the_oldest_ended_pods_are_deleted_if_there_are_too_many() {
        let world = World::new().await;
        for (name, phase, reason) in [
            ("with-finalizer", "Succeeded", ""),
            ("running", "Running", ""),
            ("old", "Succeeded", ""),
            ("middle", "Failed", ""),
            ("new", "Succeeded", ""),
            ("evicted", "Failed", "Evicted"),
        ] {
            let mut pod = pod(name, "web");
            if name == "with-finalizer" {
                pod.metadata.finalizers.push("example.com/wait".to_owned());
            }
            world.create(pod).await;
            world.set_pod_status(name, json!({ "phase": phase, "reason": reason })).await;
            world.clock.advance(Duration::from_secs(1));
        }
        let _running = world.start(vec![Arc::new(PodGarbageCollector::new(2))]);
        let three = ["middle", "new", "running"];
        world.pods_when("two ended pods are kept", |pods| staying(pods) == three).await;
        world.set_pod_status("running", json!({ "phase": "Succeeded" })).await;
        world.pods_when("it is the oldest", |pods| staying(pods) == ["middle", "new"]).await;
    }
}
