//! Reads from a pod what determines its place in the deletion order.

use super::plan::{Candidate, Phase};
use crate::objects::{condition, field, pods};
use quorate_reconcile::Snapshot;
use quorate_resources::Object;

const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";

/// The data that determine a pod's place in the deletion order.
pub(super) fn candidate(snapshot: &Snapshot, pod: &Object) -> Candidate {
    let metadata = &pod.metadata;
    let cost = metadata.annotations.get(DELETION_COST);
    let containers = field::items(pod, "/status/containerStatuses");
    let restarts = containers.filter_map(|one| one["restartCount"].as_i64()).sum();
    Candidate {
        name: metadata.name.clone(),
        node: pods::node(pod).map(str::to_owned),
        phase: match pods::phase(pod) {
            "Running" => Phase::Running,
            "Unknown" => Phase::Unknown,
            _ => Phase::Pending,
        },
        ready: pods::is_ready(snapshot, pod),
        deletion_cost: cost.and_then(|cost| cost.parse().ok()).unwrap_or(0),
        ready_since: ready_since(pod),
        restarts,
        created: metadata.creation_timestamp.clone(),
    }
}

fn ready_since(pod: &Object) -> Option<String> {
    condition::ready(pod)?["lastTransitionTime"].as_str().map(str::to_owned)
}
