//! The plugin `InterPodAffinity`: affinity and anti-affinity between pods.

use super::anti_affinity::AntiAffinity;
use super::rule::{Kind, Rule};
use crate::cluster::{ClusterState, Domains, NodeCounts, PodQuery};
use crate::model::entry::PodEntry;
use crate::placement::PodTerm;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Rules for required affinity. A pod counts if it matches all of the terms.
pub(crate) fn required(cluster: &ClusterState, pod: &PodEntry) -> Vec<Rule> {
    let terms = &pod.info.placement.near;
    if terms.is_empty() {
        return Vec::new();
    }
    let pods = cluster.selected(PodQuery::all_of(terms));
    let counts = |term: &PodTerm| {
        let domains = cluster.domains(&term.topology);
        let mut counts = vec![0; domains.count + 1];
        add(&mut counts, cluster, &domains, &pods, 1);
        counts.truncate(domains.count);
        (domains, counts)
    };
    let counted: Vec<(Arc<Domains>, Vec<i64>)> = terms.iter().map(counts).collect();
    // The first pod of a group with affinity to itself can run anywhere. Pods on nodes without the
    // label do not count.
    let itself = terms.iter().all(|term| term.matches(&pod.info, &cluster.namespaces));
    let first = itself && counted.iter().all(|(_, counts)| counts.iter().all(|count| *count == 0));
    let rule =
        |(domains, counts)| Rule::new(Kind::Affinity { first }, domains, counts, i64::from(itself));
    counted.into_iter().map(rule).collect()
}

/// Rules for anti-affinity in both directions: the pod's own terms, and those of existing pods.
pub(crate) fn anti_affinity(cluster: &ClusterState, pod: &PodEntry) -> Vec<AntiAffinity> {
    let occupied = |topology: &str, pods: &NodeCounts| -> Vec<usize> {
        let domains = cluster.domains(topology);
        pods.iter().map(|(node, _)| domains.of[cluster.position_of(node)]).collect()
    };
    let mut labels: BTreeMap<&str, (Vec<usize>, bool)> = BTreeMap::new();
    for term in &pod.info.placement.apart {
        let (taken, own) = labels.entry(&term.topology).or_default();
        *own |= term.matches(&pod.info, &cluster.namespaces);
        if cluster.has_label(&term.topology) {
            taken.extend(occupied(&term.topology, &cluster.selected(PodQuery::of(term))));
        }
    }
    for existing in cluster.terms.repelling.matching(pod, &cluster.namespaces) {
        let topology = &existing.term.topology;
        if cluster.has_label(topology) {
            labels.entry(topology).or_default().0.extend(occupied(topology, &existing.nodes));
        }
    }
    let rule = |(label, (taken, own))| AntiAffinity::new(cluster.domains(label), taken, own);
    labels.into_iter().map(rule).collect()
}

/// Rules for preferred affinity, in both directions. Required affinity terms of existing pods count
/// as preferences with weight 1 for pods that match them.
pub(crate) fn preferred(cluster: &ClusterState, pod: &PodEntry, weight: i64) -> Vec<Rule> {
    let mut found = ByLabel::new();
    for (value, term) in &pod.demand.preferred_pods {
        let (domains, counts, own) = of_label(&mut found, cluster, &term.topology);
        *own += 2 * value * i64::from(term.matches(&pod.info, &cluster.namespaces));
        if cluster.has_label(&term.topology) {
            add(counts, cluster, domains, &cluster.selected(PodQuery::of(term)), *value);
        }
    }
    for term in &pod.info.placement.near {
        if term.matches(&pod.info, &cluster.namespaces) {
            // To the next pod of the group, this one is an existing pod with that term.
            of_label(&mut found, cluster, &term.topology).2 += 1;
        }
    }
    for existing in cluster.terms.weighted.matching(pod, &cluster.namespaces) {
        if cluster.has_label(&existing.term.topology) {
            let (domains, counts, _) = of_label(&mut found, cluster, &existing.term.topology);
            add(counts, cluster, domains, &existing.nodes, existing.weight);
        }
    }
    let kind = Kind::PreferredAffinity { weight };
    let rule = |(domains, counts, own)| Rule::new(kind, domains, counts, own);
    found.into_values().map(rule).collect()
}

/// Adds pods to the counts of their domains.
fn add(
    counts: &mut [i64],
    cluster: &ClusterState,
    domains: &Domains,
    pods: &NodeCounts,
    weight: i64,
) {
    for (node, count) in pods.iter() {
        counts[domains.of[cluster.position_of(node)]] += count * weight;
    }
}

/// Counts by topology label, and what another pod of the group adds.
type ByLabel = BTreeMap<String, (Arc<Domains>, Vec<i64>, i64)>;

fn of_label<'m>(
    found: &'m mut ByLabel,
    cluster: &ClusterState,
    label: &str,
) -> &'m mut (Arc<Domains>, Vec<i64>, i64) {
    found.entry(label.to_owned()).or_insert_with(|| {
        let domains = cluster.domains(label);
        let counts = vec![0; domains.count + 1];
        (domains, counts, 0)
    })
}
