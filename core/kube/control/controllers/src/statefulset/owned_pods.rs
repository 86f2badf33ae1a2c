//! The pods of a stateful set, and totals over them.

use super::{claims, desired};
use crate::objects::pods;
use crate::objects::seconds::seconds;
use crate::workload::claim::{self, Claim};
use crate::workload::indexes::Indexes;
use crate::workload::pod_view::PodView;
use crate::workload::totals::{self, Totals};
use crate::workload::{owned, revision};
use quorate_kinds::StatefulSet;
use quorate_reconcile::Snapshot;
use quorate_resources::{Change, Object, Typed};
use quorate_seams::Monotonic;
use quorate_types::{Selector, Uid};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// The data needed to evaluate pods.
#[derive(Clone, Copy, Debug)]
pub(super) struct View<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) set: &'a Typed<StatefulSet>,
    pub(super) selector: &'a Selector,
    pub(super) now: Monotonic,
}

/// A pod that the set owns, adopts or releases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct OwnedPod {
    pub(super) uid: Option<Uid>,
    /// `None` while its owner still has to be changed.
    pub(super) ordinal: Option<i32>,
    /// Hash of its template.
    pub(super) hash: String,
    pub(super) is_deleting: bool,
    /// Whether all of its containers have ended.
    pub(super) has_ended: bool,
    /// The time since which it has been running and ready.
    pub(super) ready: Option<Monotonic>,
    /// Whether it has been ready for long enough to count as available.
    pub(super) is_available: bool,
    /// Whether its volume claims still have to be created or changed.
    pub(super) lacks_claims: bool,
}

/// The pods of one set, by name. The sets of indexes contain the ordinals of pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct OwnedPods {
    /// How long pods have to be ready before they count as available.
    minimum: Duration,
    pods: BTreeMap<String, OwnedPod>,
    pub(super) claimed: BTreeSet<String>,
    /// Ready pods that do not count as available yet, with the time since which they have been
    /// ready.
    fresh: BTreeSet<(Monotonic, String)>,
    pub(super) ready: usize,
    pub(super) available: usize,
    /// All pods.
    pub(super) taken: Indexes,
    /// Pods that are being deleted.
    pub(super) going: Indexes,
    /// Pods that have ended and are not being deleted.
    pub(super) ended: Indexes,
    /// Pods that do not serve: they are not available, or are being deleted.
    pub(super) down: Indexes,
    /// Pods whose volume claims still have to be created or changed.
    pub(super) lacking: Indexes,
    /// Pods that are not being deleted, by the hash of their template.
    pub(super) revisions: BTreeMap<String, Indexes>,
}

