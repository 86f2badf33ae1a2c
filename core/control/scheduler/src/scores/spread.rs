//! Score: spreads the pods of a controller over the nodes, so that the loss of one node affects few of them.

use crate::{NodeInfo, PodInfo, SchedulerProfile, Score};

/// 100 points for nodes without a pod of the same controller, down to 0 for those with the most.
///
/// In a [`Profile`](crate::Profile) it enables all scores of `PodTopologySpread`. [`Score::score`] sees too little of
/// the cluster for those of zones and constraints; [`SchedulerProfile::wrap`] gives the whole plugin.
#[derive(Clone, Copy, Debug)]
pub struct Spread;

impl Spread {
    /// The score, times `scale`, of a node or domain with `count` pods if the fullest has `most`.
    #[inline]
    pub(crate) fn points(count: i64, most: i64, scale: i64) -> i64 {
        scale * 100 * (most - count) / most.max(1)
    }
}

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
        Self::points(node.siblings_of(controller), most, 1)
    }

    fn enable_in(&self, profile: &mut SchedulerProfile, weight: i64) -> bool {
        profile.weights.spread = weight;
        true
    }
}
