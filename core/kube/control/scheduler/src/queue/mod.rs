//! The queue of pods without a node: ready to be scheduled, or parked until an event can help them.
//!
//! Interchangeable pods wait as one group, so that a hundred thousand pods that fit nowhere cost
//! one attempt and not a hundred thousand. The pods of a gang are a group too and are tried
//! together.
//!
//! Invariants: a pod is in at most one group; a parked group is tried again after its back-off once
//! an event can help it, and otherwise after [`MAX_UNSCHEDULABLE_DURATION`]; writing the status of a parked pod does not
//! make it ready; ready pods are sorted by [`Order`]; new pods wait for at most [`RETRY_BATCH_SIZE`] groups
//! that are tried again.

mod order;
mod tally;
mod unschedulable;

pub(crate) use order::Order;

use crate::cluster::ClusterEvent;
use crate::metrics::{Incoming, Lengths, QueueName};
use crate::model::entry::PodEntry;
use crate::planner::FitError;
use crate::signature::Signature;
use quorate_reconcile::Backoff;
use quorate_seams::Monotonic;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tally::Tally;
use unschedulable::UnschedulableGroups;

/// The shortest time between two attempts for the same pods; it doubles with each failure.
const BACKOFF: Backoff =
    Backoff { base: Duration::from_millis(100), limit: Duration::from_secs(10) };
/// After this time pods are tried again even without an event.
const MAX_UNSCHEDULABLE_DURATION: Duration = Duration::from_secs(300);
/// How many parked groups are tried again together.
const RETRY_BATCH_SIZE: usize = 16;
/// The event of the metrics that parks a pod after an attempt.
const ATTEMPT_FAILURE: &str = "ScheduleAttemptFailure";

/// Interchangeable pods, or those of a gang.
#[derive(Debug, Default)]
struct Group {
    pods: BTreeMap<Order, Arc<PodEntry>>,
    parked: Option<Parked>,
    /// Number of consecutive failed attempts.
    failures: u32,
}

#[derive(Debug)]
struct Parked {
    verdict: Arc<FitError>,
    /// End of the back-off: no attempt before.
    until: Monotonic,
    /// Time of the next attempt: the end of the back-off if an event can help, otherwise much
    /// later.
    due: Monotonic,
}

impl Group {
    fn queue(&self) -> QueueName {
        match &self.parked {
            None => QueueName::Active,
            Some(parked) if parked.until < parked.due => QueueName::Unschedulable,
            Some(_) => QueueName::Backoff,
        }
    }
}

/// The pending pods of one scheduler.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    groups: HashMap<Signature, Group>,
    /// The groups that are not parked, by their first pod.
    active: BTreeSet<(Order, Signature)>,
    /// The parked groups, by the time of their next attempt.
    due: BTreeSet<(Monotonic, Signature)>,
    unschedulable: UnschedulableGroups,
    /// No parked group is tried before this time.
    rest: Monotonic,
    pods: HashMap<ObjectKey, (Signature, Order)>,
    tally: Tally,
}

impl Queue {
    /// Adds or replaces a pod. If interchangeable pods are parked, it joins them, and their verdict
    /// is returned.
    pub(crate) fn put(&mut self, pod: Arc<PodEntry>, order: Order) -> Option<Arc<FitError>> {
        if let Some(group) = self.known_as(&pod, &order) {
            group.pods.insert(order, pod);
            return group.parked.as_ref().map(|parked| Arc::clone(&parked.verdict));
        }
        let event = if self.remove(&pod.info.key).is_some() { "PodUpdate" } else { "PodAdd" };
        let signature = pod.unit();
        self.pods.insert(pod.info.key.clone(), (signature, order.clone()));
        let group = self.groups.entry(signature).or_default();
        let first = group.pods.first_key_value().map(|(order, _)| order.clone());
        let in_gang = pod.gang.is_some();
        group.pods.insert(order.clone(), pod);
        self.tally.enter(group.queue(), event, 1);
        if let Some(parked) = &group.parked {
            let verdict = Arc::clone(&parked.verdict);
            if in_gang {
                // The gang may have been waiting for this pod.
                self.back_off(signature, event);
                return None;
            }
            return Some(verdict);
        }
        if first.as_ref().is_none_or(|first| order < *first) {
            first.map(|first| self.active.remove(&(first, signature)));
            self.active.insert((order, signature));
        }
        None
    }

