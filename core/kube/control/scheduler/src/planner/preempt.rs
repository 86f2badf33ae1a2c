//! Preemption: which pods of lower priority to evict so that a pod fits, and on which node.
//!
//! On each node, pods whose disruption budget does not allow their eviction are kept if possible,
//! then the most important ones. The node is chosen by these criteria, in this order: the fewest
//! violated budgets; the lowest priority of the most important victim; the lowest sum of the
//! victims' priorities, which favours few victims; the latest start of the most important victim;
//! the first node.

use super::Group;
use super::local;
use super::ranking::OwnPoints;
use crate::cluster::{Budget, ClusterState};
use crate::framework::{PodView, SchedulerProfile};
use crate::model::entry::{NOT_STARTED, PodEntry};
use crate::{Amounts, NodeInfo, Nomination, PodInfo};
use quorate_types::ObjectKey;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most nodes on which evictions are tried out. Enough to find a good one in a large cluster.
const MAX_CANDIDATE_NODES: usize = 100;

/// The budgets that cover a pod.
fn budgets_of<'c>(
    cluster: &'c ClusterState,
    pod: &PodInfo,
) -> impl Iterator<Item = (&'c ObjectKey, &'c Budget)> {
    let first = ObjectKey { namespace: pod.key.namespace.clone(), name: String::new() };
    let all = cluster.budgets.range(first..);
    let all = all.take_while(move |(key, _)| key.namespace == pod.key.namespace);
    all.filter(move |(_, budget)| budget.pods.matches_map(&pod.object.metadata.labels))
}

/// Where preemption could make room for a pod that fits nowhere. The cluster is unchanged on return.
pub(crate) fn nominate(
    cluster: &mut ClusterState,
    profile: &SchedulerProfile,
    pod: &Arc<PodEntry>,
) -> Option<Nomination> {
    for (plugin, _) in &profile.plugins {
        let found = plugin.post_filter(&mut plugin.begin(), PodView::new(pod), cluster);
        // Ignores a nomination of a node that does not exist.
        if let Some(found) = found.filter(|found| cluster.position(&found.node).is_some()) {
            return Some(found);
        }
    }
    let may_evict = pod.info.preempts && profile.enabled.preemption;
    // Fast path: often all pods have the same priority.
    if !may_evict || !cluster.has_weaker(pod.info.priority) {
        return None;
    }
    let trial = DryRun::new(cluster, profile, pod);
    let mut best = None;
    let mut tried = 0;
    for at in 0..cluster.nodes.len() {
        if !could_fit(cluster, profile, pod, at) {
            continue;
        }
        let Some(nomination) = nominate_at(cluster, &trial, at) else { continue };
        let rank = rank(cluster, &nomination);
        if best.as_ref().is_none_or(|(least, _)| rank < *least) {
            best = Some((rank, nomination));
        }
        tried += 1;
        if tried == MAX_CANDIDATE_NODES {
            break;
        }
    }
    best.map(|(_, nomination)| nomination)
}

/// Whether the node suits the pod and would have enough resources without all pods of lower
/// priority.
fn could_fit(
    cluster: &ClusterState,
    profile: &SchedulerProfile,
    pod: &PodEntry,
    at: usize,
) -> bool {
    let node = &cluster.nodes[at];
    let weaker = node.pods.iter().filter(|other| other.priority < pod.info.priority);
    let freed = weaker.clone().fold(Amounts::default(), |sum, other| sum.plus(other.requests));
    let left = node.requested.minus(freed).plus(pod.info.requests);
    let (asked, have) = (pod.info.requests, node.allocatable);
    weaker.count() > 0
        && (!profile.enabled.fit
            || (asked.cpu_milli == 0 || left.cpu_milli <= have.cpu_milli)
                && (asked.memory_bytes == 0 || left.memory_bytes <= have.memory_bytes)
                && left.pods <= have.pods)
        && local::check_node(profile, &pod.info, node).is_ok()
}

fn nominate_at(cluster: &mut ClusterState, trial: &DryRun<'_>, at: usize) -> Option<Nomination> {
    let victims = match trial.needs_only_resources() {
        true => victims_for_resources(cluster, trial, at)?,
        false => victims_among_all(cluster, trial, at)?,
    };
    Some(Nomination { node: cluster.nodes[at].name.clone(), victims })
}

/// The pods of a node with a lower priority than the pod that is tried.
fn weaker<'c>(
    cluster: &'c ClusterState,
    trial: &'c DryRun<'_>,
    at: usize,
) -> impl Iterator<Item = &'c ObjectKey> {
    let others = cluster.nodes[at].pods.iter();
    others.filter(move |other| other.priority < trial.pod.info.priority).map(|other| &other.key)
}

/// The victims for a pod that needs nothing but the node's resources. Most pods are like that, and
/// a hundred nodes are tried for each, so only the sums of the node are recomputed.
fn victims_for_resources(
    cluster: &ClusterState,
    trial: &DryRun<'_>,
    at: usize,
) -> Option<Vec<Arc<PodInfo>>> {
    let others: Vec<Arc<PodEntry>> =
        weaker(cluster, trial, at).filter_map(|key| cluster.pod(key).cloned()).collect();
    let mut left = cluster.nodes[at].resources_only();
    let suits = |node: &NodeInfo| local::check_free(trial.profile, trial.pod, node).is_ok();
    others.iter().for_each(|other| left.release(other));
    if !suits(&left) {
        return None;
    }
    let mut victims = Vec::new();
    for other in by_importance(cluster, others) {
        let free = is_free(cluster, &other);
        left.reserve(&other);
        if free || !suits(&left) {
            left.release(&other);
            victims.extend((!free).then(|| Arc::clone(&other.info)));
        }
    }
    Some(victims)
}

