//! Evicts pods from their nodes.
//!
//! Guarantee: before it is deleted, each pod gets the condition `DisruptionTarget`, by which the
//! pod failure policy of a Job distinguishes a disruption from a failure of the program. An event
//! reports the eviction too.

use crate::objects::condition::{self, Condition};
use crate::objects::edit;
use quorate_reconcile::{Context, Error, EventType};
use quorate_resources::{Change, DeleteOptions, Object, timestamp};
use std::sync::Arc;

/// The type of the condition of pods that are deleted because of a disruption.
pub(super) const TYPE: &str = "DisruptionTarget";

/// Why pods are deleted, and how.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disruption {
    reason: &'static str,
    message: &'static str,
    /// The reason of the event.
    event: &'static str,
    /// Whether the pods are known to have ended, although their node has not confirmed it.
    force: bool,
}

/// A taint that a pod does not tolerate (any longer).
pub(super) const TAINT: Disruption = Disruption {
    reason: "DeletionByTaintManager",
    message: "Taint manager: deleting due to NoExecute taint",
    event: "TaintManagerEviction",
    force: false,
};
/// A node that is declared out of service.
pub(super) const OUT_OF_SERVICE: Disruption =
    Disruption { message: "PodGC: node is out of service", ..NO_NODE };
/// A lost node on which the deadline of a pod with failover has passed.
pub(super) const FAILOVER: Disruption =
    Disruption { message: "PodGC: the failover deadline has passed", ..NO_NODE };
/// A node that does not exist.
pub(super) const NO_NODE: Disruption = Disruption {
    reason: "DeletionByPodGC",
    message: "PodGC: node no longer exists",
    event: "DeletionByPodGC",
    force: true,
};

/// Marks and deletes the pods. Returns how many.
///
/// # Errors
/// Some of the pods have changed meanwhile, or the store is unavailable. The others may have been
/// deleted.
pub(super) async fn evict(
    cx: &Context,
    pods: Vec<Arc<Object>>,
    why: Disruption,
) -> Result<usize, Error> {
    let now = timestamp::format(cx.now());
    let (marked, unmarked): (Vec<_>, Vec<_>) = pods.into_iter().partition(|pod| is_marked(pod));
    let target = Condition::new(TYPE, true, why.reason, why.message);
    let marks = unmarked.iter().map(|pod| vec![target.write(pod, &now)]).collect();
    let mut failed = None;
    let mut ready = marked;
    for result in cx.commit_each(marks).await? {
        match result {
            Ok(committed) => ready.extend(committed.objects.into_iter().flatten().map(Arc::new)),
            Err(error) => failed = Some(error),
        }
    }
    let deletions = ready.iter().map(|pod| vec![deletion(pod, why.force)]);
    let events = ready.iter().map(|pod| {
        let message = match why.force {
            true => format!("Force deleting Pod {}: {}", pod.key(), why.message),
            false => format!("Marking for deletion Pod {}", pod.key()),
        };
        vec![cx.event_change(pod, EventType::Normal, why.event, message)]
    });
    let results = cx.commit_each(deletions.chain(events).collect()).await?;
    let mut deleted = 0;
    // An event that cannot be recorded is skipped.
    for result in results.into_iter().take(ready.len()) {
        match result {
            Ok(_) => deleted += 1,
            Err(error) => failed = Some(error),
        }
    }
    failed.map_or(Ok(deleted), Err)
}

fn is_marked(pod: &Object) -> bool {
    pod.body.get("status").is_some_and(|status| condition::holding(status, TYPE).is_some())
}

fn deletion(pod: &Arc<Object>, force: bool) -> Change {
    // Without a grace period, the pod would be removed before its node has confirmed its end.
    let has_none = pod.pointer("/spec/terminationGracePeriodSeconds").is_some_and(|it| it == 0);
    let grace_seconds = if force { Some(0) } else { has_none.then_some(1) };
    edit::deletion_with(pod, DeleteOptions { grace_seconds, ..DeleteOptions::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, annotated, pod_on, pods};

    #[tokio::test]
    async fn a_conflict_on_one_pod_does_not_block_a_large_eviction() {
        let world = World::new().await;
        for number in 0..40 {
            let pod = pod_on(&format!("pod-{number:02}"), "n1");
            world.create(annotated(pod, "note", &"x".repeat(100_000))).await;
        }
        let snapshot = world.settled().await;
        world.edit_pod("pod-07", |pod| pod.metadata.labels.clear()).await;
        let cx = Context::new("test", snapshot.clone(), world.objects.clone());
        let refused = evict(&cx, pods(&snapshot), TAINT).await.unwrap_err();
        assert!(refused.is_stale(), "{refused}");
        let all = world.pods().await;
        let left = all.iter().filter(|pod| pod.metadata.is_deleting() && is_marked(pod)).count();
        assert_eq!(left, 39);
    }
}
