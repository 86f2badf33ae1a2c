//! The nodes of a daemon set with its pods, and totals over them.

use super::desired::{self, ShouldRun};
use super::plan::{Daemon, NodePlan, NodePods, Update, UpdateStep};
use super::status::Counts;
use crate::objects::seconds::seconds;
use crate::objects::{nodes, pods};
use crate::workload::slow_start::BATCH;
use crate::workload::totals::{self, Totals};
use crate::workload::{owned, revision};
use quorate_kinds::{DaemonSet, Node, Pod};
use quorate_reconcile::Snapshot;
use quorate_resources::{Change, Typed};
use quorate_seams::Monotonic;
use quorate_types::{ObjectKey, Selector, Uid};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The data needed to evaluate nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct View<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) set: &'a Typed<DaemonSet>,
    pub(super) selector: &'a Selector,
    /// The hash of the current template.
    pub(super) hash: &'a str,
    pub(super) update: Update,
    pub(super) now: Monotonic,
}

/// A node with its planned changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DaemonNode {
    node: NodePods,
    plan: NodePlan,
    /// When one of its pods will count as available.
    available_at: Option<Monotonic>,
}

/// The version of the set for which nodes were evaluated: its uid, its generation and the hash of
/// its template.
type Version = (Option<Uid>, Option<i64>, String);

/// The nodes of one set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DaemonNodes {
    version: Version,
    nodes: BTreeMap<String, DaemonNode>,
    pub(super) counts: Counts,
    pods: usize,
    ready: usize,
    /// The number of pods with each template, by hash.
    hashes: BTreeMap<String, usize>,
    /// Nodes with changes that do not have to wait for the update's limit.
    due: BTreeSet<String>,
    /// The number of nodes that count towards the update's limit, and the nodes that wait for it.
    disturbed: usize,
    waiting: BTreeSet<String>,
    available_at: BTreeSet<(Monotonic, String)>,
}

/// The changes to make.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// Nodes on which a pod is created.
    pub(super) create: Vec<String>,
    /// Pods that are deleted.
    pub(super) delete: BTreeSet<ObjectKey>,
    /// Ended pods to delete; they are replaced with an increasing back-off.
    pub(super) ended: BTreeSet<ObjectKey>,
    /// All nodes affected by the changes.
    pub(super) nodes: BTreeSet<String>,
}

impl View<'_> {
    fn version(&self) -> Version {
        let metadata = self.set.metadata();
        (metadata.uid.clone(), metadata.generation, self.hash.to_owned())
    }

    fn minimum(&self) -> Duration {
        seconds(self.set.spec.min_ready_seconds.unwrap_or(0))
    }

    /// Evaluates a node with its pods; `None` if it has neither an object nor pods. A node without
    /// an object may still have pods.
    fn daemon_node(
        &self,
        name: &str,
        pods: &[Typed<Pod>],
        before: &[Daemon],
    ) -> Option<DaemonNode> {
        let node = self.snapshot.get::<Node>(&ObjectKey::cluster(name));
        if node.is_none() && pods.is_empty() {
            return None;
        }
        let wanted = node.map_or(ShouldRun::No, |node| desired::wanted(self.set, &node));
        let pods: Vec<Daemon> = pods.iter().map(|pod| self.daemon(pod, before)).collect();
        let late = pods.iter().filter(|pod| !pod.available).filter_map(|pod| pod.ready);
        let available_at = late.min().map(|since| since + self.minimum());
        let node = NodePods { wanted, pods };
        Some(DaemonNode { plan: NodePlan::of(&node, self.update), node, available_at })
    }

    fn daemon(&self, pod: &Typed<Pod>, before: &[Daemon]) -> Daemon {
        let metadata = pod.metadata();
        let is_ready = pods::is_active(&pod.object) && pods::is_ready(self.snapshot, &pod.object);
        let known = before.iter().find(|one| one.uid == metadata.uid);
        let since = known.and_then(|one| one.ready).unwrap_or(self.now);
        let hash = revision::hash_of(&pod.object);
        Daemon {
            key: metadata.key(),
            uid: metadata.uid.clone(),
            created: metadata.creation_timestamp.clone(),
            hash: hash.to_owned(),
            current: hash == self.hash,
            ended: pods::is_terminal(&pod.object),
            deleting: metadata.is_deleting(),
            ready: is_ready.then_some(since),
            available: is_ready && since + self.minimum() <= self.now,
        }
    }
}

impl DaemonNodes {
    /// Whether it was computed for the current version of the set.
    pub(super) fn is_for(&self, view: View<'_>) -> bool {
        self.version == view.version()
    }

