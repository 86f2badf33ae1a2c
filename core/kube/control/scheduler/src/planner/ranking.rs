//! The nodes' own points for one shape of pods, kept from one pod to the next.
//!
//! Only nodes that have changed since are scored again. This is why a pod costs microseconds even
//! with thousands of nodes.

use super::FitError;
use super::inter_pod::InterPodPoints;
use super::local::{self, REFUSED};
use super::score_bounds::{ScoreBounds, VisitLimitExceeded};
use crate::cluster::{ClusterState, NodeChange};
use crate::framework::SchedulerProfile;
use crate::model::entry::PodEntry;
use crate::plugins::NodeCheck;
use crate::signature::Signature;
use std::collections::HashMap;
use std::sync::Arc;

/// How many points are kept in total, over all shapes: 16 bytes each.
const MAX_CACHED_SCORES: usize = 8 << 20;

/// The points of a node for a pod, without regard to the pods on the node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnPoints {
    points: i64,
    /// Whether the pod's node selector and affinity match.
    pub(crate) selected: bool,
    /// Whether the pod tolerates its taints.
    pub(crate) tolerated: bool,
}

/// The points of all nodes for one shape of pods, by position.
#[derive(Debug, Default)]
pub(crate) struct Ranking {
    pub(crate) own: Vec<OwnPoints>,
    /// [`REFUSED`] for nodes that cannot take the pod.
    pub(crate) points: Vec<i64>,
    bounds: ScoreBounds,
    /// Changes before this number are included.
    seen: u64,
    used: u64,
    /// The result of the last attempt that found no node for such a pod.
    pub(crate) failed_attempt: Option<FailedAttempt>,
}

/// A failed attempt for a shape of pods. It holds for all of them until something changes on the
/// nodes.
#[derive(Clone, Debug)]
pub(crate) struct FailedAttempt {
    /// The number of the next change of the nodes.
    pub(crate) at: u64,
    pub(crate) verdict: Arc<FitError>,
    /// The priority for which preemption does not help either.
    pub(crate) priority: Option<i32>,
}

impl Ranking {
    fn refresh(&mut self, cluster: &ClusterState, profile: &SchedulerProfile, pod: &PodEntry) {
        let nodes = cluster.nodes.len();
        let changes = cluster.log.since(self.seen).filter(|_| self.own.len() == nodes);
        self.seen = cluster.log.next();
        match changes {
            Some(changes) => {
                for &(at, _) in changes.iter().filter(|(_, change)| *change == NodeChange::Node) {
                    self.own[at] = own_points(cluster, profile, pod, at);
                }
            }
            None => self.own = OwnPoints::of_all(cluster, profile, pod),
        }
        let own = &self.own;
        let points = |at: usize| points(cluster, profile, pod, at, own[at]);
        match changes.filter(|changes| changes.len() < nodes) {
            Some(changes) => {
                for &(at, _) in changes {
                    self.points[at] = points(at);
                    self.bounds.changed(at, self.points[at]);
                }
            }
            None => {
                self.points = (0..nodes).map(points).collect();
                self.bounds.forget();
            }
        }
    }

    /// The best node, if it can be found with the given number of visits to single nodes.
    pub(super) fn best(
        &mut self,
        inter_pod: &InterPodPoints<'_>,
        visits: &mut usize,
    ) -> Result<Option<usize>, VisitLimitExceeded> {
        let (zones, highest, points) = (inter_pod.by_zone(), inter_pod.highest(), &self.points);
        let more: Vec<i64> = zones.iter().map(|zone| zone + highest).collect();
        let total = |at: usize, zone: usize| -> Result<i64, VisitLimitExceeded> {
            *visits = visits.checked_sub(1).ok_or(VisitLimitExceeded)?;
            Ok(inter_pod.within_zone(at, points[at]) + zones[zone])
        };
        self.bounds.best(inter_pod.sections, points, &more, total)
    }
}

impl OwnPoints {
    /// For all nodes, by position.
    pub(crate) fn of_all(
        cluster: &ClusterState,
        profile: &SchedulerProfile,
        pod: &PodEntry,
    ) -> Vec<Self> {
        (0..cluster.nodes.len()).map(|at| own_points(cluster, profile, pod, at)).collect()
    }
}

fn own_points(
    cluster: &ClusterState,
    profile: &SchedulerProfile,
    pod: &PodEntry,
    at: usize,
) -> OwnPoints {
    let node = &cluster.nodes[at];
    let accepts = |filter: &NodeCheck| filter.filter(&pod.info, node).is_ok();
    OwnPoints {
        points: match local::check_node(profile, &pod.info, node) {
            Ok(()) => local::sum(local::node_points(profile, pod, node)),
            Err(_) => REFUSED,
        },
        selected: accepts(&NodeCheck::NodeSelector) && accepts(&NodeCheck::NodeAffinity),
        tolerated: accepts(&NodeCheck::Taints),
    }
}

fn points(
    cluster: &ClusterState,
    profile: &SchedulerProfile,
    pod: &PodEntry,
    at: usize,
    own: OwnPoints,
) -> i64 {
    let node = &cluster.nodes[at];
    if own.points == REFUSED || local::check_free(profile, pod, node).is_err() {
        return REFUSED;
    }
    own.points + local::sum(local::free_points(profile, pod, node))
}

/// The rankings of one profile.
#[derive(Debug, Default)]
pub(crate) struct Rankings {
    by_shape: HashMap<Signature, Ranking>,
    uses: u64,
}

impl Rankings {
    /// The ranking for a pod, up to date.
    pub(crate) fn of(
        &mut self,
        cluster: &ClusterState,
        profile: &SchedulerProfile,
        pod: &PodEntry,
    ) -> &mut Ranking {
        self.uses += 1;
        if !self.by_shape.contains_key(&pod.shape) {
            self.make_room(cluster.nodes.len());
        }
        let ranking = self.by_shape.entry(pod.shape).or_default();
        ranking.used = self.uses;
        ranking.refresh(cluster, profile, pod);
        ranking
    }

    /// Drops the least recently used rankings.
    fn make_room(&mut self, nodes: usize) {
        let most = (MAX_CACHED_SCORES / nodes.max(1)).max(2);
        if self.by_shape.len() < most {
            return;
        }
        let mut used: Vec<u64> = self.by_shape.values().map(|ranking| ranking.used).collect();
        used.sort_unstable();
        let median = used[used.len() / 2];
        self.by_shape.retain(|_, ranking| ranking.used > median);
    }
}
