//! Spreads the pods of a controller over the nodes: the more of them a node has, the fewer points it gets.

use crate::PodInfo;
use crate::cluster::{ClusterState, Replicas};
use crate::framework::POINT;
use crate::model::entry::PodEntry;
use crate::plugins::scores;
use quorate_types::Uid;
use std::sync::Arc;

/// The pods with the same controller as those of a group.
#[derive(Debug)]
pub(crate) struct Siblings {
    weight: i64,
    /// One pod of the group.
    pod: Arc<PodInfo>,
}

/// Their current effect on the nodes' points.
#[derive(Debug)]
pub(super) struct SiblingPoints<'c> {
    weight: i64,
    cluster: &'c ClusterState,
    /// `None` if none of them is on a node.
    pods: Option<&'c Replicas>,
    /// The largest number on a node.
    pub(super) most: i64,
}

impl Siblings {
    /// `None` if the pod has no controller, or only one node is possible.
    pub(super) fn of(cluster: &ClusterState, pod: &PodEntry, weight: i64) -> Option<Self> {
        let matters = pod.info.controller.is_some() && weight != 0 && cluster.nodes.len() > 1;
        matters.then(|| Self { weight, pod: Arc::clone(&pod.info) })
    }

    pub(crate) fn controller(&self) -> Option<&Uid> {
        self.pod.controller.as_ref()
    }

    pub(super) fn points<'c>(&self, cluster: &'c ClusterState) -> SiblingPoints<'c> {
        let pods = self.controller().and_then(|controller| cluster.replicas(controller));
        let most = pods.map_or(0, Replicas::most);
        SiblingPoints { weight: self.weight, cluster, pods, most }
    }
}

impl SiblingPoints<'_> {
    /// From 100 points for nodes without such a pod down to 0 for those with the most.
    fn effect(&self, count: i64) -> i64 {
        scores::spread(count, self.most, POINT * self.weight)
    }

    /// What is added to the points of a node.
    pub(super) fn on(&self, at: usize) -> i64 {
        self.effect(self.pods.map_or(0, |pods| pods.on(self.cluster.id(at))))
    }

    /// The most that is added to any node. The weight may be negative.
    pub(super) fn highest(&self) -> i64 {
        self.effect(0).max(0)
    }

    /// Adds the points to those of all nodes.
    pub(super) fn add_to(&self, points: &mut [i64]) {
        let Some(pods) = self.pods else { return };
        let free = self.effect(0);
        points.iter_mut().for_each(|points| *points += free);
        // Most nodes have the same number of such pods; reusing the last result avoids a costly
        // division.
        let mut last = (0, 0);
        for (node, count) in pods.nodes() {
            if count != last.0 {
                last = (count, self.effect(count) - free);
            }
            points[self.cluster.position_of(node)] += last.1;
        }
    }
}
