//! The affinity terms of the pods on nodes, which also apply to the pods that they match. Equal terms are kept once,
//! however much their pods differ.

use super::node_counts::NodeCounts;
use super::node_ids::NodeId;
use super::query::{PodQuery, QueryIndex};
use crate::model::NamespaceLabels;
use crate::model::entry::PodEntry;
use crate::placement::PodTerm;
use crate::signature::{Signature, Signer};
use std::collections::HashMap;

/// The terms of all pods on nodes.
#[derive(Debug, Default)]
pub(crate) struct ExistingTerms {
    /// Required anti-affinity.
    pub(crate) repelling: Terms,
    /// Preferences, and required affinity with a weight of 1.
    pub(crate) weighted: Terms,
}

/// Terms with the same kind of effect.
#[derive(Debug, Default)]
pub(crate) struct Terms {
    all: HashMap<Signature, CountedTerm>,
    index: QueryIndex,
}

/// A term, and how often the pods of each node have it.
#[derive(Debug)]
pub(crate) struct CountedTerm {
    pub(crate) term: PodTerm,
    pub(crate) weight: i64,
    pub(crate) nodes: NodeCounts,
}

impl ExistingTerms {
    pub(super) fn add(&mut self, pod: &PodEntry, node: NodeId) {
        self.for_each(pod, |terms, term, weight| terms.add(term, weight, node));
    }

    pub(super) fn remove(&mut self, pod: &PodEntry, node: NodeId) {
        self.for_each(pod, |terms, term, weight| terms.remove(term, weight, node));
    }

    fn for_each(&mut self, pod: &PodEntry, change: impl Fn(&mut Terms, &PodTerm, i64)) {
        for term in &pod.info.placement.apart {
            change(&mut self.repelling, term, 1);
        }
        for term in &pod.info.placement.near {
            change(&mut self.weighted, term, 1);
        }
        for (weight, term) in &pod.demand.preferred_pods {
            change(&mut self.weighted, term, *weight);
        }
    }
}

impl Terms {
    /// Those that match a pod.
    pub(crate) fn matching(
        &self,
        pod: &PodEntry,
        namespaces: &NamespaceLabels,
    ) -> Vec<&CountedTerm> {
        let signatures = self.index.candidates(pod);
        let candidates = signatures.iter().filter_map(|signature| self.all.get(signature));
        candidates.filter(|counted| PodQuery::of(&counted.term).matches(pod, namespaces)).collect()
    }

    fn add(&mut self, term: &PodTerm, weight: i64, node: NodeId) {
        let signature = signature(term, weight);
        let counted = self.all.entry(signature).or_insert_with(|| {
            self.index.insert(&PodQuery::of(term), signature);
            CountedTerm { term: term.clone(), weight, nodes: NodeCounts::default() }
        });
        counted.nodes.add(node);
    }

    fn remove(&mut self, term: &PodTerm, weight: i64, node: NodeId) {
        let signature = signature(term, weight);
        let Some(counted) = self.all.get_mut(&signature) else { return };
        counted.nodes.remove(node);
        if counted.nodes.is_empty() {
            self.all.remove(&signature);
            self.index.remove(&PodQuery::of(term), signature);
        }
    }
}

fn signature(term: &PodTerm, weight: i64) -> Signature {
    let mut signer = Signer::new();
    signer.text(&term.topology);
    signer.number(weight);
    PodQuery::of(term).sign(signer)
}
