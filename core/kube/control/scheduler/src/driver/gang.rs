//! Gangs: enough of their pods get nodes in one step, or none do.
//!
//! No node is reserved for a part of a gang. So two gangs can never deadlock with half of the nodes
//! each: the one that is tried first gets all it needs, or leaves everything to the other.

use super::attempt::{Attempt, Waiting};
use super::state::SchedulerState;
use crate::model::entry::PodEntry;
use crate::planner::{FitError, FitErrorKind};
use crate::{Nomination, Unschedulable};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The plugin named as the reason while a gang is incomplete.
pub(super) const PLUGIN: &str = "GangScheduling";

impl SchedulerState {
    /// Looks for nodes for all pending pods of a gang, or for pods without one.
    pub(super) fn place_unit(&mut self, lane: usize, pods: Vec<Arc<PodEntry>>) -> Attempt {
        let members = pods.iter().filter_map(|pod| pod.gang.as_ref());
        let Some(member) = members.max_by_key(|member| member.gang.size).cloned() else {
            return self.place(lane, pods);
        };
        let (name, size) = (&member.gang.name, member.gang.size);
        if self.cluster.members(member.id) + pods.len() < size {
            let reason = format!("gang {name:?} has fewer than {size} pods");
            return all_wait(pods, &FitError::of(PLUGIN, reason), false);
        }
        let attempt = self.place(lane, pods);
        let promised = attempt.waiting.iter().filter(|one| one.nomination.is_some()).count();
        let held = self.cluster.members(member.id);
        if held >= size + promised {
            return attempt;
        }
        let reason = format!("gang {name:?} needs room for {size} pods at once");
        let verdict = together(&attempt.waiting, &reason);
        if held >= size {
            return self.hold(attempt, &verdict);
        }
        let Attempt { reserved, waiting } = attempt;
        let mut pods: Vec<Arc<PodEntry>> =
            reserved.into_iter().map(|binding| self.release(binding)).collect();
        let again = waiting.iter().any(|it| it.again);
        for one in waiting {
            self.cluster.withdraw(&one.pod.info.key);
            pods.push(one.pod);
        }
        all_wait(pods, &verdict, again)
    }

    /// Used when some pods of a gang have to wait for evictions or volumes on their nodes. The
    /// other pods keep their nodes and wait with them.
    fn hold(&mut self, attempt: Attempt, verdict: &Arc<FitError>) -> Attempt {
        let mut waiting = attempt.waiting;
        for binding in attempt.reserved {
            let node = binding.node.clone();
            let pod = self.release(binding);
            let nomination = self.cluster.position(&node).map(|at| {
                self.cluster.place(Arc::clone(&pod), at);
                self.cluster.nominated.insert(pod.info.key.clone());
                Nomination { node, victims: Vec::new() }
            });
            waiting.push(Waiting { nomination, ..Waiting::new(pod, Arc::clone(verdict)) });
        }
        // They share a verdict, so that an event that can help one of them wakes all.
        waiting.iter_mut().for_each(|one| one.verdict = Arc::clone(verdict));
        Attempt { reserved: Vec::new(), waiting }
    }
}

fn all_wait(pods: Vec<Arc<PodEntry>>, verdict: &Arc<FitError>, again: bool) -> Attempt {
    let wait = |pod| Waiting { again, ..Waiting::new(pod, Arc::clone(verdict)) };
    Attempt { reserved: Vec::new(), waiting: pods.into_iter().map(wait).collect() }
}

/// Combines the verdicts of a gang's pods: an event that can help any of them can help the gang.
fn together(waiting: &[Waiting], reason: &str) -> Arc<FitError> {
    let verdicts = || waiting.iter().map(|one| &one.verdict);
    let plugins: BTreeSet<&'static str> =
        verdicts().flat_map(|verdict| verdict.plugins.iter().copied()).collect();
    let message = verdicts().next().map(|verdict| verdict.message()).unwrap_or_default();
    let kind = verdicts().next().map_or(FitErrorKind::Refused, |verdict| verdict.kind);
    let why = Unschedulable { nodes: 0, reasons: BTreeMap::new() };
    Arc::new(FitError { why, plugins, other: Some(format!("{reason}: {message}")), kind })
}
