//! The pods of a replica set, and totals over them.

use super::deletion_order::DeletionOrder;
use super::desired;
use crate::objects::pods;
use crate::objects::seconds::seconds;
use crate::workload::cache::Version;
use crate::workload::claim::{self, Claim};
use crate::workload::owned;
use crate::workload::pod_view::PodView;
use crate::workload::totals::{self, Totals};
use quorate_kinds::ReplicaSet;
use quorate_reconcile::Snapshot;
use quorate_resources::{Change, Object, Typed};
use quorate_seams::Monotonic;
use quorate_types::{Selector, Uid};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The data needed to evaluate pods.
#[derive(Clone, Copy, Debug)]
pub(super) struct View<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) set: &'a Typed<ReplicaSet>,
    pub(super) selector: &'a Selector,
    pub(super) now: Monotonic,
}

/// A pod that the set owns, adopts or releases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OwnedPod {
    uid: Option<Uid>,
    /// Whether its owner still has to be changed.
    is_claimed: bool,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It counts as a replica.
    Active {
        /// Whether it has every label of the template.
        is_labeled: bool,
        /// The time since which it has been ready.
        ready: Option<Monotonic>,
    },
    Ended,
    Terminating,
    /// It no longer belongs to the set.
    Released,
}

/// The pods of one set, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct OwnedPods {
    /// How long pods have to be ready before they count as available.
    minimum: Duration,
    pods: BTreeMap<String, OwnedPod>,
    pub(super) active: usize,
    pub(super) labeled: usize,
    pub(super) ready: usize,
    pub(super) terminating: usize,
    pub(super) ended: BTreeSet<String>,
    claimed: BTreeSet<String>,
    /// Ready pods that do not count as available yet, with the time since which they have been
    /// ready.
    fresh: BTreeSet<(Monotonic, String)>,
    /// It exists once the set has had too many pods.
    order: Option<DeletionOrder>,
    /// The pods that have changed since `order` was used.
    unordered: BTreeSet<String>,
}

impl View<'_> {
    fn minimum(&self) -> Duration {
        seconds(self.set.spec.min_ready_seconds.unwrap_or(0))
    }

    /// The writes that adopt or release pods.
    pub(super) fn claims(&self, owned: &OwnedPods) -> Vec<Change> {
        let (set, pods) = (&self.set.object, self.pods(&owned.claimed));
        let change =
            |pod: &Arc<Object>| claim::change(claim::claim(set, self.selector, pod), set, pod);
        pods.iter().filter_map(change).collect()
    }

    /// The pods to delete first.
    pub(super) fn least_wanted(&self, owned: &mut OwnedPods, count: usize) -> Vec<Arc<Object>> {
        let mut changed = std::mem::take(&mut owned.unordered);
        if owned.order.is_none() {
            changed.extend(owned.pods.keys().cloned());
        }
        let order = owned.order.get_or_insert_default();
        changed.iter().for_each(|name| order.remove(name));
        changed.retain(|name| {
            owned.pods.get(name).is_some_and(|pod| matches!(pod.state, State::Active { .. }))
        });
        for pod in self.pods(&changed) {
            order.insert(desired::candidate(self.snapshot, &pod));
        }
        self.pods(&order.first(count))
    }

    /// Whether a pod has every label of the template, which may have more labels than the selector.
    fn is_fully_labeled(&self, pod: &Object) -> bool {
        let labels = self.set.object.pointer("/spec/template/metadata/labels");
        let mut labels = labels.and_then(Value::as_object).into_iter().flatten();
        labels
            .all(|(key, value)| pod.metadata.labels.get(key).map(String::as_str) == value.as_str())
    }
}

