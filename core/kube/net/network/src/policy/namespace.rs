//! Evaluates the policies of one namespace: first all of them, and then only what a change affects.
//!
//! Changes spend what the last whole evaluation has left of the budget. When that is used up, everything is evaluated
//! again with a new one, so a policy is only ever cut by a whole evaluation.

use super::PodPolicy;
use super::budget::Budget;
use super::peers::{Key, NamedPorts, Peer};
use super::policies::Policy;
use super::read::{EGRESS, Expanded, INGRESS, combine, concerns};
use super::sources::Sources;
use quorate_resources::derived::Relation;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

/// Pods with their policies; `None` for a pod that no policy selects.
pub(super) type Evaluated = BTreeMap<Key, Option<Arc<PodPolicy>>>;
/// The numbers of a pod's expanded policies, and its named ports if they matter.
type Combination = (Vec<u64>, Option<NamedPorts>);

/// What has changed for a namespace.
#[derive(Debug, Default)]
pub(super) struct Stale {
    pub(super) policies: BTreeSet<Key>,
    /// The policies whose peers have changed.
    pub(super) rules: BTreeSet<Key>,
    pub(super) pods: BTreeSet<Key>,
}

/// What is kept between evaluations.
#[derive(Debug, Default)]
pub(super) struct NamespacePolicies {
    /// From policies to their pods.
    selected: Relation<Key, Key>,
    /// Each with a number that is never used again.
    expanded: BTreeMap<Key, (u64, Expanded)>,
    expansions: u64,
    /// Pods with the same policies and ports share the result, and the first pays for it.
    combined: BTreeMap<Combination, Weak<PodPolicy>>,
    expanding: Budget,
    combining: Budget,
    /// Whether everything was evaluated, and nothing cut.
    is_exact: bool,
}

impl NamespacePolicies {
    /// Returns the pods whose policy may have changed.
    pub(super) fn update(
        &mut self,
        namespace: &str,
        sources: &Sources,
        stale: &Stale,
    ) -> Evaluated {
        if self.is_exact
            && let Ok(pods) = self.evaluate(sources, stale)
            && is_uncut(&pods)
        {
            return pods;
        }
        let count = sources.peers().count();
        *self = Self {
            expanding: Budget::new(count),
            combining: Budget::new(count),
            ..Self::default()
        };
        let policies = sources.policies().by_namespace.get(namespace).cloned().collect();
        let (selected, others) =
            match self.evaluate(sources, &Stale { policies, ..Stale::default() }) {
                Ok(selected) => (selected, None),
                Err(policy) => (Evaluated::new(), Some(closed(namespace, sources, &policy))),
            };
        self.is_exact = others.is_none() && is_uncut(&selected);
        let mut pods: Evaluated = stale.pods.iter().map(|pod| (Arc::clone(pod), None)).collect();
        pods.extend(
            sources.peers().of(namespace).map(|pod| (Arc::clone(&pod.key), others.clone())),
        );
        pods.extend(selected);
        pods
    }

    /// The error is the object at which the budget ended before it was known who is isolated.
    fn evaluate(&mut self, sources: &Sources, stale: &Stale) -> Result<Evaluated, Key> {
        // Who is isolated comes first: rules that use up the budget must not widen that.
        let mut pods = self.select(sources, stale)?;
        for policy in stale.policies.iter().chain(&stale.rules) {
            self.expanded.remove(policy);
            pods.extend(self.selected.targets(policy).cloned());
        }
        let used: BTreeSet<Key> =
            pods.iter().flat_map(|pod| self.selected.sources(pod)).cloned().collect();
        for key in used {
            let policy: &Policy = &sources.policies().all[&key];
            self.expanded.entry(key).or_insert_with(|| {
                self.expansions += 1;
                let expanded = Expanded::new(policy, sources.peers(), &mut self.expanding);
                (self.expansions, expanded.unwrap_or_else(|| Expanded::cut(policy)))
            });
        }
        let mut evaluated = Evaluated::new();
        for key in pods {
            let policy = sources.pod(&key).and_then(|pod| self.combine(pod, sources));
            evaluated.insert(key, policy);
        }
        Ok(evaluated)
    }

    /// Updates which policies select which pods. Returns the changed pods, and those that changed policies had.
    fn select(&mut self, sources: &Sources, stale: &Stale) -> Result<BTreeSet<Key>, Key> {
        let mut selections = Vec::new();
        for key in &stale.policies {
            let pods = match sources.policies().all.get(key) {
                Some(policy) => sources.peers().subjects(policy, &mut self.expanding),
                None => Some(Vec::new()),
            };
            selections.push((key, pods.ok_or_else(|| Arc::clone(key))?));
        }
        let mut affected = stale.pods.clone();
        for (policy, pods) in selections {
            affected.extend(
                self.selected.set_targets(policy, pods.iter().map(|pod| Arc::clone(&pod.key))),
            );
        }
        for key in &stale.pods {
            let policies = match sources.pod(key) {
                Some(pod) => sources.policies().selecting(pod, &mut self.expanding),
                None => Some(Vec::new()),
            };
            self.selected.set_sources(key, policies.ok_or_else(|| Arc::clone(key))?);
        }
        Ok(affected)
    }

    fn combine(&mut self, pod: &Peer, sources: &Sources) -> Option<Arc<PodPolicy>> {
        let own = self.selected.sources(&pod.key).map(|policy| &self.expanded[policy]);
        let (numbers, own): (Vec<u64>, Vec<&Expanded>) =
            own.map(|(number, policy)| (*number, policy)).unzip();
        if own.is_empty() {
            return None;
        }
        let names_ports = own.iter().any(|policy| policy.names_ports);
        let combination = (numbers, if names_ports { Some(pod.ports.clone()) } else { None });
        if let Some(known) = self.combined.get(&combination).and_then(Weak::upgrade) {
            return Some(known);
        }
        // A pod keeps at most its former result and its new one alive.
        if self.combined.len() > 4 * sources.peers().of(pod.namespace()).len() {
            self.combined.retain(|_, policy| policy.strong_count() > 0);
        }
        let policy = Arc::new(combine(pod, &own, &mut self.combining));
        self.combined.insert(combination, Arc::downgrade(&policy));
        Some(policy)
    }
}

fn is_uncut(pods: &Evaluated) -> bool {
    pods.values().flatten().all(|policy| policy.too_large.is_none())
}

/// The policy of all pods of a namespace whose selectors exceed the budget.
fn closed(namespace: &str, sources: &Sources, too_large: &ObjectKey) -> Arc<PodPolicy> {
    let policies = sources.policies();
    let [ingress, egress] = [INGRESS, EGRESS].map(|direction| {
        let mut own = policies.by_namespace.get(namespace);
        own.any(|key| concerns(&policies.all[key].value, direction)).then(Vec::new)
    });
    Arc::new(PodPolicy { ingress, egress, allows_dns: false, too_large: Some(too_large.clone()) })
}
