//! Score: prefers nodes with more free resources.

use crate::amounts::share;
use crate::{NodeInfo, PodInfo, SchedulerProfile, Score};

/// The average free share of CPU and memory, like Kubernetes' `LeastAllocated`.
///
/// In a [`Profile`](crate::Profile) it enables the scores of `NodeResourcesFit`, `NodeResourcesBalancedAllocation` and
/// `ImageLocality`. [`Score::score`] returns only the free share; [`SchedulerProfile::wrap`] gives the whole plugins.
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
