//! Plans over a list of nodes, for tests that look at the nodes between the steps of a plan.

use crate::cluster::ClusterState;
use crate::driver::{DryRun, Placed};
use crate::model::entry::PodEntry;
use crate::{NodeInfo, PodInfo, SchedulerProfile};
use quorate_reconcile::Cache;
use quorate_resources::Registry;
use std::sync::Arc;

/// A cluster of these nodes and the pods that they list. The sums of the nodes are counted anew.
pub(super) fn cluster_of(nodes: &[NodeInfo]) -> ClusterState {
    let mut cluster = ClusterState::default();
    cluster.keeps_all = true;
    for node in nodes {
        let mut empty = NodeInfo { name: node.name.clone(), ..NodeInfo::default() };
        empty.take_over(node.clone());
        cluster.put_node(empty);
        for pod in &node.pods {
            cluster.put_pod(Arc::new(PodEntry::new(Arc::clone(pod))), &node.name);
        }
    }
    cluster
}

/// Decides for every pod once, in the given order, and adds the placed pods to their nodes.
pub(super) fn plan(
    profile: &SchedulerProfile,
    nodes: &mut Vec<NodeInfo>,
    pods: Vec<PodInfo>,
) -> Vec<Placed> {
    let pods: Vec<_> = pods.into_iter().map(|pod| Arc::new(profile.read(pod))).collect();
    let no_objects = Cache::builder().synced(Arc::new(Registry::new()), []).0.snapshot();
    let (cluster, placed) = DryRun::new(profile, cluster_of(nodes), no_objects, &pods).finish();
    *nodes = cluster.nodes;
    placed
}
