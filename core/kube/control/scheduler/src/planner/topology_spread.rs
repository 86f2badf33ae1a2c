//! The plugin `PodTopologySpread`: topology spread constraints.

use super::OwnPoints;
use super::rule::{ABSENT, Kind, Rule};
use super::siblings::Siblings;
use crate::PodInfo;
use crate::cluster::{ClusterState, Domains, NodeCounts, PodQuery};
use crate::model::demand::NodePolicy;
use crate::model::entry::PodEntry;
use crate::placement::SpreadRule;
use std::iter;
use std::sync::Arc;

/// Rules for the `DoNotSchedule` constraints.
pub(crate) fn required(cluster: &ClusterState, pod: &PodEntry, nodes: &[OwnPoints]) -> Vec<Rule> {
    let constraints = &pod.info.placement.spread;
    let policies = pod.demand.policies.iter().copied().chain(iter::repeat(NodePolicy::default()));
    let kind =
        |rule: &SpreadRule| Kind::Spread { most: rule.most, least_domains: rule.least_domains };
    constrained(cluster, pod, nodes, constraints.iter().zip(policies), kind)
}

/// Rules for the `ScheduleAnyway` constraints. Pods of a controller without any constraint are
/// spread over zones.
pub(crate) fn preferred(
    cluster: &ClusterState,
    pod: &PodEntry,
    nodes: &[OwnPoints],
    siblings: Option<&Siblings>,
    weight: i64,
) -> Vec<Rule> {
    let mut rules = Vec::new();
    let controller = siblings.and_then(Siblings::controller);
    if let Some(controller) = controller.filter(|_| pod.demand.soft_spread.is_empty()) {
        let (zones, counts) = cluster.by_zone(controller);
        if zones.count > 1 {
            rules.push(Rule::new(Kind::SoftSpread { weight }, zones, counts, 1));
        }
    }
    let soft = pod.demand.soft_spread.iter().map(|(rule, policy)| (rule, *policy));
    rules.extend(constrained(cluster, pod, nodes, soft, |_| Kind::SoftSpread { weight }));
    rules
}

pub(crate) fn matches(rule: &SpreadRule, pod: &PodInfo) -> bool {
    let selector = rule.pods.as_ref();
    selector.is_some_and(|selector| selector.matches_map(&pod.object.metadata.labels))
}

/// A rule for each constraint. Nodes that lack the label of any constraint count for none of them.
fn constrained<'r>(
    cluster: &ClusterState,
    pod: &PodEntry,
    nodes: &[OwnPoints],
    constraints: impl Iterator<Item = (&'r SpreadRule, NodePolicy)>,
    kind: impl Fn(&SpreadRule) -> Kind,
) -> Vec<Rule> {
    let constraints: Vec<(&SpreadRule, NodePolicy, Arc<Domains>)> =
        constraints.map(|(rule, policy)| (rule, policy, cluster.domains(&rule.topology))).collect();
    let incomplete: Vec<&Domains> = constraints
        .iter()
        .map(|(_, _, domains)| &**domains)
        .filter(|domains| !domains.is_complete)
        .collect();
    // Fast path: most pods have no node selector or affinity, and all nodes suit them.
    let chooses = !pod.info.node_selector.is_empty() || pod.info.placement.nodes.is_some();
    let rule = |constraint: &(&SpreadRule, NodePolicy, Arc<Domains>)| {
        let (rule, policy, domains) = constraint;
        let is_eligible = |(at, node): (usize, &OwnPoints)| {
            (!policy.affinity || node.selected)
                && (!policy.taints || node.tolerated)
                && incomplete.iter().all(|domains| domains.has(at))
        };
        let all = !(policy.taints || policy.affinity && chooses) && incomplete.is_empty();
        let eligible: Option<Vec<bool>> = match all || nodes.iter().enumerate().all(is_eligible) {
            true => None,
            false => Some(nodes.iter().enumerate().map(is_eligible).collect()),
        };
        let pods = cluster.selected(PodQuery::spread(pod, rule));
        let counts = alike(cluster, &pods, domains, eligible.as_deref());
        let own = i64::from(matches(rule, &pod.info));
        Rule::new(kind(rule), Arc::clone(domains), counts, own).only_on(eligible)
    };
    constraints.iter().map(rule).collect()
}

/// The number of these pods by domain; [`ABSENT`] for domains without an eligible node. Pods on
/// other nodes do not count. Without a list, all nodes are eligible.
fn alike(
    cluster: &ClusterState,
    pods: &NodeCounts,
    domains: &Domains,
    eligible: Option<&[bool]>,
) -> Vec<i64> {
    let first = if eligible.is_none() { 0 } else { ABSENT };
    let mut counts = vec![first; domains.count + 1];
    let listed = domains.of.iter().zip(eligible.unwrap_or_default());
    for (&domain, _) in listed.filter(|(_, eligible)| **eligible) {
        counts[domain] = 0;
    }
    for (node, count) in pods.iter() {
        let at = cluster.position_of(node);
        if eligible.is_none_or(|eligible| eligible[at]) {
            counts[domains.of[at]] += count;
        }
    }
    counts
}
