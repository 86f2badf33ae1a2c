//! The formulas of `NodeAffinity` and `PodTopologySpread`.

use crate::{NodeInfo, PodInfo};

/// The sum of the weights of all matching terms of `spec.affinity.nodeAffinity`, relative to the
/// sum of all weights.
pub(crate) fn preferred_nodes(pod: &PodInfo, node: &NodeInfo) -> i64 {
    let terms = &pod.placement.preferred_nodes;
    let all: i64 = terms.iter().map(|(weight, _)| weight).sum();
    let matching = terms.iter().filter(|(_, term)| term.matches(node));
    let matching: i64 = matching.map(|(weight, _)| weight).sum();
    if all <= 0 { 100 } else { matching * 100 / all }
}

/// The score, times `scale`, of a node or domain with `count` pods if the fullest has `most`.
#[inline]
pub(crate) fn spread(count: i64, most: i64, scale: i64) -> i64 {
    scale * 100 * (most - count) / most.max(1)
}
