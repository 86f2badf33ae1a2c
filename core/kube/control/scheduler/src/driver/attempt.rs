//! Looks for nodes for the next pods in the queue.

use super::binding::{Batch, Binding, Write};
use super::recorder::{Search, Timing};
use super::state::SchedulerState;
use super::status::{self, PendingStatus, UNSCHEDULABLE};
use super::{permits, span};
use crate::Nomination;
use crate::framework::PodView;
use crate::model::entry::PodEntry;
use crate::planner::{FitError, FitErrorKind, Outcome};
use crate::queue::Order;
use quorate_reconcile::EventRecorder;
use quorate_resources::{Change, timestamp};
use quorate_seams::Monotonic;
use std::collections::VecDeque;
use std::sync::Arc;

/// At most so many pending pods a second get a new reason in their status; the others keep the
/// first one.
pub(super) const STATUS_UPDATES_PER_SECOND: usize = 100;

/// The result for pods that were tried together. Nothing of it is written yet.
#[derive(Debug, Default)]
pub(super) struct Attempt {
    /// Pods that have a node, with everything they need there reserved.
    pub(super) reserved: Vec<Binding>,
    pub(super) waiting: Vec<Waiting>,
}

/// A pod that gets no node for now.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) pod: Arc<PodEntry>,
    pub(super) verdict: Arc<FitError>,
    /// The node on which pods are evicted for it; it already counts there.
    pub(super) nomination: Option<Nomination>,
    /// Writes that are needed before it can run there.
    pub(super) changes: Vec<Change>,
    /// Whether it is tried again even if nothing in the cluster changes.
    pub(super) again: bool,
}

impl Waiting {
    pub(super) fn new(pod: Arc<PodEntry>, verdict: Arc<FitError>) -> Self {
        Self { pod, verdict, nomination: None, changes: Vec::new(), again: false }
    }
}

impl SchedulerState {
    /// Looks for nodes for interchangeable pods, or for a gang.
    pub(super) fn attempt(
        &mut self,
        lane: usize,
        pods: Vec<Arc<PodEntry>>,
        events: &EventRecorder,
        batch: &mut Batch,
    ) {
        let Some(first) = pods.first().cloned() else { return };
        pods.iter().for_each(|pod| self.cluster.withdraw(&pod.info.key));
        batch.round.get_or_insert_with(span::schedule);
        let span = span::place(batch, &first, pods.len());
        let begun = self.clock.now();
        let mut attempt = span.in_scope(|| self.place_unit(lane, pods));
        self.count(lane, &mut attempt, begun);
        span::record_attempt(&span, &attempt);
        let Attempt { reserved, waiting } = attempt;
        if std::mem::take(&mut self.cluster.displaced) {
            self.freed();
        }
        if !reserved.is_empty() {
            self.lanes[lane].queue.settle(first.unit());
        }
        for binding in reserved.into_iter().map(Binding::with_write) {
            self.binding.insert(binding.pod.info.key.clone());
            if self.lanes[lane].planner.profile.has_plugins() {
                self.permits.add(binding);
            } else {
                batch.bindings.push(binding);
            }
        }
        self.park(lane, waiting, events, batch);
    }

    /// Adds the result of a search to the metrics.
    fn count(&mut self, lane: usize, attempt: &mut Attempt, begun: Monotonic) {
        let pods = attempt.reserved.len() + attempt.waiting.len();
        let search = Search::new(begun, self.clock.now(), pods);
        for binding in &mut attempt.reserved {
            binding.timing = self.recorder.placed(lane, &binding.pod.info.key, search);
        }
        let may_preempt = self.lanes[lane].planner.profile.enabled.preemption;
        for Waiting { pod, verdict, nomination, .. } in &attempt.waiting {
            self.recorder.unplaced(lane, &pod.info.key, search, verdict);
            let victims = nomination.as_ref().map_or(0, |found| found.victims.len());
            if victims > 0 || may_preempt && verdict.other.is_none() {
                self.recorder.preemption(victims);
            }
        }
    }

