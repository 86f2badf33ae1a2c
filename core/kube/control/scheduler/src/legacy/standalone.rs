//! Runs a built-in filter outside the scheduler, for callers that have only a [`ClusterState`].

use crate::cluster::Cluster;
use crate::entry::PodEntry;
use crate::{
    BuiltIn, BuiltInState, ClusterState, NodeFilter, NodeInfo, NodeView, Plugin, PodInfo, PodView,
    SchedulerProfile,
};

/// The filter of a plugin about topology domains. Indexes are built for this one pod, and so only over the pods that
/// matter to it.
pub(super) fn node_filter(
    name: &'static str,
    pod: &PodInfo,
    state: &ClusterState,
    matters: impl Fn(&PodInfo) -> bool,
) -> NodeFilter<'static> {
    let reduced = |node: &NodeInfo| NodeInfo {
        pods: node.pods.iter().filter(|other| matters(other)).cloned().collect(),
        ..without_pods(node)
    };
    let (nodes, namespaces) = (state.nodes.iter().map(reduced).collect(), state.namespaces.clone());
    let cluster = Cluster::new(ClusterState { nodes, namespaces, ..ClusterState::default() });
    let plugin = BuiltIn::of(&SchedulerProfile::default(), name);
    let (pod, prepared) = (PodEntry::new(pod.clone()), BuiltInState::default());
    Box::new(move |node| {
        let (pod, nodes) = (PodView::new(&pod), &cluster.state.nodes);
        if let Some(at) = cluster.position(&node.name).filter(|at| nodes[*at].labels == node.labels)
        {
            return plugin.filter(&prepared, pod, NodeView::at(&cluster, at));
        }
        // The caller asks about a node that the cluster does not have.
        let mut larger = cluster.state.clone();
        larger.nodes.push(without_pods(node));
        plugin.filter(
            &BuiltInState::default(),
            pod,
            NodeView::at(&Cluster::new(larger), nodes.len()),
        )
    })
}

fn without_pods(node: &NodeInfo) -> NodeInfo {
    let (name, labels, taints) = (node.name.clone(), node.labels.clone(), node.taints.clone());
    NodeInfo { name, labels, taints, ..NodeInfo::default() }
}
