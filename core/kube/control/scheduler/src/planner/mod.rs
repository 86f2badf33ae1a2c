//! Decides on which nodes pods run.
//!
//! Interchangeable pods are placed together: their rules are evaluated once, and after each pod
//! only its node and its topology domain are updated.

mod anti_affinity;
mod group;
mod inter_pod;
mod local;
mod node_scores;
mod pod_affinity;
pub(crate) mod preempt;
mod ranking;
mod rule;
mod score_bounds;
mod siblings;
mod topology_spread;
mod volume_binding;

pub(crate) use group::Group;
pub(crate) use local::Refused;
pub(crate) use ranking::OwnPoints;

use crate::cluster::ClusterState;
use crate::framework::{CycleState, PodView, SchedulerProfile};
use crate::model::entry::PodEntry;
use crate::{Nomination, Unschedulable};
use ranking::{FailedAttempt, Rankings};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The decision about a pod.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// It goes to this node, where it already counts.
    Node {
        name: String,
        /// The plugins' states for the pod.
        states: Vec<CycleState>,
    },
    /// No node can take it now.
    Nowhere { verdict: Arc<FitError>, nomination: Option<Nomination> },
}

/// Why no node can take the pods of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FitError {
    pub(crate) why: Unschedulable,
    /// The plugins that have refused nodes.
    pub(crate) plugins: BTreeSet<&'static str>,
    /// Another reason to wait, though nodes could take the pods.
    pub(crate) other: Option<String>,
    pub(crate) kind: FitErrorKind,
}

/// What decides how pods wait, whatever the words of the reason are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FitErrorKind {
    /// Plugins or the store have refused them.
    Refused,
    /// A plugin has panicked.
    Panicked,
    /// Nothing is wrong: their volumes are being provisioned, or their binding is tried again.
    InProgress,
}

impl FitError {
    /// A verdict for pods that wait for something other than a node.
    pub(crate) fn of(plugin: &'static str, reason: String) -> Arc<Self> {
        Self::with_kind(FitErrorKind::Refused, plugin, reason)
    }

    /// Like [`Self::of`], for any kind.
    pub(crate) fn with_kind(kind: FitErrorKind, plugin: &'static str, reason: String) -> Arc<Self> {
        let why = Unschedulable { nodes: 0, reasons: BTreeMap::new() };
        Arc::new(Self { why, plugins: [plugin].into(), other: Some(reason), kind })
    }

    /// Whether a plugin has panicked. No event need follow that would help, so the pods are retried without one.
    pub(crate) fn has_panicked(&self) -> bool {
        self.kind == FitErrorKind::Panicked
    }

    /// The reason as `kubectl describe pod` shows it.
    pub(crate) fn message(&self) -> String {
        self.other.clone().unwrap_or_else(|| self.why.to_string())
    }
}

/// Plans for one profile.
#[derive(Debug)]
pub(crate) struct Planner {
    pub(crate) profile: SchedulerProfile,
    rankings: Rankings,
}

impl Planner {
    pub(crate) fn new(profile: SchedulerProfile) -> Self {
        Self { profile, rankings: Rankings::default() }
    }

    /// Decides for interchangeable pods, one after the other.
    pub(crate) fn place(
        &mut self,
        cluster: &mut ClusterState,
        pods: Vec<Arc<PodEntry>>,
    ) -> Vec<(Arc<PodEntry>, Outcome)> {
        let Some(first) = pods.first().cloned() else { return Vec::new() };
        let mut group = self.group(cluster, &first);
        let mut nowhere: Option<Arc<FitError>> = None;
        let mut preempting = true;
        let mut decided = Vec::with_capacity(pods.len());
        let last = pods.len() - 1;
        for (number, pod) in pods.into_iter().enumerate() {
            let found = if nowhere.is_none() { self.fit(cluster, &mut group, &pod) } else { None };
            if let Some((at, states)) = found {
                cluster.place(Arc::clone(&pod), at);
                if number < last {
                    group.placed(at);
                }
                let name = cluster.nodes[at].name.clone();
                decided.push((pod, Outcome::Node { name, states }));
                continue;
            }
            let verdict =
                nowhere.get_or_insert_with(|| self.verdict(cluster, &group, &pod)).clone();
            let nomination = if preempting { self.nominate(cluster, &group, &pod) } else { None };
            preempting = nomination.is_some();
            decided.push((pod, Outcome::Nowhere { verdict, nomination }));
        }
        decided
    }

