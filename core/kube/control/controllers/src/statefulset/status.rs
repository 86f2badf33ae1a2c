//! The status of a stateful set.

use super::ObservedSet;
use super::owned_pods::OwnedPods;
use crate::objects::edit;
use crate::workload::indexes::Indexes;
use serde_json::{Value, json};

/// The status as JSON. Once all pods are updated and available, the new revision becomes the current one.
pub(super) fn status(seen: &ObservedSet<'_>, pods: &OwnedPods) -> Value {
    let ObservedSet { view, history, current, wanted } = seen;
    let name = |hash: &str| history.name_of(hash).unwrap_or(&history.current);
    let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    let (replicas, ready) = (pods.taken.len(), count(pods.ready));
    let available = count(pods.available);
    let of = |hash: &str| pods.revisions.get(hash).map_or(0, Indexes::len);
    let updated = of(&history.hash);
    let complete = wanted.partition.is_some()
        && [updated, ready, available, wanted.ordinals.len()].iter().all(|it| *it == replicas);
    let current = if complete { &history.hash } else { current };
    let mut status = json!({
        "replicas": replicas,
        "availableReplicas": available,
        "currentRevision": name(current),
        "updateRevision": name(&history.hash),
        "collisionCount": 0,
    });
    let optional =
        [("readyReplicas", ready), ("currentReplicas", of(current)), ("updatedReplicas", updated)];
    edit::set_counts(&mut status, optional, view.set.metadata().generation);
    status
}
