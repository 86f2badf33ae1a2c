//! The pods of a job, and totals over them. Ended pods that were counted are left out, because
//! there may be very many.

use super::pod_counts::PodCounts;
use super::pods::{self, JobPod, PodState};
use super::{NAME_LABEL, release};
use crate::objects::pods::says_ready;
use crate::workload::claim::{self, Claim};
use crate::workload::indexes::Indexes;
use crate::workload::owned;
use crate::workload::pod_view::PodView;
use crate::workload::totals::{self, Totals};
use quorate_kinds::{Job, JobSpec};
use quorate_reconcile::{Snapshot, index};
use quorate_resources::{Change, Object, Typed};
use quorate_types::{ObjectKey, Selector, Uid};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The data needed to evaluate pods.
#[derive(Clone, Copy, Debug)]
pub(super) struct View<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) job: &'a Typed<Job>,
    pub(super) spec: &'a JobSpec,
    pub(super) selector: &'a Selector,
}

/// A pod that matters to its job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OwnedPod {
    state: PodState,
    /// Whether it has the finalizer, and so has not been counted.
    is_tracked: bool,
    /// Whether its owner or its finalizer still has to be changed.
    is_claimed: bool,
    is_ready: bool,
    may_run: bool,
    restarts: i64,
    index: Option<i32>,
    /// Whether no other pod may have its completion index.
    occupies: bool,
    /// How often pods of its completion index have failed.
    failures: i32,
    /// Whether it has failed, is not counted yet, and its completion index will be retried.
    is_retried: bool,
}

/// Failed pods that are not counted before another pod has replaced them: until then only they
/// record how often their completion indexes have failed. At most one for each index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AwaitingReplacement {
    pub(super) pods: BTreeSet<String>,
    /// The number of failures of each index.
    pub(super) failures: BTreeMap<i32, u32>,
}

/// The pods of one job, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct OwnedPods {
    pods: BTreeMap<String, OwnedPod>,
    pub(super) active: BTreeSet<String>,
    /// Pods that have ended and are not counted yet.
    pub(super) ended: BTreeSet<String>,
    /// Pods with the finalizer.
    pub(super) tracked: BTreeSet<String>,
    claimed: BTreeSet<String>,
    /// How many of the active pods are ready.
    pub(super) ready: usize,
    /// How many pods are being deleted and have not ended.
    pub(super) terminating: usize,
    /// The number of pods that may still be running, although they do not count as active.
    pub(super) ending: usize,
    /// The number of container restarts in active pods.
    pub(super) restarts: i64,
    /// How many of the active pods have no completion index.
    unplaced: usize,
    /// Completion indexes in use, with the pods that have them.
    places: BTreeSet<(i32, String)>,
    taken: Indexes,
    /// Completion indexes with the number of their failures.
    failures: BTreeSet<(i32, i32, String)>,
    /// The same for failed pods whose index will be retried.
    retried: BTreeSet<(i32, i32, String)>,
}

impl View<'_> {
    /// The writes that adopt or release pods, and those that remove the finalizers of a former
    /// job's pods.
    pub(super) fn claims(&self, owned: &OwnedPods) -> Vec<Change> {
        let job = &self.job.object;
        let change = |pod: &Arc<Object>| match claim::claim(job, self.selector, pod) {
            Claim::Adopt => {
                let mut object = pods::released(pod);
                object.metadata.owner_references.push(job.owner_reference());
                // The finalizer makes sure that the end of the pod is counted.
                object.metadata.finalizers.push(pods::TRACKING.to_owned());
                Some(Change::Update { object, old: Some(Arc::clone(pod)) })
            }
            Claim::Release => {
                let mut object = pods::released(pod);
                let is_ours = |uid: &Uid| Some(uid) == job.metadata.uid.as_ref();
                object.metadata.owner_references.retain(|reference| !is_ours(&reference.uid));
                Some(Change::Update { object, old: Some(Arc::clone(pod)) })
            }
            Claim::Ignore if is_stray(pod, &job.key(), Some(self.job)) => Some(release(pod)),
            Claim::Ignore | Claim::Keep => None,
        };
        self.pods(&owned.claimed).iter().filter_map(change).collect()
    }
}

