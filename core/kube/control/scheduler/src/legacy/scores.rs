//! The built-in scores as entries of a [`Profile`](crate::Profile).

use crate::amounts::share;
use crate::plugins::scores::{preferred_nodes, spread};
use crate::{NodeInfo, PodInfo, SchedulerProfile, Score};

/// The average free share of CPU and memory, like Kubernetes' `LeastAllocated`.
///
/// In a [`Profile`](crate::Profile) it enables the scores of `NodeResourcesFit`, `NodeResourcesBalancedAllocation` and
/// `ImageLocality`. [`Score::score`] returns only the free share; [`SchedulerProfile::wrap`] gives the whole plugins.
#[deprecated(note = "use `SchedulerProfile`, and its `wrap` to call a built-in plugin")]
#[derive(Clone, Copy, Debug)]
pub struct LeastAllocated;

impl Score for LeastAllocated {
    fn name(&self) -> &'static str {
        "NodeResourcesLeastAllocated"
    }

    fn score(&self, pod: &PodInfo, node: &NodeInfo, _: &[&NodeInfo]) -> i64 {
        let after = node.requested.plus(pod.requests);
        let left = |used: i64, have: i64| share(have.saturating_sub(used), have);
        let cpu = left(after.cpu_milli, node.allocatable.cpu_milli);
        let memory = left(after.memory_bytes, node.allocatable.memory_bytes);
        i64::midpoint(cpu, memory)
    }

    fn enable_in(&self, profile: &mut SchedulerProfile, weight: i64) -> bool {
        let weights = &mut profile.weights;
        (weights.fit, weights.balanced, weights.images) = (weight, 1, 1);
        true
    }
}

/// The sum of the weights of all matching terms of `spec.affinity.nodeAffinity`, relative to the
/// sum of all weights.
#[deprecated(note = "use `SchedulerProfile`, and its `wrap` to call a built-in plugin")]
#[derive(Clone, Copy, Debug)]
pub struct PreferredNodes;

impl Score for PreferredNodes {
    fn name(&self) -> &'static str {
        "NodeAffinity"
    }

    fn score(&self, pod: &PodInfo, node: &NodeInfo, _: &[&NodeInfo]) -> i64 {
        preferred_nodes(pod, node)
    }

    fn enable_in(&self, profile: &mut SchedulerProfile, weight: i64) -> bool {
        // In a `Profile`, this one score stands for all preferences of a pod.
        let weights = &mut profile.weights;
        (weights.node_affinity, weights.taints, weights.pod_affinity) = (weight, 3, 2);
        true
    }
}

/// 100 points for nodes without a pod of the same controller, down to 0 for those with the most.
///
/// In a [`Profile`](crate::Profile) it enables all scores of `PodTopologySpread`. [`Score::score`] sees too little of
/// the cluster for those of zones and constraints; [`SchedulerProfile::wrap`] gives the whole plugin.
#[deprecated(note = "use `SchedulerProfile`, and its `wrap` to call a built-in plugin")]
#[derive(Clone, Copy, Debug)]
pub struct Spread;

impl Score for Spread {
    fn name(&self) -> &'static str {
        "PodTopologySpread"
    }

    fn score(&self, pod: &PodInfo, node: &NodeInfo, feasible: &[&NodeInfo]) -> i64 {
        let Some(controller) = &pod.controller else { return 100 };
        let most = feasible.iter().map(|node| node.siblings_of(controller)).max().unwrap_or(0);
        if most == 0 {
            return 100;
        }
        spread(node.siblings_of(controller), most, 1)
    }

    fn enable_in(&self, profile: &mut SchedulerProfile, weight: i64) -> bool {
        profile.weights.spread = weight;
        true
    }
}
