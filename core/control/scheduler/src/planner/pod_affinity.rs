//! The plugin `InterPodAffinity`: affinity and anti-affinity between pods.

use super::anti_affinity::AntiAffinity;
use super::rule::{Kind, Rule};
use crate::cluster::{Cluster, Domains, PodRule, Selected};
use crate::entry::PodEntry;
use crate::placement::PodTerm;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Rules for required affinity. A pod counts if it matches all of the terms.
pub(crate) fn required(cluster: &Cluster, pod: &PodEntry) -> Vec<Rule> {
    let terms = &pod.info.placement.near;
    if terms.is_empty() {
        return Vec::new();
    }
    let all = |cluster: &Cluster, other: &PodEntry| {
        terms.iter().all(|term| term.matches(&other.info, &cluster.state))
    };
    let pods = cluster.selected(pod, PodRule::Affinity, |cluster| {
        let samples = cluster.classes.all().map(|class| &class.sample);
        samples
            .filter(|other| all(cluster, other))
            .map(|other| Selected::new(other, 1, ""))
            .collect()
    });
    let counts = |term: &PodTerm| {
        let domains = cluster.domains(&term.topology);
        let mut counts = vec![0; domains.count + 1];
        pods.iter().for_each(|pods| add(&mut counts, cluster, &domains, pods));
        counts.truncate(domains.count);
        (domains, counts)
    };
    let counted: Vec<(Arc<Domains>, Vec<i64>)> = terms.iter().map(counts).collect();
    // The first pod of a group with affinity to itself can run anywhere. Pods on nodes without the
    // label do not count.
    let itself = all(cluster, pod);
    let first = itself && counted.iter().all(|(_, counts)| counts.iter().all(|count| *count == 0));
    let rule =
        |(domains, counts)| Rule::new(Kind::Affinity { first }, domains, counts, i64::from(itself));
    counted.into_iter().map(rule).collect()
}

/// Rules for anti-affinity in both directions: the pod's own terms, and those of existing pods.
pub(crate) fn anti_affinity(cluster: &Cluster, pod: &PodEntry) -> Vec<AntiAffinity> {
    let terms = &pod.info.placement.apart;
    if terms.is_empty() && cluster.classes.with_terms().next().is_none() {
        return Vec::new();
    }
    let pods = cluster.selected(pod, PodRule::AntiAffinity, |cluster| {
        let of_others = matched_by(cluster, pod, |other| {
            other.info.placement.apart.iter().map(|term| (1, term)).collect()
        });
        let own = matching(cluster, terms.iter().map(|term| (1, term)));
        let mut found = [own, of_others].concat();
        // Pods with anti-affinity to each other match in both directions, but count once.
        found.sort_by(|a, b| (a.class, &a.topology).cmp(&(b.class, &b.topology)));
        found.dedup_by(|a, b| a.class == b.class && a.topology == b.topology);
        found
    });
    let mut labels: BTreeMap<&str, (Vec<usize>, bool)> = BTreeMap::new();
    for term in terms {
        let (_, own) = labels.entry(&term.topology).or_default();
        *own |= term.matches(&pod.info, &cluster.state);
    }
    for pods in &*pods {
        let domains = cluster.domains(&pods.topology);
        let class = cluster.classes.get(pods.class);
        let nodes = class.into_iter().flat_map(|class| class.nodes.iter());
        let (taken, _) = labels.entry(&pods.topology).or_default();
        taken.extend(nodes.map(|(node, _)| domains.of[cluster.position_of(node)]));
    }
    let rule = |(label, (taken, own))| AntiAffinity::new(cluster.domains(label), taken, own);
    labels.into_iter().map(rule).collect()
}

