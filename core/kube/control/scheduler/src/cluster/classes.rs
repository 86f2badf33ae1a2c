//! The pods on nodes, counted by what matters about them to other pods.

use super::node_counts::NodeCounts;
use super::node_ids::NodeId;
use super::query::{PodQuery, labels, namespace};
use crate::model::entry::PodEntry;
use crate::signature::Signature;
use quorate_resources::derived::LabelIndex;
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

/// All classes that have pods on nodes.
#[derive(Debug, Default)]
pub(crate) struct Classes {
    pub(super) all: BTreeMap<Signature, Class>,
    index: LabelIndex<Signature>,
}

impl Classes {
    pub(super) fn add(&mut self, pod: &Arc<PodEntry>, node: NodeId) {
        let class = self.all.entry(pod.class).or_insert_with(|| {
            self.index.insert(namespace(pod), labels(pod), &pod.class);
            Class { sample: Arc::clone(pod), nodes: NodeCounts::default() }
        });
        class.nodes.add(node);
    }

    pub(super) fn remove(&mut self, pod: &PodEntry, node: NodeId) {
        let Some(class) = self.all.get_mut(&pod.class) else { return };
        class.nodes.remove(node);
        if class.nodes.is_empty() {
            self.all.remove(&pod.class);
            self.index.remove(namespace(pod), labels(pod), &pod.class);
        }
    }

    pub(crate) fn get(&self, class: Signature) -> Option<&Class> {
        self.all.get(&class)
    }

    /// The classes that a query may match.
    pub(super) fn candidates(&self, query: &PodQuery<'_>) -> Vec<&Class> {
        let Some((scope, selector)) = query.index_key() else { return Vec::new() };
        let scopes = match scope {
            PodQuery::SEVERAL_NAMESPACES => self.index.scopes().map(String::as_str).collect(),
            _ => vec![scope],
        };
        let classes = scopes.into_iter().flat_map(|scope| self.index.candidates(scope, selector).1);
        classes.filter_map(|class| self.all.get(class)).collect()
    }
}
