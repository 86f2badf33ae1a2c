//! [`Filter`], [`PreFilter`] and [`Score`] as plugins.

use crate::cluster::Cluster;
use crate::framework::PodView;
use crate::framework::any_plugin::{AnyPlugin, CycleState, Filtered, filtered, guarded, keep};
use crate::{Filter, NodeInfo, PreFilter, Score};
use std::sync::Arc;

/// A stateless plugin with a single extension point.
#[derive(Debug)]
pub(super) enum SinglePoint {
    Filter(Arc<dyn Filter>),
    PreFilter(Arc<dyn PreFilter>),
    Score(Arc<dyn Score>),
}

impl AnyPlugin for SinglePoint {
    fn name(&self) -> &'static str {
        match self {
            Self::Filter(plugin) => plugin.name(),
            Self::PreFilter(plugin) => plugin.name(),
            Self::Score(plugin) => plugin.name(),
        }
    }

    fn filter(
        &self,
        _: &mut CycleState,
        pod: PodView<'_>,
        cluster: &Cluster,
        nodes: &mut Vec<usize>,
    ) -> Filtered {
        let node = |at: usize| &cluster.state.nodes[at];
        filtered(self.name(), pod, nodes, |nodes, refused| {
            match self {
                Self::Filter(plugin) => keep(nodes, refused, |at| plugin.filter(&pod, node(at))),
                Self::PreFilter(plugin) => {
                    if let Some(filter) = plugin.pre_filter(&pod, &cluster.state) {
                        keep(nodes, refused, |at| filter(node(at)));
                    }
                }
                Self::Score(_) => {}
            }
            Ok(())
        })
    }

    fn score(
        &self,
        _: &mut CycleState,
        pod: PodView<'_>,
        cluster: &Cluster,
        nodes: &[usize],
    ) -> Vec<i64> {
        let Self::Score(plugin) = self else { return vec![0; nodes.len()] };
        let feasible: Vec<&NodeInfo> = nodes.iter().map(|&at| &cluster.state.nodes[at]).collect();
        let score = |node: &&NodeInfo| plugin.score(&pod, node, &feasible);
        guarded(plugin.name(), "score", pod, || feasible.iter().map(score).collect())
            .unwrap_or_else(|_| vec![0; nodes.len()])
    }
}