/// Rules for preferred affinity, in both directions. Required affinity terms of existing pods count
/// as preferences with weight 1 for pods that match them.
pub(crate) fn preferred(cluster: &Cluster, pod: &PodEntry, weight: i64) -> Vec<Rule> {
    let (near, preferred) = (&pod.info.placement.near, &pod.demand.preferred_pods);
    if near.is_empty() && preferred.is_empty() && cluster.classes.with_terms().next().is_none() {
        return Vec::new();
    }
    let mut found = ByLabel::new();
    let terms = preferred.iter().map(|(value, term)| (*value, term));
    for (value, term) in terms.clone() {
        let itself = i64::from(term.matches(&pod.info, &cluster.state));
        of_label(&mut found, cluster, &term.topology).2 += 2 * value * itself;
    }
    for term in near {
        if term.matches(&pod.info, &cluster.state) {
            // To the next pod of the group, this one is an existing pod with that term.
            of_label(&mut found, cluster, &term.topology).2 += 1;
        }
    }
    let pods = cluster.selected(pod, PodRule::PreferredAffinity, |cluster| {
        let of_others = matched_by(cluster, pod, |other| {
            let near = other.info.placement.near.iter().map(|term| (1, term));
            let preferred = &other.demand.preferred_pods;
            near.chain(preferred.iter().map(|(weight, term)| (*weight, term))).collect()
        });
        [matching(cluster, terms), of_others].concat()
    });
    for pods in &*pods {
        let (domains, counts, _) = of_label(&mut found, cluster, &pods.topology);
        add(counts, cluster, domains, pods);
    }
    let kind = Kind::PreferredAffinity { weight };
    let rule = |(domains, counts, own)| Rule::new(kind, domains, counts, own);
    found.into_values().map(rule).collect()
}

/// Adds pods to the counts of their domains.
fn add(counts: &mut [i64], cluster: &Cluster, domains: &Domains, pods: &Selected) {
    let class = cluster.classes.get(pods.class);
    for (node, count) in class.into_iter().flat_map(|class| class.nodes.iter()) {
        counts[domains.of[cluster.position_of(node)]] += count * pods.weight;
    }
}

/// The pods that one of the terms matches, each with the term's weight.
fn matching<'t>(
    cluster: &Cluster,
    terms: impl Iterator<Item = (i64, &'t PodTerm)>,
) -> Vec<Selected> {
    let terms: Vec<_> = terms.filter(|(_, term)| cluster.has_label(&term.topology)).collect();
    let mut found = Vec::new();
    for other in cluster.classes.all().map(|class| &class.sample).take_while(|_| !terms.is_empty())
    {
        let matching = terms.iter().filter(|(_, term)| term.matches(&other.info, &cluster.state));
        found.extend(by_topology(other, matching.copied()));
    }
    found
}

/// The pods on nodes with a term that matches the pod, each with the term's weight.
fn matched_by(
    cluster: &Cluster,
    pod: &PodEntry,
    terms: for<'p> fn(&'p PodEntry) -> Vec<(i64, &'p PodTerm)>,
) -> Vec<Selected> {
    let mut found = Vec::new();
    for other in cluster.classes.with_terms() {
        let matching = terms(other).into_iter().filter(|(_, it)| cluster.has_label(&it.topology));
        let matching = matching.filter(|(_, term)| term.matches(&pod.info, &cluster.state));
        found.extend(by_topology(other, matching));
    }
    found
}

/// A class once for each topology of the terms, with the sum of their weights.
fn by_topology<'t>(
    other: &PodEntry,
    terms: impl Iterator<Item = (i64, &'t PodTerm)>,
) -> Vec<Selected> {
    let mut weights: BTreeMap<&str, i64> = BTreeMap::new();
    for (weight, term) in terms {
        *weights.entry(&term.topology).or_default() += weight;
    }
    weights.into_iter().map(|(topology, weight)| Selected::new(other, weight, topology)).collect()
}

/// Counts by topology label, and what another pod of the group adds.
type ByLabel = BTreeMap<String, (Arc<Domains>, Vec<i64>, i64)>;

fn of_label<'m>(
    found: &'m mut ByLabel,
    cluster: &Cluster,
    label: &str,
) -> &'m mut (Arc<Domains>, Vec<i64>, i64) {
    found.entry(label.to_owned()).or_insert_with(|| {
        let domains = cluster.domains(label);
        let counts = vec![0; domains.count + 1];
        (domains, counts, 0)
    })
}
