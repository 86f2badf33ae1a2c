//! Explains the scheduling of one pod: why each node was refused, how the best ones score, and what
//! would help.

use crate::cluster::ClusterState;
use crate::framework::POINT;
use crate::model::entry::PodEntry;
use crate::planner::{Group, Planner, preempt};
use crate::set_aside::SetAside;
use crate::{PodInfo, SchedulerProfile};
use quorate_kinds::Pod;
use quorate_reconcile::Snapshot;
use quorate_resources::Kind;
use quorate_resources::pod::view;
use quorate_types::ObjectKey;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// How many of the best nodes are listed with their scores.
const MAX_LISTED_SCORES: usize = 5;
/// How many node names are printed for each reason.
const MAX_LISTED_NODES: usize = 3;

/// How every node was judged for one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Explanation {
    /// The number of nodes.
    pub nodes: usize,
    /// Why the pod may not be scheduled at all: its scheduling gates, or a plugin.
    pub gated: Option<String>,
    /// The names of the refused nodes by plugin and reason.
    pub refused: BTreeMap<(String, String), Vec<String>>,
    /// The best of the nodes that can take the pod, best first.
    pub best: Vec<NodePoints>,
    /// The node on which pods of lower priority would be evicted for it, and these pods.
    pub preemption: Option<(String, Vec<ObjectKey>)>,
    /// What would let the pod run.
    pub hints: Vec<String>,
}

/// The score of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodePoints {
    /// Name of the node.
    pub node: String,
    /// The sum over all plugins, each multiplied by its weight.
    pub total: i64,
    /// The summands by plugin, without zeros.
    pub plugins: BTreeMap<String, i64>,
}

/// Explains the scheduling of a pod in a snapshot, whether or not it already has a node. `None` if
/// the pod does not exist.
#[must_use]
pub fn explain(
    snapshot: &Snapshot,
    pod: &ObjectKey,
    profile: &SchedulerProfile,
) -> Option<Explanation> {
    let pod =
        Arc::new(profile.read(PodInfo::read(&snapshot.get::<Pod>(pod)?)?.with_handler(snapshot)));
    let mut cluster =
        ClusterState::without_pods(snapshot, profile.has_plugins(), &SetAside::default());
    for pods in snapshot.portions(&Pod::group_kind()) {
        cluster.read_pods(pods, PodEntry::new);
    }
    cluster.remove_pod(&pod.info.key);
    let group = Planner::new(profile.clone()).examine(&cluster, &pod);
    let mut found = Explanation {
        nodes: cluster.nodes.len(),
        gated: profile.gate(&pod),
        refused: refused(&cluster, &group, profile, &pod),
        best: best(&cluster, &group, profile, &pod),
        ..Explanation::default()
    };
    if found.best.is_empty() {
        let victims = |pods: Vec<Arc<PodInfo>>| pods.iter().map(|pod| pod.key.clone()).collect();
        let nomination = preempt::nominate(&mut cluster, profile, &pod);
        found.preemption = nomination.map(|found| (found.node, victims(found.victims)));
    }
    found.hints = hints(&found);
    let waits = view::spec(&pod.info.object).node_name().is_none();
    if let Some(gang) = pod.gang.as_ref().map(|member| &member.gang).filter(|_| waits) {
        let (name, size) = (&gang.name, gang.size);
        found.hints.push(format!(
            "It is scheduled once {size} pods of its gang {name:?} fit at the same time."
        ));
    }
    Some(found)
}

