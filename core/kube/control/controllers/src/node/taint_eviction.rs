//! The taint eviction controller: evicts pods from nodes whose `NoExecute` taints they do not
//! tolerate.
//!
//! Guarantees: a pod that does not tolerate such a taint is deleted at once, and one with
//! `tolerationSeconds` after that time, unless the taint is removed before. The time counts from
//! when this controller first saw the pod on the tainted node, on the monotonic clock. Pods of lost
//! nodes are left to [`super::Nodes`], which knows whether most nodes are lost. Heartbeats of nodes
//! do not trigger this controller.

use super::{NodeLifecycleOptions, disruption, taints};
use crate::objects::since::{Since, observe};
use crate::objects::{nodes, pods};
use quorate_kinds::Pod;
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch, index,
};
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey, Uid};
use std::sync::Arc;
use std::time::Duration;

/// The time since which each pod has been on a node with a taint that it tolerates only
/// temporarily.
type TaintedSince = Since<Option<Uid>>;

/// The controller. Its keys are those of pods.
#[derive(Debug)]
pub(crate) struct TaintEvictions {
    default: Duration,
    since: Arc<Mutex<TaintedSince>>,
}

#[async_impl]
impl Reconciler for TaintEvictions {
    fn name(&self) -> &'static str {
        "tainteviction"
    }

    fn watches(&self) -> Vec<Watch> {
        self.since.lock().clear();
        let since = Arc::clone(&self.since);
        vec![
            Watch::map(GroupKind::new("", "Pod"), move |snapshot, change| {
                if change.new.is_none() {
                    since.lock().remove(&change.key);
                }
                beside_taint(snapshot, change)
            })
            .only_if(|_, change| change.versions().any(|pod| pods::node(pod).is_some())),
            Watch::map(nodes::kind(), |snapshot, change| {
                let before = change.old.as_deref().map(taints::evicting).unwrap_or_default();
                let after = change.new.as_deref().map(taints::evicting).unwrap_or_default();
                let node = &change.key.name;
                if before == after { Vec::new() } else { snapshot.keys_by(index::NODE, node) }
            }),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let pod = cx.snapshot().object(&GroupKind::new("", "Pod"), key);
        let Some(left) = self.time_left(cx, key) else {
            let waited = self.since.lock().remove(key).is_some();
            if let Some(pod) = pod.filter(|pod| waited && !pod.metadata.is_deleting()) {
                let message = format!("Cancelling deletion of Pod {key}");
                cx.event(&pod, EventType::Normal, "TaintManagerEviction", message).await;
            }
            return Ok(Next::Done);
        };
        let Some(pod) = pod.filter(|_| left.is_zero()) else { return Ok(Next::After(left)) };
        disruption::evict(cx, vec![pod], disruption::TAINT).await?;
        Ok(Next::Done)
    }
}

impl TaintEvictions {
    pub(crate) fn new(options: NodeLifecycleOptions) -> Self {
        Self { default: options.evict_after, since: Arc::default() }
    }

    /// How long the pod may stay; `None` if no taint evicts it.
    fn time_left(&self, cx: &Context, key: &ObjectKey) -> Option<Duration> {
        let pod = cx.snapshot().get::<Pod>(key).filter(|pod| !pod.metadata().is_deleting())?;
        let node = node(cx.snapshot(), &pod.object)?;
        let taints = taints::evicting(&node);
        let tolerations = pod.spec.as_ref().and_then(|spec| spec.tolerations.as_deref());
        let tolerated = taints::tolerated(tolerations.unwrap_or_default(), &taints, self.default)?;
        let now = cx.clock().now();
        Some((observe(&mut self.since.lock(), key, &pod.metadata().uid, now) + tolerated) - now)
    }
}

fn node(snapshot: &Snapshot, pod: &Object) -> Option<Arc<Object>> {
    snapshot.object(&nodes::kind(), &ObjectKey::cluster(pods::node(pod)?))
}

/// The pod, if its node has a taint that evicts pods.
fn beside_taint(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let node = change.new.as_deref().and_then(|pod| node(snapshot, pod));
    let tainted = node.is_some_and(|node| !taints::evicting(&node).is_empty());
    if tainted { vec![change.key.clone()] } else { Vec::new() }
}

#[cfg(test)]
mod tests;
