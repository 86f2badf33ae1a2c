//! Filter: affinity and anti-affinity between pods.

use crate::{ClusterState, NodeFilter, NodeInfo, PodInfo, PreFilter, Refusal};
use std::collections::BTreeSet;

/// Checks the required terms of `spec.affinity.podAffinity` and `podAntiAffinity`, and the anti-affinity
/// terms of existing pods.
#[derive(Clone, Copy, Debug)]
pub struct PodAffinity;

/// Topology domains: some values of one node label.
struct TopologyDomains<'a> {
    topology: &'a str,
    values: BTreeSet<&'a str>,
}

impl TopologyDomains<'_> {
    fn contains(&self, node: &NodeInfo) -> bool {
        node.labels.get(self.topology).is_some_and(|value| self.values.contains(value.as_str()))
    }
}

impl PreFilter for PodAffinity {
    fn name(&self) -> &'static str {
        "InterPodAffinity"
    }

    fn pre_filter<'a>(&self, pod: &'a PodInfo, state: &'a ClusterState) -> Option<NodeFilter<'a>> {
        let apart =
            pod.placement.apart.iter().map(|term| {
                area(&term.topology, state, |other: &PodInfo| term.matches(other, state))
            });
        let forbidden: Vec<TopologyDomains<'a>> = apart.chain(repelled(pod, state)).collect();
        let near = &pod.placement.near;
        // A pod counts if it matches all terms. The first pod of a group with affinity to itself
        // can run on any node that has the labels; pods on nodes without the labels do not count.
        let friend = |other: &PodInfo| near.iter().all(|term| term.matches(other, state));
        let wanted: Vec<TopologyDomains<'a>> =
            near.iter().map(|term| area(&term.topology, state, friend)).collect();
        let first = wanted.iter().all(|area| area.values.is_empty()) && friend(pod);
        if forbidden.is_empty() && wanted.is_empty() {
            return None;
        }
        let near = move |node: &NodeInfo, area: &TopologyDomains<'_>| {
            area.contains(node) || (first && node.labels.contains_key(area.topology))
        };
        Some(Box::new(move |node| {
            if !wanted.iter().all(|area| near(node, area)) {
                return Err(Refusal("node(s) didn't match pod affinity rules".to_owned()));
            }
            if forbidden.iter().any(|area| area.contains(node)) {
                return Err(Refusal("node(s) didn't match pod anti-affinity rules".to_owned()));
            }
            Ok(())
        }))
    }
}

/// The topology domains with pods that match.
fn area<'a>(
    topology: &'a str,
    state: &'a ClusterState,
    matches: impl Fn(&PodInfo) -> bool,
) -> TopologyDomains<'a> {
    let has = |node: &&NodeInfo| node.pods.iter().any(|pod| matches(pod));
    let values = state.nodes.iter().filter(has).filter_map(|node| node.labels.get(topology));
    TopologyDomains { topology, values: values.map(String::as_str).collect() }
}

/// The topology domains with pods whose anti-affinity excludes this one.
fn repelled<'a>(pod: &PodInfo, state: &'a ClusterState) -> Vec<TopologyDomains<'a>> {
    let mut areas = Vec::new();
    for node in state.nodes.iter().filter(|node| node.repelling > 0) {
        for term in node.pods.iter().flat_map(|other| &other.placement.apart) {
            if let Some(value) = node.labels.get(&term.topology)
                && term.matches(pod, state)
            {
                areas.push(TopologyDomains {
                    topology: &term.topology,
                    values: [value.as_str()].into(),
                });
            }
        }
    }
    areas
}
