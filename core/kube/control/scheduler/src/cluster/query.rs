//! Which pods a rule of affinity or spreading is about.

use crate::model::NamespaceLabels;
use crate::model::entry::PodEntry;
use crate::placement::{PodTerm, SpreadRule};
use crate::signature::{Signature, Signer};
use quorate_resources::derived::SelectorIndex;
use quorate_types::{Requirement, Selector};
use std::borrow::Cow;
use std::collections::BTreeMap;

#[cfg(test)]
thread_local! {
    /// How often a pod was compared with a query.
    pub(crate) static COMPARISONS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// The pods that match all of some terms, whatever their topologies are.
#[derive(Debug)]
pub(crate) struct PodQuery<'t> {
    terms: Cow<'t, [PodTerm]>,
    includes_terminating: bool,
}

impl<'t> PodQuery<'t> {
    /// The scope of a query that is not about exactly one namespace.
    pub(super) const SEVERAL_NAMESPACES: &'static str = "*";

    pub(crate) fn all_of(terms: &'t [PodTerm]) -> Self {
        Self { terms: Cow::Borrowed(terms), includes_terminating: true }
    }

    pub(crate) fn of(term: &'t PodTerm) -> Self {
        Self::all_of(std::slice::from_ref(term))
    }

    /// The pods that a constraint counts: those of the same namespace that are not being deleted.
    pub(crate) fn spread(pod: &PodEntry, rule: &SpreadRule) -> Self {
        let term = PodTerm {
            topology: String::new(),
            pods: rule.pods.clone(),
            namespaces: [namespace(pod).to_owned()].into(),
            chosen: None,
        };
        Self { terms: Cow::Owned(vec![term]), includes_terminating: false }
    }

    pub(super) fn into_owned(self) -> PodQuery<'static> {
        let terms = Cow::Owned(self.terms.into_owned());
        PodQuery { terms, includes_terminating: self.includes_terminating }
    }

    pub(super) fn matches(&self, pod: &PodEntry, namespaces: &NamespaceLabels) -> bool {
        #[cfg(test)]
        COMPARISONS.set(COMPARISONS.get() + 1);
        (self.includes_terminating || !pod.info.is_leaving())
            && self.terms.iter().all(|term| term.matches(&pod.info, namespaces))
    }

    /// A scope and a selector that all matches have; `None` if nothing matches.
    pub(super) fn index_key(&self) -> Option<(&str, &Selector)> {
        let term = self.terms.first()?;
        let scope = match term.namespaces.first() {
            Some(only) if term.namespaces.len() == 1 && term.chosen.is_none() => only.as_str(),
            _ => Self::SEVERAL_NAMESPACES,
        };
        Some((scope, term.pods.as_ref()?))
    }

    /// The signature of the query, together with what the signer already has.
    pub(super) fn sign(&self, mut signer: Signer) -> Signature {
        signer.number(i64::from(self.includes_terminating));
        for term in &*self.terms {
            signer.count(term.namespaces.len());
            term.namespaces.iter().for_each(|namespace| signer.text(namespace));
            sign_selector(&mut signer, term.pods.as_ref());
            sign_selector(&mut signer, term.chosen.as_ref());
        }
        signer.signature()
    }
}

/// The signatures of queries, by the pods that they may match.
#[derive(Debug, Default)]
pub(super) struct QueryIndex(SelectorIndex<Signature>);

impl QueryIndex {
    pub(super) fn insert(&mut self, query: &PodQuery<'_>, signature: Signature) {
        if let Some((scope, selector)) = query.index_key() {
            self.0.insert(scope, selector, &signature);
        }
    }

    pub(super) fn remove(&mut self, query: &PodQuery<'_>, signature: Signature) {
        if let Some((scope, selector)) = query.index_key() {
            self.0.remove(scope, selector, &signature);
        }
    }

    pub(super) fn candidates(&self, pod: &PodEntry) -> Vec<Signature> {
        let scopes = [namespace(pod), PodQuery::SEVERAL_NAMESPACES].into_iter();
        scopes.flat_map(|scope| self.0.candidates(scope, labels(pod))).copied().collect()
    }
}

pub(super) fn namespace(pod: &PodEntry) -> &str {
    pod.info.key.namespace.as_deref().unwrap_or_default()
}

pub(super) fn labels(pod: &PodEntry) -> &BTreeMap<String, String> {
    &pod.info.object.metadata.labels
}

fn sign_selector(signer: &mut Signer, selector: Option<&Selector>) {
    let Some(selector) = selector else { return signer.optional(None) };
    signer.count(selector.requirements().len());
    for requirement in selector.requirements() {
        match requirement {
            Requirement::In(label, values) => {
                signer.text(label);
                signer.count(values.len());
                values.iter().for_each(|value| signer.text(value));
            }
            rare => signer.value(rare),
        }
    }
}
