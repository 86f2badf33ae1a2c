//! Filter: topology spread constraints.

use crate::demand::{Demand, NodePolicy};
use crate::placement::SpreadRule;
use crate::{ClusterState, Filter, NodeFilter, NodeInfo, PodInfo, PreFilter, Refusal, filters};
use std::collections::BTreeMap;
use std::iter;

/// Checks the `DoNotSchedule` rules of `spec.topologySpreadConstraints`.
#[derive(Clone, Copy, Debug)]
pub struct TopologySpread;

impl PreFilter for TopologySpread {
    fn name(&self) -> &'static str {
        "PodTopologySpread"
    }

    fn pre_filter<'a>(&self, pod: &'a PodInfo, state: &'a ClusterState) -> Option<NodeFilter<'a>> {
        let rules = &pod.placement.spread;
        if rules.is_empty() {
            return None;
        }
        let policies = Demand::read(&pod.object).policies;
        let policies = policies.into_iter().chain(iter::repeat(NodePolicy::default()));
        let rules = rules.iter().zip(policies);
        let counted: Vec<DomainCounts<'a>> =
            rules.map(|(rule, policy)| count(rule, policy, pod, state)).collect();
        Some(Box::new(move |node| counted.iter().try_for_each(|counted| counted.filter(node))))
    }
}

/// The number of matching pods in each topology domain.
struct DomainCounts<'a> {
    rule: &'a SpreadRule,
    pods: BTreeMap<&'a str, i64>,
    fewest: i64,
    /// 1 if the pod itself matches.
    more: i64,
}

fn count<'a>(
    rule: &'a SpreadRule,
    policy: NodePolicy,
    pod: &PodInfo,
    state: &'a ClusterState,
) -> DomainCounts<'a> {
    let alike = |other: &PodInfo| {
        let labels = &other.object.metadata.labels;
        other.key.namespace == pod.key.namespace
            && !other.is_leaving()
            && rule.pods.as_ref().is_some_and(|pods| pods.matches_map(labels))
    };
    let mut pods = BTreeMap::new();
    let accepts = |filter: &dyn Filter, node: &NodeInfo| filter.filter(pod, node).is_ok();
    // For each constraint, only nodes that have the labels of all constraints count.
    let eligible = |node: &&NodeInfo| {
        pod.placement.spread.iter().all(|rule| node.labels.contains_key(&rule.topology))
            && (!policy.affinity
                || accepts(&filters::NodeAffinity, node) && accepts(&filters::NodeSelector, node))
            && (!policy.taints || accepts(&filters::Taints, node))
    };
    for node in state.nodes.iter().filter(eligible) {
        let Some(value) = node.labels.get(&rule.topology) else { continue };
        let here = node.pods.iter().filter(|other| alike(other)).count();
        *pods.entry(value.as_str()).or_insert(0) += i64::try_from(here).unwrap_or(i64::MAX);
    }
    let fewest = match pods.len() < rule.least_domains {
        true => 0,
        false => pods.values().copied().min().unwrap_or(0),
    };
    DomainCounts { rule, pods, fewest, more: i64::from(alike(pod)) }
}

impl DomainCounts<'_> {
    fn filter(&self, node: &NodeInfo) -> Result<(), Refusal> {
        let refuse = |reason: &str| Err(Refusal(format!("node(s) didn't match {reason}")));
        let Some(value) = node.labels.get(&self.rule.topology) else {
            return refuse("pod topology spread constraints (missing required label)");
        };
        let here = self.pods.get(value.as_str()).copied().unwrap_or(0);
        match here + self.more - self.fewest > self.rule.most {
            true => refuse("pod topology spread constraints"),
            false => Ok(()),
        }
    }
}
