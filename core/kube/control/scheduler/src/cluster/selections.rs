//! How many pods on each node match the queries that were asked lately.
//!
//! The first answer is a sum over classes. After that, each pod that comes or goes updates the answers that it is
//! part of, so the cost of planning does not grow with the number of different pods.

use super::classes::Classes;
use super::node_counts::NodeCounts;
use super::query::{PodQuery, QueryIndex};
use crate::model::NamespaceLabels;
use crate::model::entry::PodEntry;
use crate::signature::{Signature, Signer};
use std::collections::HashMap;
use std::sync::Arc;

/// All selections are dropped once this many counts were stored.
const CAPACITY: usize = 1_000_000;
/// What a query adds to that, besides its counts.
const QUERY_SIZE: usize = 100;
/// A selection is dropped when it was compared with this many pods since its last use.
const MAX_UNUSED_UPDATES: usize = 256;

/// The cached answers.
#[derive(Debug, Default)]
pub(super) struct Selections {
    all: HashMap<Signature, Selection>,
    index: QueryIndex,
    stored: usize,
}

#[derive(Debug)]
struct Selection {
    query: PodQuery<'static>,
    nodes: Arc<NodeCounts>,
    unused_updates: usize,
}

impl Selections {
    pub(super) fn get(
        &mut self,
        query: PodQuery<'_>,
        classes: &Classes,
        namespaces: &NamespaceLabels,
    ) -> Arc<NodeCounts> {
        let signature = query.sign(Signer::new());
        if let Some(known) = self.all.get_mut(&signature) {
            known.unused_updates = 0;
            return Arc::clone(&known.nodes);
        }
        let mut matching = classes.candidates(&query);
        matching.retain(|class| query.matches(&class.sample, namespaces));
        let nodes = Arc::new(NodeCounts::sum(matching.iter().map(|class| &class.nodes)));
        if self.stored >= CAPACITY {
            self.clear();
        }
        self.stored += QUERY_SIZE + nodes.iter().len();
        self.index.insert(&query, signature);
        let query = query.into_owned();
        self.all
            .insert(signature, Selection { query, nodes: Arc::clone(&nodes), unused_updates: 0 });
        nodes
    }

    /// Changes the counts of each selection that a pod matches.
    pub(super) fn update<T>(
        &mut self,
        pod: &PodEntry,
        namespaces: &NamespaceLabels,
        change: impl Fn(&mut NodeCounts) -> T,
    ) {
        for signature in self.index.candidates(pod) {
            let Some(selection) = self.all.get_mut(&signature) else { continue };
            selection.unused_updates += 1;
            if selection.unused_updates > MAX_UNUSED_UPDATES {
                self.index.remove(&selection.query, signature);
                self.all.remove(&signature);
            } else if selection.query.matches(pod, namespaces) {
                change(Arc::make_mut(&mut selection.nodes));
            }
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}
