//! The pods on nodes, counted by what matters about them to other pods.
//!
//! Affinity and spreading ask "how many such pods are in this zone?". The answer is a sum over the
//! few matching classes instead of a walk over all pods.

use super::node_counts::NodeCounts;
use super::node_ids::NodeId;
use crate::entry::PodEntry;
use crate::signature::Signature;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Pods with the same namespace, labels and affinity terms.
#[derive(Clone, Debug)]
pub(crate) struct Class {
    /// One of them.
    pub(crate) sample: Arc<PodEntry>,
    /// How many there are on each node.
    pub(crate) nodes: NodeCounts,
}

/// One pod of each of some classes, which shows whether the class matches.
type Samples = BTreeMap<Signature, Arc<PodEntry>>;

/// All classes that have pods on nodes.
#[derive(Debug, Default)]
pub(crate) struct Classes {
    all: BTreeMap<Signature, Class>,
    by_namespace: BTreeMap<String, Samples>,
    /// Those with affinity or anti-affinity to other pods.
    with_terms: Samples,
}

impl Classes {
    /// Adds a pod. Returns whether it is the first of its class.
    pub(super) fn add(&mut self, pod: &Arc<PodEntry>, node: NodeId) -> bool {
        let mut is_first = false;
        let class = self.all.entry(pod.class).or_insert_with(|| {
            is_first = true;
            let samples = self.by_namespace.entry(namespace(pod).to_owned()).or_default();
            samples.insert(pod.class, Arc::clone(pod));
            if has_terms(pod) {
                self.with_terms.insert(pod.class, Arc::clone(pod));
            }
            Class { sample: Arc::clone(pod), nodes: NodeCounts::default() }
        });
        class.nodes.add(node);
        is_first
    }

    /// Removes a pod. Returns whether it was the last of its class.
    pub(super) fn remove(&mut self, pod: &PodEntry, node: NodeId) -> bool {
        let Some(class) = self.all.get_mut(&pod.class) else { return false };
        class.nodes.remove(node);
        if !class.nodes.is_empty() {
            return false;
        }
        self.all.remove(&pod.class);
        self.with_terms.remove(&pod.class);
        if let Some(classes) = self.by_namespace.get_mut(namespace(pod)) {
            classes.remove(&pod.class);
            if classes.is_empty() {
                self.by_namespace.remove(namespace(pod));
            }
        }
        true
    }

    pub(crate) fn get(&self, class: Signature) -> Option<&Class> {
        self.all.get(&class)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Class> {
        self.all.values()
    }

    /// One pod of each class in a namespace whose pods satisfy the predicate.
    pub(crate) fn in_namespace(
        &self,
        namespace: &str,
        is_meant: impl Fn(&PodEntry) -> bool,
    ) -> impl Iterator<Item = &Arc<PodEntry>> {
        let samples = self.by_namespace.get(namespace).into_iter().flatten();
        samples.map(|(_, sample)| sample).filter(move |sample| is_meant(sample))
    }

    /// One pod of each class with affinity or anti-affinity to other pods.
    pub(crate) fn with_terms(&self) -> impl Iterator<Item = &Arc<PodEntry>> {
        self.with_terms.values()
    }
}

fn namespace(pod: &PodEntry) -> &str {
    pod.info.key.namespace.as_deref().unwrap_or_default()
}

fn has_terms(pod: &PodEntry) -> bool {
    let rules = &pod.info.placement;
    !(rules.near.is_empty() && rules.apart.is_empty() && pod.demand.preferred_pods.is_empty())
}
