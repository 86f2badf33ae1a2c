//! The last steps of a pod that has a node: it is bound, or it loses the node.

use super::binding::{Batch, Binding, Write, Written};
use super::permits::{self, RejectedPod};
use super::state::SchedulerState;
use super::status::{self, PendingStatus, RETRYING};
use crate::framework::PodView;
use crate::model::entry::PodEntry;
use crate::planner::{FitError, FitErrorKind};
use crate::queue::Order;
use crate::{PodInfo, SchedulerProfile};
use quorate_kinds::Pod;
use quorate_reconcile::{EventRecorder, EventType};
use quorate_resources::pod::view;
use quorate_resources::{Change, Error, Kind};
use quorate_types::ObjectKey;
use std::sync::Arc;
use std::time::Duration;

/// Pause after no write at all succeeded.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl SchedulerState {
    /// Binds the pods that all plugins permit by now.
    pub(super) fn ask_permits(&mut self, batch: &mut Batch) {
        let profiles: Vec<&SchedulerProfile> =
            self.lanes.iter().map(|lane| &lane.planner.profile).collect();
        let (allowed, refused) = self.permits.ask(&profiles, &self.cluster, self.clock.now());
        batch.bindings.extend(allowed);
        for RejectedPod { binding, verdict, .. } in &refused {
            self.recorder.rejected(binding.lane, binding.timing, verdict, self.clock.now());
        }
        self.requeue_refused(refused);
    }

    /// Releases pods that do not get their nodes after all, and parks them.
    fn requeue_refused(&mut self, refused: Vec<RejectedPod>) {
        if refused.is_empty() {
            return;
        }
        let release = |RejectedPod { binding, verdict, again }: RejectedPod| {
            let (lane, failures) = (binding.lane, binding.failures);
            (lane, failures, self.release(binding), verdict, again)
        };
        let pods: Vec<_> = refused.into_iter().map(release).collect();
        // Wakes others first: resources that a pod releases are no reason to try that same pod
        // again.
        self.freed();
        let now = self.clock.now();
        for (lane, failures, pod, verdict, again) in pods {
            let Some(mut pod) = self.newest(lane, pod) else { continue };
            if verdict.has_panicked() {
                self.refused.insert(pod.info.key.clone());
            }
            Arc::make_mut(&mut pod).is_apart = self.refused.contains(&pod.info.key);
            let lane = &mut self.lanes[lane];
            let (unit, order) = (pod.unit(), Order::of(PodView::new(&pod), &lane.planner.profile));
            lane.queue.resume_backoff(unit, failures);
            lane.queue.park(unit, vec![(Arc::clone(&pod), order)], Arc::clone(&verdict), now);
            if again || verdict.has_panicked() {
                lane.queue.move_to_backoff(unit);
            }
            self.pending_statuses.push_back(PendingStatus::unschedulable(pod, &verdict));
        }
    }

    /// The newest version of a pod that was about to be bound; its changes were not followed
    /// meanwhile.
    fn newest(&self, lane: usize, pod: Arc<PodEntry>) -> Option<Arc<PodEntry>> {
        let newest = self.snapshot.object(&self.pods, &pod.info.key)?;
        if newest.metadata.resource_version == pod.info.object.metadata.resource_version {
            return Some(pod);
        }
        let info = PodInfo::decode(&newest)?.with_handler(&self.snapshot);
        Some(Arc::new(self.lanes[lane].planner.profile.read(info)))
    }

    /// Releases everything that was reserved for a pod.
    pub(super) fn release(&mut self, mut binding: Binding) -> Arc<PodEntry> {
        let key = binding.pod.info.key.clone();
        permits::unreserve(&self.lanes[binding.lane].planner.profile, &mut binding);
        self.binding.remove(&key);
        self.cluster.remove_pod(&key);
        self.revert_assumed(&binding.changes);
        binding.pod
    }

    /// Resets claims and volumes to what the cache shows, because the assumed changes were not
    /// written.
    pub(super) fn revert_assumed(&mut self, changes: &[Change]) {
        for change in changes {
            if let Change::Update { object, .. } = change {
                self.cluster.follow(&self.snapshot, &object.group_kind(), &object.key());
            }
        }
    }

    /// Applies the results of a batch.
    pub(super) fn settle(&mut self, written: Written, events: &EventRecorder) {
        let failed = written.failed;
        let now = self.clock.now();
        if failed {
            self.pause = Some(now + RETRY_DELAY);
        }
        let (mut refused, mut lost) = (Vec::new(), false);
        for (mut binding, result) in written.bindings {
            self.recorder.written(binding.lane, binding.timing, result.is_ok(), now);
            match result {
                Ok(()) => {
                    let object = Arc::clone(&binding.pod.info.object);
                    let key = &binding.pod.info.key;
                    let message = format!("Successfully assigned {key} to {}", binding.node);
                    events.event(object, EventType::Normal, "Scheduled", message);
                    permits::bound(&self.lanes[binding.lane].planner.profile, &mut binding);
                }
                Err(error) => {
                    refused.extend(self.not_bound(binding, &error, failed));
                    lost = true;
                }
            }
        }
        if lost {
            self.freed();
        }
        self.requeue_refused(refused);
        for (write, result) in written.others {
            match result {
                Ok(()) => status::record(write, events),
                Err(_) => self.not_written(write, failed),
            }
        }
    }

    /// Handles a failed binding: its reservations are released, and the pod is planned again.
    /// Returns the pod if it has to wait first.
    fn not_bound(
        &mut self,
        mut binding: Binding,
        error: &Error,
        failed: bool,
    ) -> Option<RejectedPod> {
        let key = binding.pod.info.key.clone();
        tracing::debug!(%key, %error, "cannot bind pod");
        if !self.binding.contains(&key) {
            // The cache has already shown the outcome.
            let profile = &self.lanes[binding.lane].planner.profile;
            match self.cluster.node_of(&key) {
                Some(_) => permits::bound(profile, &mut binding),
                None => permits::unreserve(profile, &mut binding),
            }
            return None;
        }
        let newest = self.snapshot.object(&self.pods, &key);
        let planned = binding.pod.info.object.metadata.resource_version;
        let is_new = newest.is_some_and(|newest| newest.metadata.resource_version != planned);
        let changed = (error.is_conflict() || error.is_not_found()) && concerns(error, &key);
        if failed || is_new || changed {
            self.release(binding);
            if failed || is_new {
                self.enter(&key);
            }
            // Otherwise the pod has changed, and the cache will deliver the change.
            return None;
        }
        self.refused.insert(key);
        let verdict = if error.is_conflict() {
            FitError::with_kind(FitErrorKind::InProgress, "Binding", format!("{RETRYING}: {error}"))
        } else {
            FitError::of("Binding", error.to_string())
        };
        Some(RejectedPod { binding, verdict, again: true })
    }

    /// Handles a status, a claim or an eviction that was not written.
    fn not_written(&mut self, write: Write, failed: bool) {
        match &write.change {
            // The victim stays. Pods that wait for its resources have to request the eviction
            // again.
            Change::Delete { .. } => self.freed(),
            // The status of a victim; its eviction was not written either.
            Change::UpdateStatus { object, .. } if view::spec(object).node_name().is_some() => {}
            _ if failed => self.unwritten.push_back(write),
            // The object has changed, and the cache will deliver the change.
            _ => {}
        }
    }
}

/// Whether an error is about this pod rather than about an object written along with it.
fn concerns(error: &Error, pod: &ObjectKey) -> bool {
    match error {
        Error::Conflict { kind, key, .. } | Error::NotFound { kind, key } => {
            *kind == Pod::group_kind() && key == pod
        }
        _ => false,
    }
}