/// The victims for a pod that also depends on other pods, claims or plugins; all of them are
/// evaluated each time.
fn victims_among_all(
    cluster: &mut ClusterState,
    trial: &DryRun<'_>,
    at: usize,
) -> Option<Vec<Arc<PodInfo>>> {
    let others: Vec<ObjectKey> = weaker(cluster, trial, at).cloned().collect();
    let removed = others.iter().filter_map(|key| cluster.remove_pod(key)).collect();
    let mut victims = Vec::new();
    let fits = trial.admits(cluster, at);
    for other in by_importance(cluster, removed) {
        cluster.place(Arc::clone(&other), at);
        let free = is_free(cluster, &other);
        if fits && (free || !trial.admits(cluster, at)) {
            cluster.remove_pod(&other.info.key);
            victims.push((other, free));
        }
    }
    victims.iter().for_each(|(other, _)| cluster.place(Arc::clone(other), at));
    let victims = victims.into_iter().filter(|(_, free)| !free);
    fits.then(|| victims.map(|(other, _)| Arc::clone(&other.info)).collect())
}

/// Terminating pods, and pods that have not started, need not be evicted.
fn is_free(cluster: &ClusterState, pod: &PodEntry) -> bool {
    pod.info.is_leaving() || cluster.nominated.contains(&pod.info.key)
}

/// Sorts pods by which should stay first.
fn by_importance(cluster: &ClusterState, mut pods: Vec<Arc<PodEntry>>) -> Vec<Arc<PodEntry>> {
    pods.sort_by(|one, other| {
        other.info.priority.cmp(&one.info.priority).then(one.started.cmp(&other.started))
    });
    let mut allowed: BTreeMap<&ObjectKey, i64> = BTreeMap::new();
    let mut breaks_budget = |pod: &PodEntry| {
        let mut broken = false;
        for (key, budget) in budgets_of(cluster, &pod.info) {
            let left = allowed.entry(key).or_insert(budget.allowed);
            *left -= 1;
            broken |= *left < 0;
        }
        broken
    };
    let (mut first, rest): (Vec<_>, Vec<_>) =
        pods.into_iter().partition(|pod| !is_free(cluster, pod) && breaks_budget(pod));
    first.extend(rest);
    first
}

/// A pod that is tried on nodes with some of their pods removed.
struct DryRun<'t> {
    profile: &'t SchedulerProfile,
    pod: &'t PodEntry,
    /// The nodes' own points for it; `None` if no rule about other pods or claims applies to it.
    nodes: Option<Vec<OwnPoints>>,
}

impl<'t> DryRun<'t> {
    fn new(cluster: &ClusterState, profile: &'t SchedulerProfile, pod: &'t PodEntry) -> Self {
        let rules = &pod.info.placement;
        let alone = rules.spread.is_empty()
            && rules.near.is_empty()
            && rules.apart.is_empty()
            && rules.claims.is_empty();
        let repelled = !cluster.terms.repelling.matching(pod, &cluster.namespaces).is_empty();
        let nodes = (!alone || repelled).then(|| OwnPoints::of_all(cluster, profile, pod));
        Self { profile, pod, nodes }
    }

    /// Whether it depends only on the free resources of a suitable node.
    fn needs_only_resources(&self) -> bool {
        self.nodes.is_none() && self.profile.plugins.is_empty()
    }

    /// Whether a node can take the pod in the current state.
    fn admits(&self, cluster: &ClusterState, at: usize) -> bool {
        let (profile, pod) = (self.profile, self.pod);
        let node = &cluster.nodes[at];
        if local::check_free(profile, pod, node).is_err() {
            return false;
        }
        if let Some(nodes) = &self.nodes {
            let group = Group::new(cluster, profile, pod, nodes);
            if group.refusal(cluster, profile, pod, at).is_some() {
                return false;
            }
        }
        profile.plugins.iter().all(|(plugin, _)| {
            let mut nodes = vec![at];
            plugin.filter(&mut plugin.begin(), PodView::new(pod), cluster, &mut nodes);
            !nodes.is_empty()
        })
    }
}

/// Nodes with a lower rank are preferred.
type Rank = (i64, Option<i32>, i64, Reverse<i64>);

fn rank(cluster: &ClusterState, nomination: &Nomination) -> Rank {
    let victims = &nomination.victims;
    let most = victims.iter().map(|victim| victim.priority).max();
    // The weight is positive even for the lowest priority, so that each victim counts.
    let weight = |victim: &Arc<PodInfo>| i64::from(victim.priority) - i64::from(i32::MIN) + 1;
    let first = victims.iter().filter(|victim| Some(victim.priority) == most);
    let first = first.filter_map(|victim| Some(cluster.pod(&victim.key)?.started)).min();
    let together = victims.iter().map(weight).sum();
    let first = Reverse(first.unwrap_or(NOT_STARTED));
    (broken_budgets(cluster, nomination), most, together, first)
}

/// How many victims exceed what their budgets allow.
fn broken_budgets(cluster: &ClusterState, nomination: &Nomination) -> i64 {
    let mut left: BTreeMap<&ObjectKey, i64> = BTreeMap::new();
    let victims = nomination.victims.iter();
    for (key, budget) in victims.flat_map(|victim| budgets_of(cluster, victim)) {
        *left.entry(key).or_insert(budget.allowed) -= 1;
    }
    left.into_values().filter(|left| *left < 0).map(i64::abs).sum()
}