impl View<'_> {
    /// The ordinals that have a pod.
    pub(super) fn ordinals(&self) -> Range<i32> {
        let spec = &self.set.spec;
        let start = spec.ordinals.as_ref().and_then(|ordinals| ordinals.start).unwrap_or(0);
        start..start.saturating_add(spec.replicas.unwrap_or(1).max(0))
    }

    /// The name of the pod with this ordinal.
    pub(super) fn name(&self, ordinal: i32) -> String {
        desired::pod_name(&self.set.metadata().name, ordinal)
    }

    /// The pod with this ordinal, if it exists.
    pub(super) fn pod(&self, ordinal: i32) -> Option<Arc<Object>> {
        self.pods([&self.name(ordinal)]).pop()
    }

    /// The writes that adopt or release pods.
    pub(super) fn claims(&self, owned: &OwnedPods) -> Vec<Change> {
        let pods = self.pods(&owned.claimed);
        let change = |pod: &Arc<Object>| claim::change(self.claim(pod), &self.set.object, pod);
        pods.iter().filter_map(change).collect()
    }

    /// Whether to keep, adopt or release a pod. As in Kubernetes, a pod with a name that does not
    /// fit the set does not belong to it, whatever its labels are.
    fn claim(&self, pod: &Object) -> Claim {
        let is_named = self.ordinal(pod).is_some();
        match claim::claim(&self.set.object, self.selector, pod) {
            Claim::Adopt if !is_named => Claim::Ignore,
            Claim::Keep if !is_named => Claim::Release,
            claim => claim,
        }
    }

    fn ordinal(&self, pod: &Object) -> Option<i32> {
        desired::ordinal(&self.set.metadata().name, &pod.metadata.name)
    }

    /// The writes for the volume claims of a pod: they update owners, and create missing claims.
    pub(super) fn volume_claims(&self, pod: &Object, ordinal: i32) -> Vec<Change> {
        let is_leaving = !self.ordinals().contains(&ordinal);
        let mut changes = claims::owned(self.snapshot, self.set, pod, is_leaving);
        if !is_leaving && pods::is_active(pod) && pods::phase(pod) == "Pending" {
            changes.extend(claims::missing(self.snapshot, self.set, ordinal));
        }
        changes
    }

    fn minimum(&self) -> Duration {
        seconds(self.set.spec.min_ready_seconds.unwrap_or(0))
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

    fn candidates(&self) -> impl Iterator<Item = Arc<Object>> {
        owned::candidates(self.snapshot, &self.set.object, self.selector)
    }

    fn none(&self) -> OwnedPods {
        OwnedPods { minimum: self.minimum(), ..OwnedPods::default() }
    }

    /// The time since which a pod has been ready is taken from its last evaluation.
    fn evaluate(&self, pod: &Arc<Object>, before: Option<&OwnedPod>) -> Option<OwnedPod> {
        let claim = self.claim(pod);
        if claim == Claim::Ignore {
            return None;
        }
        let ordinal = self.ordinal(pod).filter(|_| claim == Claim::Keep);
        let known = before.filter(|known| known.uid == pod.metadata.uid);
        let since = known.and_then(|known| known.ready).unwrap_or(self.now);
        let is_ready = pods::phase(pod) == "Running" && pods::is_ready(self.snapshot, pod);
        let lacks = |ordinal: i32| !self.volume_claims(pod, ordinal).is_empty();
        Some(OwnedPod {
            uid: pod.metadata.uid.clone(),
            ordinal,
            hash: revision::hash_of(pod).to_owned(),
            is_deleting: pod.metadata.is_deleting(),
            has_ended: pods::is_terminal(pod),
            ready: is_ready.then_some(since),
            is_available: ordinal.is_some() && is_ready && since + self.minimum() <= self.now,
            lacks_claims: ordinal.is_some_and(lacks),
        })
    }
}

impl OwnedPods {
    /// Counts pods as available that have now been ready for long enough. Returns when the next one
    /// will be.
    pub(super) fn update_availability(&mut self, now: Monotonic) -> Option<Duration> {
        let available = self.fresh.iter().take_while(|(since, _)| *since + self.minimum <= now);
        let available: Vec<String> = available.map(|(_, name)| name.clone()).collect();
        for name in available {
            let pod = self.pods.get(&name).cloned();
            self.put(name, pod.map(|pod| OwnedPod { is_available: true, ..pod }));
        }
        self.fresh.first().map(|(since, _)| (*since + self.minimum) - now)
    }

    /// Records that the pod was deleted; it disappears once it has ended.
    pub(super) fn dismiss(&mut self, name: String) {
        let pod = self.pods.get(&name).cloned();
        self.put(name, pod.map(|pod| OwnedPod { is_deleting: true, ..pod }));
    }
}

impl Totals for OwnedPods {
    type Item = OwnedPod;

    fn items(&mut self) -> &mut BTreeMap<String, OwnedPod> {
        &mut self.pods
    }

    fn count(&mut self, name: &str, pod: &OwnedPod, adds: bool) {
        totals::file(&mut self.claimed, name.to_owned(), pod.ordinal.is_none(), adds);
        let Some(ordinal) = pod.ordinal else { return };
        totals::add(&mut self.ready, usize::from(pod.ready.is_some()), adds);
        totals::add(&mut self.available, usize::from(pod.is_available), adds);
        if let Some(since) = pod.ready {
            totals::file(&mut self.fresh, (since, name.to_owned()), !pod.is_available, adds);
        }
        let living = self.revisions.entry(pod.hash.clone()).or_default();
        for (ordinals, belongs) in [
            (&mut self.taken, true),
            (&mut self.going, pod.is_deleting),
            (&mut self.ended, pod.has_ended && !pod.is_deleting),
            (&mut self.down, !pod.is_available || pod.is_deleting),
            (&mut self.lacking, pod.lacks_claims),
            (living, !pod.is_deleting),
        ] {
            match (belongs, adds) {
                (true, true) => ordinals.insert(ordinal),
                (true, false) => ordinals.remove(ordinal),
                (false, _) => {}
            }
        }
        self.revisions.retain(|_, living| !living.is_empty());
    }
}

#[cfg(test)]
mod tests;
