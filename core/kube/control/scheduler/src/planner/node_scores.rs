//! The points of all nodes for the pods of one group, without those that are the same for a whole
//! zone.
//!
//! For a few pods it is faster to look only at promising nodes. For many pods, or if siblings are
//! on nearly every node, all nodes are scored once. After that, placing a pod changes the points of
//! its own node and seldom those of others.

use super::inter_pod::InterPodPoints;
use super::score_bounds::{ScoreBounds, VisitLimitExceeded};
use crate::cluster::ClusterState;

/// The points, kept from one pod of the group to the next.
#[derive(Debug)]
pub(super) struct NodeScores {
    points: Vec<i64>,
    bounds: ScoreBounds,
    /// Changes of nodes before this number are included.
    seen: u64,
    /// The most siblings on any node; the points of all nodes are relative to it.
    most: i64,
    /// Whether a rule has changed for more than the changed nodes.
    is_stale: bool,
}

impl NodeScores {
    /// Scores all nodes in their current state.
    pub(super) fn new(cluster: &ClusterState, inter_pod: &InterPodPoints<'_>, own: &[i64]) -> Self {
        Self {
            points: inter_pod.within_zones(own),
            bounds: ScoreBounds::default(),
            seen: cluster.log.next(),
            most: inter_pod.siblings.as_ref().map_or(0, |siblings| siblings.most),
            is_stale: false,
        }
    }

    /// Makes the next [`NodeScores::follow`] score all nodes again.
    pub(super) fn outdate(&mut self) {
        self.is_stale = true;
    }

    /// Updates the points of the nodes that have changed since.
    pub(super) fn follow(
        &mut self,
        cluster: &ClusterState,
        inter_pod: &InterPodPoints<'_>,
        own: &[i64],
    ) {
        let most = inter_pod.siblings.as_ref().map_or(0, |siblings| siblings.most);
        let is_current = !self.is_stale && self.most == most && self.points.len() == own.len();
        match cluster.log.since(self.seen).filter(|_| is_current) {
            Some(changes) => {
                for &(at, _) in changes {
                    self.points[at] = inter_pod.within_zone(at, own[at]);
                    self.bounds.changed(at, self.points[at]);
                }
                self.seen = cluster.log.next();
            }
            None => *self = Self::new(cluster, inter_pod, own),
        }
    }

    /// The best node.
    pub(super) fn best(&mut self, inter_pod: &InterPodPoints<'_>) -> Option<usize> {
        let (zones, points) = (inter_pod.by_zone(), &self.points);
        let total = |at: usize, zone: usize| -> Result<i64, VisitLimitExceeded> {
            Ok(points[at] + zones[zone])
        };
        self.bounds.best(inter_pod.sections, points, &zones, total).ok().flatten()
    }
}