    /// The best node for a pod. Resources that are only held by nominations of lower priority count
    /// as free.
    fn fit(
        &mut self,
        cluster: &mut ClusterState,
        group: &mut Group,
        pod: &PodEntry,
    ) -> Option<(usize, Vec<CycleState>)> {
        let found = self.find(cluster, group, pod);
        if found.is_some() || cluster.nominated.is_empty() {
            return found;
        }
        let promised = cluster.suspend_nominated(pod.info.priority);
        if promised.is_empty() {
            return None;
        }
        *group = self.group(cluster, pod);
        let found = self.find(cluster, group, pod);
        cluster.resume_nominated(promised, found.as_ref().map(|(at, _)| *at));
        // The group and the verdict for the next pods include the nominated pods again.
        *group = self.group(cluster, pod);
        self.find(cluster, group, pod);
        found
    }

    fn group(&mut self, cluster: &ClusterState, pod: &PodEntry) -> Group {
        let ranking = self.rankings.of(cluster, &self.profile, pod);
        Group::new(cluster, &self.profile, pod, &ranking.own)
    }

    /// The best node for a pod, and the plugins' states for it.
    fn find(
        &mut self,
        cluster: &ClusterState,
        group: &mut Group,
        pod: &PodEntry,
    ) -> Option<(usize, Vec<CycleState>)> {
        let ranking = self.rankings.of(cluster, &self.profile, pod);
        if self.profile.plugins.is_empty() {
            return group.best(cluster, ranking).map(|at| (at, Vec::new()));
        }
        group.add_up(cluster, &ranking.points);
        group.ask_plugins(cluster, &self.profile, PodView::new(pod))
    }

    /// Evaluates every node for a pod, without placing it.
    pub(crate) fn examine(&mut self, cluster: &ClusterState, pod: &PodEntry) -> Group {
        let mut group = self.group(cluster, pod);
        group.add_up(cluster, &self.rankings.of(cluster, &self.profile, pod).points);
        group.ask_plugins(cluster, &self.profile, PodView::new(pod));
        group
    }

    /// Why no node can take a pod. Cached, so that many pods that differ only in their labels cost
    /// one look at the nodes.
    fn verdict(&mut self, cluster: &ClusterState, group: &Group, pod: &PodEntry) -> Arc<FitError> {
        if let Some(last) = self.failed_attempt(cluster, group, pod) {
            return Arc::clone(&last.verdict);
        }
        let verdict = Arc::new(group.verdict(cluster, &self.profile, pod));
        if group.is_plain(&self.profile) {
            let (at, verdict) = (cluster.log.next(), Arc::clone(&verdict));
            let failed = Some(FailedAttempt { at, verdict, priority: None });
            self.rankings.of(cluster, &self.profile, pod).failed_attempt = failed;
        }
        verdict
    }

    /// The last failed attempt, if it also applies to this pod.
    fn failed_attempt(
        &mut self,
        cluster: &ClusterState,
        group: &Group,
        pod: &PodEntry,
    ) -> Option<&mut FailedAttempt> {
        if !group.is_plain(&self.profile) {
            return None;
        }
        let ranking = self.rankings.of(cluster, &self.profile, pod);
        ranking.failed_attempt.as_mut().filter(|last| last.at == cluster.log.next())
    }

    /// Makes room for a pod that fits nowhere, and lets it count on that node so that no other pod
    /// takes the room. Pods of lower priority that were nominated there lose their nomination.
    fn nominate(
        &mut self,
        cluster: &mut ClusterState,
        group: &Group,
        pod: &Arc<PodEntry>,
    ) -> Option<Nomination> {
        let priority = Some(pod.info.priority).filter(|_| pod.info.preempts);
        let last = self.failed_attempt(cluster, group, pod);
        if last.is_some_and(|last| last.priority == priority) {
            return None;
        }
        let Some(nomination) = preempt::nominate(cluster, &self.profile, pod) else {
            if let Some(last) = self.failed_attempt(cluster, group, pod) {
                last.priority = priority;
            }
            return None;
        };
        let at = cluster.position(&nomination.node)?;
        let promised = cluster.suspend_nominated(pod.info.priority);
        cluster.resume_nominated(promised, Some(at));
        cluster.place(Arc::clone(pod), at);
        cluster.nominated.insert(pod.info.key.clone());
        Some(nomination)
    }
}