fn best(
    cluster: &ClusterState,
    group: &Group,
    profile: &SchedulerProfile,
    pod: &PodEntry,
) -> Vec<NodePoints> {
    let nodes = 0..cluster.nodes.len();
    let mut feasible: Vec<(i64, usize)> =
        nodes.filter_map(|at| Some((group.total(at)?, at))).collect();
    feasible.sort_by_key(|&(total, at)| (Reverse(total), at));
    let points = |(total, at): (i64, usize)| {
        let node = &cluster.nodes[at];
        let mut plugins = BTreeMap::new();
        for (plugin, points) in group.points(cluster, profile, pod, at) {
            *plugins.entry(plugin.to_owned()).or_insert(0) += points;
        }
        plugins.values_mut().for_each(|points| *points /= POINT);
        plugins.retain(|_, points| *points != 0);
        NodePoints { node: node.name.clone(), total: total / POINT, plugins }
    };
    feasible.into_iter().take(MAX_LISTED_SCORES).map(points).collect()
}

fn refused(
    cluster: &ClusterState,
    group: &Group,
    profile: &SchedulerProfile,
    pod: &PodEntry,
) -> BTreeMap<(String, String), Vec<String>> {
    let mut refused: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
    for (at, node) in cluster.nodes.iter().enumerate() {
        if let Some((plugin, why)) = group.refusal(cluster, profile, pod, at) {
            refused.entry((plugin.to_owned(), why.0)).or_default().push(node.name.clone());
        }
    }
    refused
}

/// Advice that fits the reasons found.
fn hints(found: &Explanation) -> Vec<String> {
    if found.nodes == 0 {
        return vec!["There are no nodes: start an agent.".to_owned()];
    }
    if !found.best.is_empty() {
        return Vec::new();
    }
    let advice = |plugin: &str| match plugin {
        "NodeResourcesFit" => "Lower the pod's resource requests, delete pods, or add a node.",
        "TaintToleration" => "Add a toleration to the pod, or remove the taint from a node.",
        "NodeSelector" | "NodeAffinity" => {
            "Label a node as the pod's selector or affinity requires."
        }
        "NodeReady" => "Uncordon a node, or find out why its agent does not report.",
        "RuntimeClass" => {
            "Start an agent with the executor that runtimeClassName names: for docker, one with a Docker Engine."
        }
        "NodePorts" => "Use another hostPort, or none.",
        "VolumeBinding" => "Look at the pod's claims: `kubectl describe pvc`.",
        "NodeVolumeLimits" => "Add a node, or delete pods with volumes of the same driver.",
        "VolumeRestrictions" => {
            "Delete the pod that uses the claim, or give this pod one of its own."
        }
        "PodTopologySpread" => "Allow a larger maxSkew, or add nodes in the domains with few pods.",
        "InterPodAffinity" => "Relax the affinity rules of the pod, or of the pods on the nodes.",
        _ => "See the plugin's documentation for what it requires.",
    };
    let mut hints: Vec<String> = Vec::new();
    for (plugin, _) in found.refused.keys() {
        let hint = advice(plugin).to_owned();
        if !hints.contains(&hint) {
            hints.push(hint);
        }
    }
    hints
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(gated) = &self.gated {
            writeln!(f, "{gated}")?;
        }
        let refused: usize = self.refused.values().map(Vec::len).sum();
        writeln!(f, "{} of {} nodes can take the pod.", self.nodes - refused, self.nodes)?;
        for ((plugin, reason), nodes) in &self.refused {
            let names = nodes.iter().take(MAX_LISTED_NODES).cloned().collect::<Vec<_>>().join(", ");
            let more = if nodes.len() > MAX_LISTED_NODES { ", …" } else { "" };
            writeln!(f, "  {plugin}: {} {reason} ({names}{more})", nodes.len())?;
        }
        for NodePoints { node, total, plugins } in &self.best {
            write!(f, "  {node}: {total} points")?;
            let mut separator = " (";
            for (plugin, points) in plugins {
                write!(f, "{separator}{plugin} {points}")?;
                separator = ", ";
            }
            writeln!(f, "{}", if plugins.is_empty() { "" } else { ")" })?;
        }
        if let Some((node, victims)) = &self.preemption {
            writeln!(
                f,
                "Evicting {} pods of lower priority from {node} makes room.",
                victims.len()
            )?;
        }
        self.hints.iter().try_for_each(|hint| writeln!(f, "{hint}"))
    }
}