    /// Looks for a node for each pod, and reserves what it needs there.
    pub(super) fn place(&mut self, lane: usize, pods: Vec<Arc<PodEntry>>) -> Attempt {
        let mut attempt = Attempt::default();
        let mut pods = VecDeque::from(pods);
        while let Some(first) = pods.front().cloned() {
            let mut count = pods.iter().take_while(|pod| pod.group == first.group).count();
            if !first.info.placement.claims.is_empty() {
                // The volumes chosen for it decide where other pods with these claims can run.
                count = 1;
            }
            let run: Vec<Arc<PodEntry>> = pods.drain(..count).collect();
            for (pod, outcome) in self.lanes[lane].planner.place(&mut self.cluster, run) {
                match self.reserve(lane, pod, outcome) {
                    Ok(binding) => attempt.reserved.push(binding),
                    Err(waiting) => attempt.waiting.push(waiting),
                }
            }
            // If one of the interchangeable pods does not fit, none does.
            let last = attempt.waiting.last().filter(|last| last.pod.group == first.group);
            if let Some(verdict) = last.map(|last| Arc::clone(&last.verdict)) {
                let count = pods.iter().take_while(|pod| pod.group == first.group).count();
                let others = pods.drain(..count);
                let wait = |pod| Waiting::new(pod, Arc::clone(&verdict));
                attempt.waiting.extend(others.map(wait));
            }
        }
        attempt
    }

    /// Reserves everything that a pod needs on its node.
    fn reserve(
        &mut self,
        lane: usize,
        pod: Arc<PodEntry>,
        outcome: Outcome,
    ) -> Result<Binding, Waiting> {
        let (node, states) = match outcome {
            Outcome::Node { name, states } => (name, states),
            Outcome::Nowhere { verdict, nomination } => {
                return Err(Waiting { nomination, ..Waiting::new(pod, verdict) });
            }
        };
        let mut changes = Vec::new();
        if !pod.info.placement.claims.is_empty()
            && let Some(at) = self.cluster.position(&node)
        {
            let steps = self.cluster.volumes.steps(&pod.info, &self.cluster.nodes[at]);
            if steps.provisioning {
                // It keeps its place on the node until the volumes are provisioned.
                self.cluster.nominated.insert(pod.info.key.clone());
                let reason = status::PROVISIONING.to_owned();
                let verdict =
                    FitError::with_kind(FitErrorKind::InProgress, "VolumeBinding", reason);
                return Err(Waiting {
                    nomination: Some(Nomination { node, victims: Vec::new() }),
                    changes: steps.changes,
                    ..Waiting::new(pod, verdict)
                });
            }
            self.cluster.volumes.assume(&steps.changes);
            changes.extend(steps.changes);
        }
        let failures = self.lanes[lane].queue.failures(pod.unit());
        let mut binding = Binding {
            pod,
            node,
            lane,
            states,
            changes,
            failures,
            until: None,
            is_preempted: false,
            timing: Timing::default(),
        };
        match permits::reserve(&self.lanes[lane].planner.profile, &mut binding) {
            Ok(()) => Ok(binding),
            Err((plugin, why)) => {
                self.cluster.remove_pod(&binding.pod.info.key);
                self.revert_assumed(&binding.changes);
                Err(Waiting {
                    again: true,
                    ..Waiting::new(binding.pod, FitError::of(plugin, why.0))
                })
            }
        }
    }

    /// Parks pods, and adds the writes that make room for them to the batch.
    fn park(
        &mut self,
        lane: usize,
        waiting: Vec<Waiting>,
        events: &EventRecorder,
        batch: &mut Batch,
    ) {
        let Some(last) = waiting.last() else { return };
        let (unit, verdict) = (last.pod.unit(), Arc::clone(&last.verdict));
        let again = verdict.has_panicked() || waiting.iter().any(|it| it.again);
        let time = timestamp::format(self.clock.wall());
        let mut parked = Vec::with_capacity(waiting.len());
        for Waiting { pod, verdict, mut nomination, changes, .. } in waiting {
            batch.others.extend(changes.into_iter().map(Write::from));
            if let Some(nomination) = &mut nomination {
                // Pods that only wait for permission lose their nodes, and are not deleted.
                nomination.victims.retain(|victim| !self.permits.preempt(&victim.key));
                batch.evict(&pod.info, nomination, &self.snapshot, events, &time);
            }
            let is_new = status::reason(&pod.info).is_none() || nomination.is_some();
            let node = nomination.map(|found| found.node);
            let pending =
                PendingStatus { pod: Arc::clone(&pod), reason: UNSCHEDULABLE, verdict, node };
            if is_new || !pending.is_known() && self.may_update_status() {
                self.pending_statuses.push_back(pending);
            }
            let order = Order::of(PodView::new(&pod), &self.lanes[lane].planner.profile);
            parked.push((pod, order));
        }
        let queue = &mut self.lanes[lane].queue;
        let others = queue.park(unit, parked, Arc::clone(&verdict), self.clock.now());
        if again {
            queue.move_to_backoff(unit);
        }
        let others = others.into_iter().filter(|pod| status::reason(&pod.info).is_none());
        self.pending_statuses.extend(others.map(|pod| PendingStatus::unschedulable(pod, &verdict)));
    }
}