impl PodView for View<'_> {
    type Pods = OwnedPods;

    fn snapshot(&self) -> &Snapshot {
        self.snapshot
    }

    fn workload(&self) -> &Object {
        &self.set.object
    }

    /// The number of replicas is left out: it changes with each step of a rollout.
    fn version(&self) -> Version {
        let fields = ["/spec/selector", "/spec/minReadySeconds", "/spec/template/metadata/labels"];
        Version::of_fields(&self.set.object, &fields)
    }

    fn candidates(&self) -> impl Iterator<Item = Arc<Object>> {
        owned::candidates(self.snapshot, &self.set.object, self.selector)
    }

    fn none(&self) -> OwnedPods {
        OwnedPods { minimum: self.minimum(), ..OwnedPods::default() }
    }

    /// The time since which a pod has been ready is taken from its last evaluation.
    fn evaluate(&self, pod: &Arc<Object>, before: Option<&OwnedPod>) -> Option<OwnedPod> {
        let claim = claim::claim(&self.set.object, self.selector, pod);
        let state = match claim {
            Claim::Ignore => return None,
            Claim::Release => State::Released,
            Claim::Keep | Claim::Adopt if pods::is_active(pod) => {
                let known = before.filter(|known| known.uid == pod.metadata.uid);
                let since = known.and_then(OwnedPod::ready).unwrap_or(self.now);
                let ready = pods::is_ready(self.snapshot, pod).then_some(since);
                State::Active { is_labeled: self.is_fully_labeled(pod), ready }
            }
            Claim::Keep | Claim::Adopt if pod.metadata.is_deleting() => State::Terminating,
            Claim::Keep | Claim::Adopt => State::Ended,
        };
        let uid = pod.metadata.uid.clone();
        Some(OwnedPod { uid, is_claimed: claim != Claim::Keep, state })
    }
}

impl OwnedPod {
    fn ready(&self) -> Option<Monotonic> {
        match self.state {
            State::Active { ready, .. } => ready,
            _ => None,
        }
    }
}

impl OwnedPods {
    /// Records that the pod was deleted; it disappears once it has ended.
    pub(super) fn dismiss(&mut self, name: &str) {
        let pod = self.pods.get(name).cloned();
        let pod = pod.map(|pod| OwnedPod { state: State::Terminating, ..pod });
        self.put(name.to_owned(), pod);
    }

    /// The number of available pods, and when the next one will become available.
    pub(super) fn available(&mut self, now: Monotonic) -> (usize, Option<Duration>) {
        while self.fresh.first().is_some_and(|(since, _)| *since + self.minimum <= now) {
            self.fresh.pop_first();
        }
        let next = self.fresh.first().map(|(since, _)| (*since + self.minimum) - now);
        (self.ready - self.fresh.len(), next)
    }
}

impl Totals for OwnedPods {
    type Item = OwnedPod;

    fn items(&mut self) -> &mut BTreeMap<String, OwnedPod> {
        &mut self.pods
    }

    fn count(&mut self, name: &str, pod: &OwnedPod, adds: bool) {
        if self.unordered.len() > self.pods.len() {
            // Sorting all pods again is cheaper by now.
            self.order = None;
            self.unordered.clear();
        }
        if self.order.is_some() {
            self.unordered.insert(name.to_owned());
        }
        let (state, ready) = (pod.state, pod.ready());
        let is_labeled = matches!(state, State::Active { is_labeled: true, .. });
        for (total, counts) in [
            (&mut self.active, matches!(state, State::Active { .. })),
            (&mut self.labeled, is_labeled),
            (&mut self.ready, ready.is_some()),
            (&mut self.terminating, state == State::Terminating),
        ] {
            totals::add(total, usize::from(counts), adds);
        }
        totals::file(&mut self.ended, name.to_owned(), state == State::Ended, adds);
        totals::file(&mut self.claimed, name.to_owned(), pod.is_claimed, adds);
        if let Some(since) = ready {
            let may_be_fresh = !self.minimum.is_zero();
            totals::file(&mut self.fresh, (since, name.to_owned()), may_be_fresh, adds);
        }
    }
}

#[cfg(test)]
mod tests;