    /// The group with a version of the pod that is the same to the scheduler, if that version is
    /// queued.
    fn known_as(&mut self, pod: &PodEntry, order: &Order) -> Option<&mut Group> {
        let (signature, known) = self.pods.get(&pod.info.key)?;
        let group = self.groups.get_mut(signature).filter(|_| *signature == pod.unit())?;
        let same = known == order && group.pods.get(order)?.is_like(&pod.info.object);
        same.then_some(group)
    }

    /// Removes a pod.
    pub(crate) fn remove(&mut self, key: &ObjectKey) -> Option<Arc<PodEntry>> {
        let (signature, order) = self.pods.remove(key)?;
        let group = self.groups.get_mut(&signature)?;
        let pod = group.pods.remove(&order);
        self.tally.leave(group.queue(), usize::from(pod.is_some()));
        if self.active.remove(&(order, signature))
            && let Some((next, _)) = group.pods.first_key_value()
        {
            self.active.insert((next.clone(), signature));
        }
        if group.pods.is_empty() {
            self.forget(signature);
        }
        pod
    }

    fn forget(&mut self, signature: Signature) {
        if let Some(parked) = self.groups.remove(&signature).and_then(|group| group.parked) {
            self.due.remove(&(parked.due, signature));
            self.unschedulable.remove(signature, &parked.verdict);
        }
    }

    /// The order of the next pod.
    pub(crate) fn first(&self) -> Option<&Order> {
        self.active.first().map(|(order, _)| order)
    }

    /// Takes the next pods: interchangeable ones up to the limit, or a whole gang. The caller must
    /// then call [`Queue::settle`] or [`Queue::park`].
    pub(crate) fn next(&mut self, limit: usize) -> Vec<Arc<PodEntry>> {
        let Some((_, signature)) = self.active.pop_first() else { return Vec::new() };
        // Stops where a pod of another group comes first.
        let other = self.active.first().map(|(order, _)| order.clone());
        let Some(group) = self.groups.get_mut(&signature) else { return Vec::new() };
        let mut taken = Vec::new();
        while let Some(entry) = group.pods.first_entry()
            && (entry.get().gang.is_some()
                || taken.is_empty()
                || taken.len() < limit && other.as_ref().is_none_or(|other| entry.key() < other))
        {
            let pod = entry.remove();
            self.pods.remove(&pod.info.key);
            taken.push(pod);
        }
        if let Some((next, _)) = group.pods.first_key_value() {
            self.active.insert((next.clone(), signature));
        }
        taken
    }

    /// Records that the pods returned by [`Queue::next`] got a node, or are about to.
    pub(crate) fn settle(&mut self, signature: Signature) {
        let Some(group) = self.groups.get_mut(&signature) else { return };
        group.failures = 0;
        if group.pods.is_empty() {
            self.forget(signature);
        }
    }

    /// The number of consecutive failed attempts for a group.
    pub(crate) fn failures(&self, signature: Signature) -> u32 {
        self.groups.get(&signature).map_or(0, |group| group.failures)
    }

    /// Restores the back-off that a group had before its pods got nodes, because they lost them
    /// again.
    pub(crate) fn resume_backoff(&mut self, signature: Signature, failures: u32) {
        let group = self.groups.entry(signature).or_default();
        group.failures = group.failures.max(failures);
    }

