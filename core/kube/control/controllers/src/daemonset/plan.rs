//! Decides for each node which pods of a daemon set are created and deleted. Pure.
//!
//! Every node is planned independently. The number of nodes on which an update may act at the same
//! time is derived from totals over all nodes, see [`super::daemon_nodes`]: an update never leaves
//! more than `maxUnavailable` nodes without an available pod, or more than `maxSurge` nodes with
//! two pods.

use super::desired::ShouldRun;
use quorate_seams::Monotonic;
use quorate_types::{ObjectKey, Uid};
use std::collections::BTreeSet;

/// A pod of the set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Daemon {
    pub(super) key: ObjectKey,
    pub(super) uid: Option<Uid>,
    /// Its creation time.
    pub(super) created: Option<String>,
    /// The hash of its template.
    pub(super) hash: String,
    /// Whether that is the current one.
    pub(super) current: bool,
    /// Whether all its containers have ended.
    pub(super) ended: bool,
    /// Whether it is being deleted.
    pub(super) deleting: bool,
    /// The time since which it has been ready; `None` if it is not.
    pub(super) ready: Option<Monotonic>,
    /// Whether it has been ready for long enough.
    pub(super) available: bool,
}

/// The set's pods on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodePods {
    pub(super) wanted: ShouldRun,
    pub(super) pods: Vec<Daemon>,
}

/// How pods with a former template are replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Update {
    /// Only after a user has deleted them.
    OnDelete,
    /// The old pod is deleted before the new one is created.
    Exchange,
    /// The new pod is created before the old one is deleted.
    Surge,
}

/// The next step of an update on a node whose pod is available.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum UpdateStep {
    /// Delete the old pod.
    Delete(ObjectKey),
    /// Create the new pod.
    Create,
}

/// The changes planned for a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NodePlan {
    /// Whether a pod is created.
    pub(super) create: bool,
    /// The pods that are deleted.
    pub(super) delete: BTreeSet<ObjectKey>,
    /// Ended pods to delete; they are replaced with an increasing back-off.
    pub(super) ended: BTreeSet<ObjectKey>,
    /// Whether the node counts towards the limit of the update: it has no available pod or, with a
    /// surge, two.
    pub(super) disturbed: bool,
    /// The next step of the update, once its limit allows it.
    pub(super) turn: Option<UpdateStep>,
}

impl NodePlan {
    pub(super) fn of(node: &NodePods, update: Update) -> Self {
        let mut plan = Self::default();
        let staying = || node.pods.iter().filter(|pod| !pod.deleting);
        if node.wanted == ShouldRun::No {
            plan.delete.extend(staying().map(|pod| pod.key.clone()));
            return plan;
        }
        plan.ended.extend(staying().filter(|pod| pod.ended).map(|pod| pod.key.clone()));
        let running: Vec<&Daemon> = staying().filter(|pod| !pod.ended).collect();
        // Without a surge, a pod is created only once the former one is gone. An ended one must be
        // deleted first in any case, so that the back-off applies.
        let surges = update == Update::Surge;
        let vacant = if surges { staying().next().is_none() } else { node.pods.is_empty() };
        plan.create = node.wanted == ShouldRun::Yes && vacant;
        if surges {
            let (new, old): (Vec<&Daemon>, Vec<&Daemon>) =
                running.into_iter().partition(|pod| pod.current);
            plan.keep_oldest(new.clone());
            plan.keep_oldest(old.clone());
            plan.surge(node.wanted, &new, &old);
            return plan;
        }
        plan.keep_oldest(running.clone());
        if update == Update::Exchange {
            plan.exchange(node.wanted, &running);
        }
        plan
    }

    /// Whether the node needs changes that do not have to wait for the update's limit.
    pub(super) fn is_due(&self) -> bool {
        self.create || !self.delete.is_empty() || !self.ended.is_empty()
    }

    /// Keeps only the oldest of several pods on a node.
    fn keep_oldest(&mut self, mut pods: Vec<&Daemon>) {
        pods.sort_by_key(|pod| (&pod.created, &pod.key));
        self.delete.extend(pods.into_iter().skip(1).map(|pod| pod.key.clone()));
    }

    /// Deletes a pod with a former template: at once if the node has no available pod, otherwise
    /// when the update's limit allows it.
    fn exchange(&mut self, wanted: ShouldRun, running: &[&Daemon]) {
        if !running.iter().any(|pod| pod.available) {
            self.disturbed = wanted == ShouldRun::Yes;
            let old = running.iter().filter(|pod| !pod.current);
            self.delete.extend(old.map(|pod| pod.key.clone()));
        } else if let [pod] = running
            && !pod.current
        {
            self.turn = Some(UpdateStep::Delete(pod.key.clone()));
        }
    }

    /// Creates a new pod beside an old one, and deletes the old one when the new one is available.
    fn surge(&mut self, wanted: ShouldRun, new: &[&Daemon], old: &[&Daemon]) {
        match new.first() {
            Some(pod) if pod.available => {
                self.delete.extend(old.iter().map(|pod| pod.key.clone()));
            }
            Some(_) => self.disturbed = !old.is_empty(),
            None if old.is_empty() || wanted != ShouldRun::Yes => {}
            // The new pod has ended, and is replaced after the back-off.
            None if !self.ended.is_empty() => self.disturbed = true,
            // A node without an available pod does not count towards the surge.
            None if old.iter().all(|pod| !pod.available) => self.create = true,
            None => self.turn = Some(UpdateStep::Create),
        }
    }
}
