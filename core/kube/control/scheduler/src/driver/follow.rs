//! Follows the changes of the cache.

use super::permits;
use super::state::{SchedulerState, read_bound};
use super::status::{self, GATED, PendingStatus, UNSCHEDULABLE};
use crate::PodInfo;
use crate::cluster::{ClusterEvent, ClusterState};
use crate::framework::PodView;
use crate::model::{bound_node, has_ended, scheduler_name};
use crate::planner::FitError;
use crate::queue::Order;
use crate::set_aside::working_on;
use quorate_reconcile::{CacheChange, Update};
use quorate_resources::{Object, timestamp};
use quorate_seams::bug;
use quorate_types::ObjectKey;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Whether a change matters to a scheduler whose profiles have these names.
pub(super) fn concerns(change: &CacheChange, profiles: &[String]) -> bool {
    let is_own = |pod: &Object| profiles.iter().any(|name| name == scheduler_name(pod));
    match change.kind.kind.as_str() {
        "Pod" => change.versions().any(|pod| bound_node(pod).is_some() || is_own(pod)),
        kind => kind == "RuntimeClass" || ClusterState::follows(&change.kind),
    }
}

impl SchedulerState {
    /// Applies an update of the cache to the scheduler's state.
    pub(super) fn follow(&mut self, update: &Update) {
        self.snapshot = update.snapshot.clone();
        let mut events = BTreeSet::new();
        for change in &*update.changes {
            let new = change.new.as_deref();
            let is_aside = new.is_some_and(|object| self.aside.has(object));
            if change.kind == self.pods && !is_aside {
                events
                    .extend(working_on(new, || self.follow_pod(&change.key, change.new.as_ref())));
            } else if ClusterState::follows(&change.kind) && !is_aside {
                let follow = || self.cluster.follow(&self.snapshot, &change.kind, &change.key);
                events.extend(working_on(new, follow));
            }
        }
        for event in events {
            self.lanes.iter_mut().for_each(|lane| lane.queue.on_event(event));
        }
    }

    pub(super) fn follow_pod(
        &mut self,
        key: &ObjectKey,
        new: Option<&Arc<Object>>,
    ) -> Option<ClusterEvent> {
        let Some(object) = new.filter(|object| !has_ended(object)) else {
            return self.leave(key);
        };
        match bound_node(object) {
            Some(_) if bug("scheduler-frees-terminating-pods") && object.metadata.is_deleting() => {
                self.leave(key)
            }
            Some(node) => self.is_bound(key, object, node),
            None if self.permits.is_outdated(key, object) => {
                // Plugins may wait for just this change, or refuse the node because of it.
                let left = self.leave(key);
                self.enter(key);
                left
            }
            None => self.enter(key),
        }
    }

    /// Handles a pod that is on a node, whether this scheduler bound it or not.
    fn is_bound(
        &mut self,
        key: &ObjectKey,
        object: &Arc<Object>,
        node: &str,
    ) -> Option<ClusterEvent> {
        self.refused.remove(key);
        self.recorder.forget(key);
        let planned = self.binding.remove(key);
        let there = self.cluster.node_of(key);
        if there.is_some()
            && there == self.cluster.position(node)
            && let Some(known) = self.cluster.pod(key)
            && (planned || known.is_like(object))
        {
            match known.relabelled(object) {
                Some(pod) => self.cluster.put_pod(Arc::new(pod), node),
                None => self.cluster.refresh_pod(key, object),
            }
            return planned.then_some(ClusterEvent::PodAdded);
        }
        let left = self.leave(key);
        let Some(pod) = PodInfo::decode(object) else { return left };
        self.cluster.put_pod(Arc::new(read_bound(&self.lanes, pod)), node);
        // A changed pod may request less than before.
        left.or(Some(ClusterEvent::PodAdded))
    }

    /// Handles an unbound pod that was added or has changed.
    pub(super) fn enter(&mut self, key: &ObjectKey) -> Option<ClusterEvent> {
        // The snapshot may already have a newer version; then another change follows.
        let object = self.snapshot.object(&self.pods, key)?;
        if bound_node(&object).is_some() || has_ended(&object) {
            return None;
        }
        if self.aside.has(&object) {
            self.unwritten
                .extend(status::set_aside(&object, &timestamp::format(self.clock.wall())));
            return None;
        }
        if self.binding.contains(key) {
            // If the pod has changed, the store refuses the binding, and the pod is queued again.
            return None;
        }
        if object.metadata.is_deleting() {
            return self.leave(key);
        }
        let name = scheduler_name(&object);
        let mut lanes = self.lanes.iter_mut();
        let lane = lanes.find(|lane| lane.planner.profile.name() == name)?;
        let again = self.last_decoded.as_ref().and_then(|last| last.again(&object));
        let info = match again {
            Some(info) => info,
            None => self.last_decoded.insert(PodInfo::decode(&object)?).clone(),
        };
        let mut pod = lane.planner.profile.read(info.with_handler(&self.snapshot));
        pod.is_apart = self.refused.contains(key);
        let pod = Arc::new(pod);
        if let Some(reason) = lane.planner.profile.gate(&pod) {
            lane.queue.remove(key);
            self.recorder.gate(key);
            let verdict = FitError::of("SchedulingGates", reason);
            let pending = PendingStatus { pod, reason: GATED, verdict, node: None };
            self.pending_statuses.push_back(pending);
            return None;
        }
        self.recorder.queue(key, &*self.clock);
        let order = Order::of(PodView::new(&pod), &lane.planner.profile);
        let verdict = lane.queue.put(Arc::clone(&pod), order)?;
        if status::reason(&pod.info) != Some((UNSCHEDULABLE, verdict.message().as_str())) {
            let nominated = self.cluster.node_of(key).map(|at| &self.cluster.nodes[at]);
            let node = nominated.map(|node| node.name.clone());
            let pending = PendingStatus { pod, reason: UNSCHEDULABLE, verdict, node };
            self.pending_statuses.push_back(pending);
        }
        None
    }

    /// Handles a pod that needs no node any more, or no longer has one.
    pub(super) fn leave(&mut self, key: &ObjectKey) -> Option<ClusterEvent> {
        self.lanes.iter_mut().for_each(|lane| drop(lane.queue.remove(key)));
        if let Some(mut binding) = self.permits.remove(key) {
            permits::unreserve(&self.lanes[binding.lane].planner.profile, &mut binding);
            self.revert_assumed(&binding.changes);
        }
        self.binding.remove(key);
        self.refused.remove(key);
        self.recorder.forget(key);
        self.cluster.nominated.remove(key);
        self.cluster.remove_pod(key).map(|_| ClusterEvent::PodRemoved)
    }
}
