//! The ended pods, in the order in which they are deleted. Pure.

use crate::objects::pods;
use quorate_resources::Object;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};

/// Whether the pod was not evicted, and when it was created (RFC 3339): the lowest is deleted first.
type Rank = (bool, Option<String>);

/// The ended pods that are not being deleted.
#[derive(Debug, Default)]
pub(super) struct EndedPods {
    ranks: BTreeMap<ObjectKey, Rank>,
    order: BTreeSet<(Rank, ObjectKey)>,
}

impl EndedPods {
    /// Records the current state of a pod; `None` if it is gone.
    pub(super) fn note(&mut self, key: &ObjectKey, pod: Option<&Object>) {
        if let Some(rank) = self.ranks.remove(key) {
            self.order.remove(&(rank, key.clone()));
        }
        let Some(pod) = pod.filter(|pod| has_ended(pod)) else { return };
        let rank = (!is_evicted(pod), pod.metadata.creation_timestamp.clone());
        self.ranks.insert(key.clone(), rank.clone());
        self.order.insert((rank, key.clone()));
    }

    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    /// The pods to delete until only `kept` are left, up to a limit.
    pub(super) fn surplus(&self, kept: usize, most: usize) -> Vec<ObjectKey> {
        let count = self.len().saturating_sub(kept).min(most);
        self.order.iter().take(count).map(|(_, key)| key.clone()).collect()
    }
}

/// Whether a pod has ended and is not being deleted.
pub(super) fn has_ended(pod: &Object) -> bool {
    pods::is_terminal(pod) && !pod.metadata.is_deleting()
}

fn is_evicted(pod: &Object) -> bool {
    let reason = pod.pointer("/status/reason");
    pods::phase(pod) == "Failed" && reason.is_some_and(|reason| reason == "Evicted")
}
