//! The steps of the scheduler's loop, without its writes and without time.

use super::attempt::{Attempt, Waiting};
use super::permits::RejectedPod;
use super::state::SchedulerState;
use crate::cluster::ClusterState;
use crate::model::entry::PodEntry;
use crate::planner::FitError;
use crate::{Nomination, SchedulerProfile};
use quorate_reconcile::Snapshot;
use quorate_seams::{ManualClock, Monotonic};
use std::collections::HashMap;
use std::sync::Arc;

/// What would become of a pod.
#[derive(Clone, Debug)]
pub(crate) enum Placed {
    Bound(String),
    Pending(Arc<FitError>, Option<Nomination>),
    /// It keeps its node while it waits for a plugin's permission.
    Reserved,
}

impl Placed {
    pub(crate) const RESERVED: &str = "waiting for a plugin's permission";
}

/// Pods are told apart by their addresses, because tests need not give them different names.
pub(crate) struct DryRun<'p> {
    state: SchedulerState,
    pods: &'p [Arc<PodEntry>],
    placed: HashMap<*const PodEntry, Placed>,
}

impl<'p> DryRun<'p> {
    /// Tries each pod once, in this order. A gang is tried with its first pod.
    pub(crate) fn new(
        profile: &SchedulerProfile,
        cluster: ClusterState,
        snapshot: Snapshot,
        pods: &'p [Arc<PodEntry>],
    ) -> Self {
        let state = SchedulerState::over(
            cluster,
            snapshot,
            std::slice::from_ref(profile),
            ManualClock::new(),
        );
        let mut run = Self { state, pods, placed: HashMap::with_capacity(pods.len()) };
        run.pass(pods.to_vec());
        run
    }

    /// Tries the pods that fit nowhere again, for as long as that helps one of them.
    pub(crate) fn retry(&mut self) {
        let mut before = usize::MAX;
        loop {
            let lacks_node = |pod: &&Arc<PodEntry>| matches!(&self.placed[&Arc::as_ptr(pod)], Placed::Pending(why, None) if why.other.is_none() || pod.gang.is_some());
            let pods: Vec<_> = self.pods.iter().filter(lacks_node).cloned().collect();
            if pods.len() >= std::mem::replace(&mut before, pods.len()) {
                return;
            }
            self.pass(pods);
        }
    }

    /// The cluster afterwards, and the result for each pod.
    pub(crate) fn finish(self) -> (ClusterState, Vec<Placed>) {
        (
            self.state.cluster,
            self.pods.iter().map(|pod| self.placed[&Arc::as_ptr(pod)].clone()).collect(),
        )
    }

    fn pass(&mut self, pods: Vec<Arc<PodEntry>>) {
        let Self { state, placed, .. } = self;
        let profile = state.lanes[0].planner.profile.clone();
        let mut note =
            |pod: &Arc<PodEntry>, result: Placed| drop(placed.insert(Arc::as_ptr(pod), result));
        let (mut units, mut gangs) = (Vec::<Vec<Arc<PodEntry>>>::new(), HashMap::new());
        for pod in pods {
            if let Some(reason) = profile.gate(&pod) {
                note(&pod, Placed::Pending(FitError::of("SchedulingGates", reason), None));
                continue;
            }
            let at = match &pod.gang {
                Some(member) => *gangs.entry(member.id).or_insert(units.len()),
                None => {
                    units.len()
                        - usize::from(units.last().is_some_and(|last| last[0].unit() == pod.unit()))
                }
            };
            match units.get_mut(at) {
                Some(unit) => unit.push(pod),
                None => units.push(vec![pod]),
            }
        }
        for unit in units {
            let Attempt { reserved, waiting } = state.place_unit(0, unit);
            for Waiting { pod, verdict, nomination, .. } in waiting {
                note(&pod, Placed::Pending(verdict, nomination));
            }
            for binding in reserved {
                if profile.has_plugins() {
                    note(&binding.pod, Placed::Reserved);
                    state.permits.add(binding.with_write());
                } else {
                    note(&binding.pod, Placed::Bound(binding.node));
                }
            }
            let (allowed, refused) =
                state.permits.ask(&[&profile], &state.cluster, Monotonic::default());
            for binding in allowed {
                note(&binding.pod, Placed::Bound(binding.node));
            }
            for RejectedPod { binding, verdict, .. } in refused {
                note(&state.release(binding), Placed::Pending(verdict, None));
            }
        }
    }
}
