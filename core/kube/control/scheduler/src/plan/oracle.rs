//! The rules between pods as Kubernetes defines them, without any index: what tests compare the planner with.

use crate::model::NamespaceLabels;
use crate::model::demand::Demand;
use crate::placement::PodTerm;
use crate::plugins::NodeCheck::{self, NodeAffinity, NodeSelector, Taints};
use crate::{NodeInfo, PodInfo};
use std::collections::BTreeMap;

pub(super) fn meets_affinity(nodes: &[NodeInfo], pod: &PodInfo, node: &NodeInfo) -> bool {
    let namespaces = NamespaceLabels::new();
    let others = || nodes.iter().flat_map(|host| host.pods.iter().map(move |it| (host, it)));
    let labelled = |host: &NodeInfo, term: &PodTerm| host.labels.contains_key(&term.topology);
    let beside = |host: &NodeInfo, term: &PodTerm| {
        labelled(host, term) && host.labels.get(&term.topology) == node.labels.get(&term.topology)
    };
    let repels = |host: &NodeInfo, one: &PodInfo, other: &PodInfo| {
        one.placement
            .apart
            .iter()
            .any(|term| beside(host, term) && term.matches(other, &namespaces))
    };
    let near = &pod.placement.near;
    let attracts = |other: &PodInfo| near.iter().all(|term| term.matches(other, &namespaces));
    let hosts = || others().filter(|(_, other)| attracts(other)).map(|(host, _)| host);
    let first = attracts(pod) && !hosts().any(|host| near.iter().any(|term| labelled(host, term)));
    near.iter().all(|term| first && labelled(node, term) || hosts().any(|host| beside(host, term)))
        && !others().any(|(host, other)| repels(host, pod, other) || repels(host, other, pod))
}

pub(super) fn meets_spread(nodes: &[NodeInfo], pod: &PodInfo, node: &NodeInfo) -> bool {
    let rules = &pod.placement.spread;
    rules.iter().zip(Demand::read(&pod.object).policies).all(|(rule, policy)| {
        let count = |other: &PodInfo| {
            let labels = &other.object.metadata.labels;
            let matches = rule.pods.as_ref().is_some_and(|pods| pods.matches_map(labels));
            i64::from(matches && other.key.namespace == pod.key.namespace && !other.is_leaving())
        };
        let mut domains = BTreeMap::<&String, i64>::new();
        for host in nodes {
            let passes = |filter: &NodeCheck| filter.filter(pod, host).is_ok();
            if rules.iter().all(|rule| host.labels.contains_key(&rule.topology))
                && (!policy.affinity || passes(&NodeAffinity) && passes(&NodeSelector))
                && (!policy.taints || passes(&Taints))
            {
                let here: i64 = host.pods.iter().map(|other| count(other)).sum();
                *domains.entry(&host.labels[&rule.topology]).or_default() += here;
            }
        }
        let fewest = domains.values().min().filter(|_| domains.len() >= rule.least_domains);
        node.labels.get(&rule.topology).is_some_and(|domain| {
            domains.get(domain).unwrap_or(&0) + count(pod) - fewest.unwrap_or(&0) <= rule.most
        })
    })
}