impl PodView for View<'_> {
    type Pods = OwnedPods;

    fn snapshot(&self) -> &Snapshot {
        self.snapshot
    }

    fn workload(&self) -> &Object {
        &self.job.object
    }

    fn candidates(&self) -> impl Iterator<Item = Arc<Object>> {
        let job = &self.job.object;
        let kept = kept(self.snapshot, &job.key());
        owned::candidates(self.snapshot, job, self.selector).chain(kept)
    }

    fn evaluate(&self, pod: &Arc<Object>, _before: Option<&OwnedPod>) -> Option<OwnedPod> {
        let claim = claim::claim(&self.job.object, self.selector, pod);
        if claim == Claim::Ignore && !is_stray(pod, &self.job.object.key(), Some(self.job)) {
            return None;
        }
        let pod = JobPod::new(self.job, Arc::clone(pod));
        let is_active = pod.state == PodState::Active;
        let is_ending = !is_active && pod.may_run();
        let known = OwnedPod {
            state: pod.state,
            is_tracked: pod.tracked,
            is_claimed: claim != Claim::Keep,
            is_ready: is_active && says_ready(&pod.object),
            may_run: pod.may_run(),
            restarts: if is_active { pod.restarts() } else { 0 },
            index: pod.index,
            occupies: is_active || (is_ending && pods::replaces_late(self.job)),
            failures: pod.failures(self.job),
            is_retried: pod.tracked && pod.is_retried(self.job),
        };
        let is_remembered = known.index.is_some() && known.failures > 0;
        let matters = known.is_claimed || known.is_tracked || known.may_run || is_remembered;
        matters.then_some(known)
    }
}

/// Whether no job will remove the finalizer of a pod: its job is gone, was replaced by another of
/// the same name, or is being deleted without its pods.
pub(super) fn is_stray(pod: &Object, key: &ObjectKey, job: Option<&Typed<Job>>) -> bool {
    let owner = job.and_then(|job| job.object.metadata.uid.as_ref());
    let is_free = match pod.metadata.controller() {
        Some(own) => own.kind == "Job" && own.name == key.name && Some(&own.uid) != owner,
        None => {
            let named = pod.metadata.labels.get(NAME_LABEL).is_some_and(|name| *name == key.name);
            named && job.is_none_or(|job| job.object.metadata.is_deleting())
        }
    };
    is_free && pods::is_tracked(pod)
}

/// The pods of any job with this name that have the finalizer.
pub(super) fn kept(snapshot: &Snapshot, key: &ObjectKey) -> Vec<Arc<Object>> {
    let namespace = key.namespace.as_deref().unwrap_or_default();
    snapshot.objects_by(index::JOB, &index::job_key(namespace, &key.name))
}

impl OwnedPods {
    /// The failed pods that are not counted yet because their completion index has no other pod so
    /// far.
    pub(super) fn held(&self, job: &Job) -> AwaitingReplacement {
        let mut held = AwaitingReplacement::default();
        if self.retried.is_empty() {
            return held;
        }
        let pod_counts = PodCounts::stored(job);
        // The pod with the most failures comes first.
        for (index, failures, name) in self.retried.iter().rev() {
            let is_over = pod_counts.done.contains(*index) || pod_counts.lost.contains(*index);
            if is_over || held.failures.contains_key(index) || self.has_other(*index, name) {
                continue;
            }
            held.failures.insert(*index, u32::try_from(*failures).unwrap_or(0).max(1));
            held.pods.insert(name.clone());
        }
        held
    }

    /// Whether another pod has this completion index.
    fn has_other(&self, index: i32, name: &str) -> bool {
        let first = |index: i32| (index, String::new());
        let mut there = self.places.range(first(index)..first(index.saturating_add(1)));
        there.any(|(_, other)| other != name)
    }

