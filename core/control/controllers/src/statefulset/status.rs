//! The status of a stateful set.

use super::owned_pods::OwnedPods;
use crate::objects::edit;
use crate::workload::indexes::Indexes;
use serde_json::{Value, json};

/// The input for calculating the status.
#[derive(Clone, Copy, Debug)]
pub(super) struct StatusInput<'a> {
    /// All existing pods, including those to scale down.
    pub(super) pods: &'a OwnedPods,
    /// `spec.replicas`.
    pub(super) wanted: i64,
    pub(super) rolling: bool,
    /// Hash and name of the revision before the update.
    pub(super) current: (&'a str, &'a str),
    /// Hash and name of the revision after the update.
    pub(super) update: (&'a str, &'a str),
    pub(super) generation: Option<i64>,
}

/// The status as JSON. Once all pods are updated and available, the new revision becomes the current one.
pub(super) fn status(facts: StatusInput<'_>) -> Value {
    let pods = facts.pods;
    let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    let (replicas, ready) = (pods.taken.len(), count(pods.ready));
    let available = count(pods.available);
    let of = |hash: &str| pods.revisions.get(hash).map_or(0, Indexes::len);
    let updated = of(facts.update.0);
    let complete = facts.rolling
        && updated == replicas
        && ready == replicas
        && available == replicas
        && replicas == facts.wanted;
    let current = if complete { facts.update } else { facts.current };
    let mut status = json!({
        "replicas": replicas,
        "availableReplicas": available,
        "currentRevision": current.1,
        "updateRevision": facts.update.1,
        "collisionCount": 0,
    });
    let optional = [
        ("readyReplicas", ready),
        ("currentReplicas", of(current.0)),
        ("updatedReplicas", updated),
    ];
    edit::set_counts(&mut status, optional, facts.generation);
    status
}
