//! Score: spreads the pods of a controller over the nodes, so that the loss of one node affects few of them.

use crate::{NodeInfo, PodInfo, Score};

/// 100 points for nodes without a pod of the same controller, down to 0 for those with the most.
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
        (most - node.siblings_of(controller)) * 100 / most
    }
}
