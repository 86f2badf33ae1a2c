//! A term of a pod affinity or anti-affinity.

use super::{labels, with_own_values};
use crate::PodInfo;
use crate::model::NamespaceLabels;
use quorate_kinds::PodAffinityTerm;
use quorate_types::Selector;
use std::collections::{BTreeMap, BTreeSet};

/// Selects pods by namespace and labels. Two nodes are in the same topology domain if they have the same
/// value of the topology label.
#[derive(Clone, Debug)]
pub(crate) struct PodTerm {
    /// The topology label of nodes.
    pub(crate) topology: String,
    pub(crate) pods: Option<Selector>,
    pub(crate) namespaces: BTreeSet<String>,
    /// Selects further namespaces by their labels.
    pub(crate) chosen: Option<Selector>,
}

impl PodTerm {
    /// Reads a term of a pod in the namespace `own` with these labels.
    pub(crate) fn read(
        term: &PodAffinityTerm,
        own: &str,
        own_labels: &BTreeMap<String, String>,
    ) -> Self {
        let mut namespaces: BTreeSet<String> = term.namespaces.iter().flatten().cloned().collect();
        if namespaces.is_empty() && term.namespace_selector.is_none() {
            namespaces.insert(own.to_owned());
        }
        Self {
            topology: term.topology_key.clone(),
            pods: pods(term, own_labels),
            namespaces,
            chosen: labels(term.namespace_selector.as_ref()),
        }
    }

    /// Whether the term matches a pod.
    pub(crate) fn matches(&self, pod: &PodInfo, namespaces: &NamespaceLabels) -> bool {
        let namespace = pod.key.namespace.as_deref().unwrap_or_default();
        let chosen = || {
            let labels = namespaces.get(namespace);
            self.chosen
                .as_ref()
                .zip(labels)
                .is_some_and(|(chosen, labels)| chosen.matches_map(labels))
        };
        (self.namespaces.contains(namespace) || chosen())
            && self.pods.as_ref().is_some_and(|pods| pods.matches_map(&pod.object.metadata.labels))
    }
}

/// A selector for pods by their labels, some of which are compared with those of the pod that has
/// the term.
fn pods(term: &PodAffinityTerm, own: &BTreeMap<String, String>) -> Option<Selector> {
    let selector = labels(term.label_selector.as_ref());
    let alike = with_own_values(selector, "In", term.match_label_keys.as_ref(), own);
    with_own_values(alike, "NotIn", term.mismatch_label_keys.as_ref(), own)
}
