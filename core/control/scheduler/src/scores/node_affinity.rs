//! Score: the preferred terms of the pod's node affinity.

use crate::{NodeInfo, PodInfo, SchedulerProfile, Score};

/// The sum of the weights of all matching terms of `spec.affinity.nodeAffinity`, relative to the
/// sum of all weights.
#[derive(Clone, Copy, Debug)]
pub struct PreferredNodes;

impl Score for PreferredNodes {
    fn name(&self) -> &'static str {
        "NodeAffinity"
    }

    fn score(&self, pod: &PodInfo, node: &NodeInfo, _: &[&NodeInfo]) -> i64 {
        let terms = &pod.placement.preferred_nodes;
        let all: i64 = terms.iter().map(|(weight, _)| weight).sum();
        let matching = terms.iter().filter(|(_, term)| term.matches(node));
        let matching: i64 = matching.map(|(weight, _)| weight).sum();
        if all <= 0 { 100 } else { matching * 100 / all }
    }

    fn enable_in(&self, profile: &mut SchedulerProfile, weight: i64) -> bool {
        // In a `Profile`, this one score stands for all preferences of a pod.
        let weights = &mut profile.weights;
        (weights.node_affinity, weights.taints, weights.pod_affinity) = (weight, 3, 2);
        true
    }
}
