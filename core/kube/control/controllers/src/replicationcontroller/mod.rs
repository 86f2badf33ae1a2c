//! The ReplicationController controller: keeps the wanted number of pods running, like that of
//! ReplicaSets.
//!
//! A replication controller is an older form of a replica set, whose selector is a map of labels.
//! It is converted to a replica set for reconciling, but owns its pods itself.

use crate::replicaset::ReplicaSets;
use quorate_kinds::{LabelSelector, ReplicaSet, ReplicaSetSpec, ReplicationController};
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Kind, Typed};
use quorate_types::{ObjectKey, Selector};
use std::sync::Arc;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct ReplicationControllers(ReplicaSets);

#[async_impl]
impl Reconciler for ReplicationControllers {
    fn name(&self) -> &'static str {
        "replicationcontroller"
    }

    fn watches(&self) -> Vec<Watch> {
        let [pods, nodes] = self.0.pod_watches("ReplicationController", orphaned);
        vec![Watch::own(ReplicationController::group_kind()), pods, nodes]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let found = cx.snapshot().get::<ReplicationController>(key);
        self.0.keep(cx, key, found.as_ref().map(as_set)).await
    }
}

/// The equivalent replica set.
fn as_set(controller: &Typed<ReplicationController>) -> Typed<ReplicaSet> {
    let spec = controller.spec.clone().unwrap_or_default();
    let selector = LabelSelector { match_labels: spec.selector, ..LabelSelector::default() };
    let spec = ReplicaSetSpec {
        min_ready_seconds: spec.min_ready_seconds,
        replicas: spec.replicas,
        selector,
        // Pods are created from the template of the original object.
        template: None,
    };
    let set = ReplicaSet { spec, ..ReplicaSet::default() };
    Typed { object: Arc::clone(&controller.object), value: Arc::new(set) }
}

/// The replication controllers whose selector matches a pod without a controller. There are few of them.
fn orphaned(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let Some(pod) = change.new.as_deref().filter(|pod| pod.metadata.controller().is_none()) else {
        return Vec::new();
    };
    let Some(namespace) = pod.metadata.namespace.as_deref() else { return Vec::new() };
    let all = snapshot.select::<ReplicationController>(namespace, &Selector::everything());
    let matches = |one: &Typed<ReplicationController>| {
        let labels = one.spec.as_ref().and_then(|spec| spec.selector.clone()).unwrap_or_default();
        !labels.is_empty() && Selector::from_labels(labels).matches_map(&pod.metadata.labels)
    };
    all.into_iter().filter(matches).map(|one| one.object.key()).collect()
}

#[cfg(test)]
mod tests;