    /// The active pods that are not needed, because their completion index is completed, failed,
    /// out of range or taken by another pod.
    pub(super) fn surplus(&self, completions: i32, pod_counts: &PodCounts) -> BTreeSet<String> {
        let (done, lost) = (&pod_counts.done, &pod_counts.lost);
        let is_crowded = i64::try_from(self.places.len()) != Ok(self.taken.len());
        let is_beyond = self.taken.last().is_some_and(|last| last >= completions);
        let is_over = self.taken.meets(done) || self.taken.meets(lost);
        if self.unplaced == 0 && !is_crowded && !is_beyond && !is_over {
            return BTreeSet::new();
        }
        let mut taken = BTreeSet::new();
        let mut is_needed = |name: &String| {
            let index = self.pods.get(name).and_then(|pod| pod.index);
            index.is_some_and(|index| {
                let is_open = !done.contains(index) && !lost.contains(index);
                is_open && index < completions && taken.insert(index)
            })
        };
        self.active.iter().filter(|name| !is_needed(name)).cloned().collect()
    }

    /// The lowest completion indexes that have no pod and need not wait, up to a limit, each with
    /// its number of failures.
    pub(super) fn free(
        &self,
        completions: i32,
        pod_counts: &PodCounts,
        waiting: &Indexes,
        most: usize,
    ) -> Vec<(i32, i32)> {
        let (mut free, mut index) = (Vec::new(), 0);
        while index < completions && free.len() < most {
            let taken = [&self.taken, &pod_counts.done, &pod_counts.lost, waiting];
            match taken.into_iter().filter_map(|set| set.run(index)).max() {
                Some(last) => index = last.saturating_add(1),
                None => {
                    free.push((index, self.failures(index)));
                    index += 1;
                }
            }
        }
        free
    }

    fn failures(&self, index: i32) -> i32 {
        let first = |index: i32| (index, 0, String::new());
        let all = self.failures.range(first(index)..first(index.saturating_add(1)));
        all.map(|(_, failures, _)| *failures).next_back().unwrap_or(0)
    }
}

impl Totals for OwnedPods {
    type Item = OwnedPod;

    fn items(&mut self) -> &mut BTreeMap<String, OwnedPod> {
        &mut self.pods
    }

    /// Pods whose owner still has to be changed do not belong to the job, or not yet.
    fn count(&mut self, name: &str, pod: &OwnedPod, adds: bool) {
        totals::file(&mut self.claimed, name.to_owned(), pod.is_claimed, adds);
        if pod.is_claimed {
            return;
        }
        let is_active = pod.state == PodState::Active;
        let has_ended = matches!(pod.state, PodState::Succeeded | PodState::Failed);
        for (total, counts) in [
            (&mut self.ready, pod.is_ready),
            (&mut self.terminating, pod.state == PodState::Terminating),
            (&mut self.ending, pod.may_run && !is_active),
            (&mut self.unplaced, is_active && pod.index.is_none()),
        ] {
            totals::add(total, usize::from(counts), adds);
        }
        self.restarts += if adds { pod.restarts } else { -pod.restarts };
        for (names, belongs) in [
            (&mut self.active, is_active),
            (&mut self.ended, has_ended && pod.is_tracked),
            (&mut self.tracked, pod.is_tracked),
        ] {
            totals::file(names, name.to_owned(), belongs, adds);
        }
        let Some(index) = pod.index else { return };
        let failed = (index, pod.failures, name.to_owned());
        totals::file(&mut self.retried, failed.clone(), pod.is_retried, adds);
        totals::file(&mut self.failures, failed, pod.failures > 0, adds);
        totals::file(&mut self.places, (index, name.to_owned()), pod.occupies, adds);
        let first = |index: i32| (index, String::new());
        match self.places.range(first(index)..).next() {
            Some((taken, _)) if *taken == index => self.taken.insert(index),
            _ => self.taken.remove(index),
        }
    }
}

#[cfg(test)]
mod tests;