    /// Parks a group: these pods and all others in it, to which the verdict applies as well.
    /// Returns the others.
    pub(crate) fn park(
        &mut self,
        signature: Signature,
        pods: Vec<(Arc<PodEntry>, Order)>,
        verdict: Arc<FitError>,
        now: Monotonic,
    ) -> Vec<Arc<PodEntry>> {
        let group = self.groups.entry(signature).or_default();
        self.tally.leave(group.queue(), group.pods.len());
        if let Some((first, _)) = group.pods.first_key_value() {
            self.active.remove(&(first.clone(), signature));
        }
        if let Some(parked) = &group.parked {
            self.due.remove(&(parked.due, signature));
            self.unschedulable.remove(signature, &parked.verdict);
        } else {
            group.failures = group.failures.saturating_add(1);
        }
        let others = group.pods.values().cloned().collect();
        for (pod, order) in pods {
            self.pods.insert(pod.info.key.clone(), (signature, order.clone()));
            group.pods.insert(order, pod);
        }
        let until = now + BACKOFF.ceiling(group.failures);
        let due = now + MAX_UNSCHEDULABLE_DURATION;
        self.unschedulable.add(signature, &verdict);
        group.parked = Some(Parked { verdict, until, due });
        self.due.insert((due, signature));
        self.tally.enter(group.queue(), ATTEMPT_FAILURE, group.pods.len());
        others
    }

    /// Schedules another attempt, after the back-off, for the groups that an event can help.
    pub(crate) fn on_event(&mut self, event: ClusterEvent) {
        for signature in self.unschedulable.take(event) {
            self.back_off(signature, event.label());
        }
    }

    /// Schedules another attempt for a group after its back-off.
    pub(crate) fn move_to_backoff(&mut self, signature: Signature) {
        self.back_off(signature, ATTEMPT_FAILURE);
    }

    fn back_off(&mut self, signature: Signature, event: &'static str) {
        if let Some(group) = self.groups.get_mut(&signature)
            && let Some(parked) = &mut group.parked
            && parked.until < parked.due
        {
            self.due.remove(&(parked.due, signature));
            parked.due = parked.until;
            self.due.insert((parked.due, signature));
            self.tally.leave(QueueName::Unschedulable, group.pods.len());
            self.tally.enter(QueueName::Backoff, event, group.pods.len());
        }
    }

    /// How many pods wait, by what they wait for.
    pub(crate) fn lengths(&self) -> Lengths {
        self.tally.lengths(self.pods.len())
    }

    /// The pods that have entered a queue since the last call.
    pub(crate) fn take_incoming(&mut self) -> Incoming {
        std::mem::take(&mut self.tally.incoming)
    }

    /// When the next parked group is tried.
    pub(crate) fn next_due(&self) -> Option<Monotonic> {
        self.due.first().map(|(due, _)| self.rest.max(*due))
    }

    /// Delays all parked groups until a time, because retries had no success and new pods should
    /// get the time instead.
    pub(crate) fn rest(&mut self, until: Monotonic) {
        self.rest = until;
    }

    /// Makes a limited number of due groups ready, and returns how many.
    pub(crate) fn flush_backoff(&mut self, now: Monotonic) -> usize {
        for released in 0..RETRY_BATCH_SIZE {
            let due = self.due.first().copied().filter(|(due, _)| self.rest.max(*due) <= now);
            let Some((_, signature)) = due else { return released };
            self.due.pop_first();
            let Some(group) = self.groups.get_mut(&signature) else { continue };
            let was_woken = group.queue() == QueueName::Backoff;
            let event = if was_woken { "BackoffComplete" } else { "UnschedulableTimeout" };
            self.tally.leave(group.queue(), group.pods.len());
            self.tally.enter(QueueName::Active, event, group.pods.len());
            if let Some(parked) = group.parked.take() {
                self.unschedulable.remove(signature, &parked.verdict);
            }
            if let Some((first, _)) = group.pods.first_key_value() {
                self.active.insert((first.clone(), signature));
            }
        }
        RETRY_BATCH_SIZE
    }
}

#[cfg(test)]
mod tests;
