//! The order in which a replica set deletes its pods. Pure.
//!
//! It is that of Kubernetes: pods of the lowest standing first. Among equal ones a pod of the node with the most pods
//! comes first, so that the others remain evenly spread; then those that became ready later, were restarted more
//! often, or are younger. A rollout asks again after every few pods, so the order is kept.

use super::plan::{Candidate, Phase};
use quorate_resources::derived::Multimap;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most important criteria: without a node, not running, not ready, lowest deletion cost.
type DeletionRank = (bool, Phase, bool, i64);
/// The first pod of a node, with the number of pods there.
type Head = (DeletionRank, Reverse<usize>, Arc<Rank>);

/// The place of a pod among those of its node.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    standing: DeletionRank,
    ready_since: Reverse<Option<String>>,
    restarts: Reverse<i64>,
    created: Reverse<Option<String>>,
    name: String,
    node: Option<String>,
}

/// The active pods of a set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DeletionOrder {
    by_name: BTreeMap<String, Arc<Rank>>,
    by_node: Multimap<Option<String>, Arc<Rank>>,
    heads: BTreeSet<Head>,
}

impl DeletionOrder {
    /// Adds or replaces a pod.
    pub(super) fn insert(&mut self, pod: Candidate) {
        self.remove(&pod.name);
        self.link(Arc::new(Rank {
            standing: (pod.node.is_some(), pod.phase, pod.ready, pod.deletion_cost),
            ready_since: Reverse(pod.ready_since),
            restarts: Reverse(pod.restarts),
            created: Reverse(pod.created),
            name: pod.name,
            node: pod.node,
        }));
    }

    pub(super) fn remove(&mut self, name: &str) {
        let Some(pod) = self.by_name.remove(name) else { return };
        self.remove_head(&pod);
        self.by_node.remove(&pod.node, &pod);
        self.heads.extend(self.head(&pod));
    }

    /// The names of the pods to delete first. They stay in the order, because their deletion may fail.
    pub(super) fn first(&mut self, count: usize) -> Vec<String> {
        let mut taken = Vec::new();
        while taken.len() < count
            && let Some((_, _, pod)) = self.heads.first().cloned()
        {
            self.remove(&pod.name);
            taken.push(pod);
        }
        let names = taken.iter().map(|pod| pod.name.clone()).collect();
        taken.into_iter().for_each(|pod| self.link(pod));
        names
    }

    fn link(&mut self, pod: Arc<Rank>) {
        self.remove_head(&pod);
        self.by_node.insert(pod.node.clone(), Arc::clone(&pod));
        self.heads.extend(self.head(&pod));
        self.by_name.insert(pod.name.clone(), pod);
    }

    /// The head of a pod's node.
    fn head(&self, pod: &Rank) -> Option<Head> {
        let mut pods = self.by_node.get(&pod.node);
        let count = pods.len();
        pods.next().map(|first| (first.standing, Reverse(count), Arc::clone(first)))
    }

    fn remove_head(&mut self, pod: &Rank) {
        if let Some(head) = self.head(pod) {
            self.heads.remove(&head);
        }
    }
}