    /// Evaluates all nodes. `before` provides the times since which pods have been ready. Also
    /// returns the writes that adopt or release pods.
    pub(super) fn build(view: View<'_>, before: &Self) -> (Self, Vec<Change>) {
        let (pods, claims) = owned::claimed::<Pod>(view.snapshot, &view.set.object, view.selector);
        let names = view.snapshot.objects(&nodes::kind()).map(|node| node.metadata.name.clone());
        let mut all: BTreeMap<String, Vec<Typed<Pod>>> =
            names.map(|name| (name, Vec::new())).collect();
        for pod in pods {
            // An adopted pod may have no node.
            let node = pods::node(&pod.object).unwrap_or_default().to_owned();
            all.entry(node).or_default().push(pod);
        }
        let mut daemon_nodes = Self { version: view.version(), ..Self::default() };
        for (name, pods) in all {
            let daemon_node = view.daemon_node(&name, &pods, before.daemons(&name));
            daemon_nodes.put(name, daemon_node);
        }
        (daemon_nodes, claims)
    }

    /// Evaluates these nodes again, and those where a pod has become available by now. Returns the
    /// writes that adopt or release pods.
    pub(super) fn refresh(&mut self, view: View<'_>, mut names: BTreeSet<String>) -> Vec<Change> {
        let available_at = self.available_at.iter().take_while(|(time, _)| *time <= view.now);
        names.extend(available_at.map(|(_, name)| name.clone()));
        let mut claims = Vec::new();
        for name in names {
            let (pods, changes) =
                owned::pods_on(view.snapshot, &view.set.object, view.selector, &name);
            claims.extend(changes);
            let daemon_node = view.daemon_node(&name, &pods, self.daemons(&name));
            self.put(name, daemon_node);
        }
        claims
    }

    fn daemons(&self, node: &str) -> &[Daemon] {
        self.nodes.get(node).map_or(&[], |daemon_node| &daemon_node.node.pods)
    }

    /// The hashes of all templates that are in use.
    pub(super) fn hashes(&self) -> BTreeSet<String> {
        self.hashes.keys().cloned().collect()
    }

    /// Whether all pods are ready, and none is missing or waits for an update.
    pub(super) fn is_complete(&self) -> bool {
        let is_settled = self.due.is_empty() && self.waiting.is_empty();
        is_settled && self.ready == self.pods && self.pods > 0
    }

    /// When the next pod will count as available.
    pub(super) fn next_available(&self) -> Option<Monotonic> {
        self.available_at.first().map(|(time, _)| *time)
    }

    /// The next step, if an update may act on this many nodes at the same time.
    pub(super) fn plan(&self, places: usize) -> Plan {
        let mut plan = Plan::default();
        for name in &self.due {
            if plan.create.len() >= BATCH || plan.delete.len() >= BATCH {
                break;
            }
            let Some(DaemonNode { plan: one, .. }) = self.nodes.get(name) else { continue };
            plan.create.extend(one.create.then(|| name.clone()));
            plan.delete.extend(one.delete.iter().cloned());
            plan.ended.extend(one.ended.iter().cloned());
            plan.nodes.insert(name.clone());
        }
        for name in self.waiting.iter().take(places.saturating_sub(self.disturbed)) {
            match self.nodes.get(name).and_then(|daemon_node| daemon_node.plan.turn.as_ref()) {
                Some(UpdateStep::Delete(pod)) => plan.delete.extend([pod.clone()]),
                Some(UpdateStep::Create) => plan.create.push(name.clone()),
                None => continue,
            }
            plan.nodes.insert(name.clone());
        }
        plan
    }
}

impl Totals for DaemonNodes {
    type Item = DaemonNode;

    fn items(&mut self) -> &mut BTreeMap<String, DaemonNode> {
        &mut self.nodes
    }

    fn count(&mut self, name: &str, daemon_node: &DaemonNode, adds: bool) {
        let DaemonNode { node, plan, available_at } = daemon_node;
        self.counts.add(Counts::of(node), if adds { 1 } else { -1 });
        totals::add(&mut self.pods, node.pods.len(), adds);
        let ready = node.pods.iter().filter(|pod| pod.ready.is_some()).count();
        totals::add(&mut self.ready, ready, adds);
        totals::add(&mut self.disturbed, usize::from(plan.disturbed), adds);
        for pod in &node.pods {
            totals::tally(&mut self.hashes, &pod.hash, adds);
        }
        totals::file(&mut self.due, name.to_owned(), plan.is_due(), adds);
        totals::file(&mut self.waiting, name.to_owned(), plan.turn.is_some(), adds);
        if let Some(time) = available_at {
            totals::file(&mut self.available_at, (*time, name.to_owned()), true, adds);
        }
    }
}

#[cfg(test)]
mod tests;
