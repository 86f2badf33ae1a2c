//! The affinity and topology spread constraints of a pod.
//!
//! They are read once for each pod. Invalid terms match nothing; validation rejects them before they are
//! stored.

mod node_term;
mod pod_term;
mod spread;

pub(crate) use node_term::NodeTerm;
pub(crate) use pod_term::PodTerm;
pub(crate) use spread::SpreadRule;

use quorate_kinds::{LabelSelector, NodeSelector, PodSpec, label_selector};
use quorate_resources::{Object, pod};
use quorate_types::Selector;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The placement rules of a pod.
#[derive(Clone, Debug, Default)]
pub(crate) struct Placement {
    /// Required node affinity: one of the terms must match the node. `None` if there is no such rule.
    pub(crate) nodes: Option<Vec<NodeTerm>>,
    /// Preferred node affinity, with weights from 1 to 100.
    pub(crate) preferred_nodes: Vec<(i64, NodeTerm)>,
    /// Required pod affinity: each term must match a pod in the same topology domain.
    pub(crate) near: Vec<PodTerm>,
    /// Required pod anti-affinity: no term may match a pod in the same topology domain.
    pub(crate) apart: Vec<PodTerm>,
    /// Topology spread constraints.
    pub(crate) spread: Vec<SpreadRule>,
    /// Persistent volume claims.
    pub(crate) claims: Vec<String>,
}

impl Placement {
    pub(crate) fn read(spec: &PodSpec, object: &Object) -> Self {
        let namespace = object.metadata.namespace.as_deref().unwrap_or_default();
        let labels = &object.metadata.labels;
        let affinity = spec.affinity.clone().unwrap_or_default();
        let nodes = affinity.node_affinity.unwrap_or_default();
        let preferred = nodes.preferred_during_scheduling_ignored_during_execution;
        let preferred = preferred.into_iter().flatten();
        let near = affinity.pod_affinity.unwrap_or_default();
        let apart = affinity.pod_anti_affinity.unwrap_or_default();
        let terms = |terms: Option<Vec<quorate_kinds::PodAffinityTerm>>| {
            let read = |term| PodTerm::read(&term, namespace, labels);
            terms.into_iter().flatten().map(read).collect()
        };
        let required = nodes.required_during_scheduling_ignored_during_execution;
        Self {
            nodes: required.as_ref().map(node_terms),
            preferred_nodes: preferred
                .map(|term| (i64::from(term.weight), NodeTerm::read(&term.preference)))
                .collect(),
            near: terms(near.required_during_scheduling_ignored_during_execution),
            apart: terms(apart.required_during_scheduling_ignored_during_execution),
            spread: SpreadRule::of(spec, labels),
            claims: pod::claims(object).map(Cow::into_owned).collect(),
        }
    }
}

/// The terms of a node selector.
pub(crate) fn node_terms(selector: &NodeSelector) -> Vec<NodeTerm> {
    selector.node_selector_terms.iter().map(NodeTerm::read).collect()
}

/// Adds a condition to a selector for each of `keys` that the pod itself has as a label: `In` for
/// `matchLabelKeys`, `NotIn` for `mismatchLabelKeys`.
fn with_own_values(
    selector: Option<Selector>,
    operator: &str,
    keys: Option<&Vec<String>>,
    own: &BTreeMap<String, String>,
) -> Option<Selector> {
    let present = keys.into_iter().flatten().filter_map(|key| Some((key, own.get(key)?)));
    present.fold(selector, |selector, (key, value)| {
        selector?.and_expression(key, operator, std::slice::from_ref(value)).ok()
    })
}

/// A label selector. `None`, which matches no pod, if it is missing or invalid.
pub(crate) fn labels(selector: Option<&LabelSelector>) -> Option<Selector> {
    label_selector(selector?).ok()
}
