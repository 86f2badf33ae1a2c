//! The scheduler's model of the cluster. It is updated change by change and never read anew.
//!
//! Invariants: a pod is on at most one node; the sums of a node are those of its pods; a pod on an
//! unknown node counts as soon as the node appears.

mod change_log;
mod classes;
mod domains;
mod event;
mod memberships;
mod node_counts;
mod node_groups;
mod node_ids;
mod query;
mod read;
mod replicas;
mod sections;
mod selections;
mod terms;

pub(crate) use change_log::{ChangeLog, NodeChange};
pub(crate) use classes::Classes;
pub(crate) use domains::{Domains, ZONE};
pub(crate) use event::ClusterEvent;
pub(crate) use node_counts::NodeCounts;
pub(crate) use query::PodQuery;
pub(crate) use read::Budget;
pub(crate) use replicas::Replicas;
pub(crate) use sections::{Section, Sections};

use crate::NodeInfo;
use crate::model::NamespaceLabels;
use crate::model::entry::PodEntry;
use crate::signature::Signature;
use crate::volumes::Volumes;
use memberships::Memberships;
use node_groups::NodeGroups;
use node_ids::{NodeId, NodeIds};
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_types::{ObjectKey, Uid};
use selections::Selections;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use terms::ExistingTerms;

/// The scheduler's model of the cluster: the nodes with their pods, and counts derived from them. Plugins read it with
/// [`ClusterState::node_views`].
#[derive(Debug, Default)]
pub struct ClusterState {
    /// Sorted by name. A node's position in this list identifies the node while a pod is planned.
    pub(crate) nodes: Vec<NodeInfo>,
    pub(crate) namespaces: NamespaceLabels,
    pub(crate) classes: Classes,
    pub(crate) terms: ExistingTerms,
    pub(crate) log: ChangeLog,
    pub(crate) volumes: Volumes,
    /// Pods that count on the node nominated for them though they are not bound yet: other pods are
    /// being evicted there.
    pub(crate) nominated: BTreeSet<ObjectKey>,
    /// Whether nominated pods have lost their node to pods of higher priority since the flag was
    /// last reset.
    pub(crate) displaced: bool,
    /// The disruption budgets.
    pub(crate) budgets: BTreeMap<ObjectKey, Budget>,
    /// Whether the pods on nodes are kept in full, for the application's plugins.
    pub(crate) keeps_all: bool,
    ids: NodeIds,
    pods: HashMap<ObjectKey, (NodeId, Arc<PodEntry>)>,
    /// Pods whose node is unknown, by its name.
    without_node: BTreeMap<String, BTreeMap<ObjectKey, Arc<PodEntry>>>,
    memberships: Memberships,
    groups: NodeGroups,
    selections: Mutex<Selections>,
}

impl ClusterState {
    pub(crate) fn position(&self, node: &str) -> Option<usize> {
        self.ids.position(node)
    }

    pub(crate) fn position_of(&self, id: NodeId) -> usize {
        self.ids.position_of(id)
    }

    /// The node on which a pod is.
    pub(crate) fn node_of(&self, pod: &ObjectKey) -> Option<usize> {
        self.pods.get(pod).map(|(id, _)| self.position_of(*id))
    }

    pub(crate) fn pod(&self, key: &ObjectKey) -> Option<&Arc<PodEntry>> {
        self.pods.get(key).map(|(_, pod)| pod)
    }

    pub(crate) fn id(&self, position: usize) -> NodeId {
        self.ids.id(position)
    }

    /// The pods of a controller; `None` if there are none on nodes.
    pub(crate) fn replicas(&self, controller: &Uid) -> Option<&Replicas> {
        self.memberships.controllers.get(controller)
    }

    /// The zones, and how many pods a controller has in each of them.
    pub(crate) fn by_zone(&self, controller: &Uid) -> (Arc<Domains>, Vec<i64>) {
        let (zones, ids) = (self.domains(ZONE), &self.ids);
        let counts = match self.replicas(controller) {
            Some(replicas) => replicas.by_zone(&zones, |id| ids.position_of(id)),
            None => vec![0; zones.count + 1],
        };
        (zones, counts)
    }

    /// How many pods of a gang are on nodes.
    pub(crate) fn members(&self, gang: Signature) -> usize {
        self.memberships.gangs.get(&gang).copied().unwrap_or(0)
    }

    /// Whether any pod on a node has a lower priority.
    pub(crate) fn has_weaker(&self, priority: i32) -> bool {
        let least = self.memberships.priorities.first_key_value();
        least.is_some_and(|(least, _)| *least < priority)
    }

    /// How many pods on each node match a query.
    pub(crate) fn selected(&self, query: PodQuery<'_>) -> Arc<NodeCounts> {
        self.selections.lock().get(query, &self.classes, &self.namespaces)
    }

    /// The topology domains of a label.
    pub(crate) fn domains(&self, label: &str) -> Arc<Domains> {
        self.groups.domains(label, &self.nodes)
    }

    /// Whether some node has a label. A term about the domains of any other has no effect.
    pub(crate) fn has_label(&self, label: &str) -> bool {
        self.groups.has_label(label, &self.nodes)
    }

    /// The nodes of each zone in small sections.
    pub(crate) fn sections(&self) -> Arc<Sections> {
        self.groups.sections(&self.nodes)
    }

    /// Adds a node without pods, or replaces its data. Returns whether the difference can matter to
    /// scheduling.
    pub(crate) fn put_node(&mut self, node: NodeInfo) -> bool {
        let Some(at) = self.position(&node.name) else {
            self.insert_node(node);
            return true;
        };
        let known = &mut self.nodes[at];
        if known.is_like(&node) {
            return false;
        }
        let is_relabelled = known.labels != node.labels;
        known.take_over(node);
        if is_relabelled {
            self.groups.forget();
        }
        self.log.add(at, NodeChange::Node, self.nodes.len());
        true
    }

    fn insert_node(&mut self, node: NodeInfo) {
        let name = node.name.clone();
        let at = self.nodes.partition_point(|known| known.name < name);
        self.nodes.insert(at, node);
        self.ids.insert(at, name.clone());
        self.renumbered();
        let pods = self.without_node.remove(&name).unwrap_or_default();
        pods.into_values().for_each(|pod| self.place(pod, at));
    }

    /// Removes a node. Its pods stay known until they are deleted.
    pub(crate) fn remove_node(&mut self, name: &str) {
        let Some(at) = self.position(name) else { return };
        let keys: Vec<ObjectKey> = self.nodes[at].pods.iter().map(|pod| pod.key.clone()).collect();
        let pods = keys.into_iter().filter_map(|key| Some((key.clone(), self.remove_pod(&key)?)));
        let pods: BTreeMap<_, _> = pods.collect();
        if !pods.is_empty() {
            self.without_node.insert(name.to_owned(), pods);
        }
        self.nodes.remove(at);
        self.ids.remove(at, name);
        self.renumbered();
    }

    fn renumbered(&mut self) {
        self.groups.forget();
        self.log.forget();
    }

    /// Records which node a pod is on. Replaces what was known of the pod.
    pub(crate) fn put_pod(&mut self, pod: Arc<PodEntry>, node: &str) {
        self.remove_pod(&pod.info.key);
        let pod = self.kept(pod);
        match self.position(node) {
            Some(at) => self.place(pod, at),
            None => {
                let pods = self.without_node.entry(node.to_owned()).or_default();
                pods.insert(pod.info.key.clone(), pod);
            }
        }
    }

    /// Puts a pod on the node at a position.
    pub(crate) fn place(&mut self, pod: Arc<PodEntry>, at: usize) {
        let pod = self.kept(pod);
        let id = self.ids.id(at);
        self.nodes[at].add(&pod);
        self.classes.add(&pod, id);
        self.terms.add(&pod, id);
        self.selections.get_mut().update(&pod, &self.namespaces, |nodes| nodes.add(id));
        self.memberships.add(&pod, id, at, self.groups.zones());
        if let Some(volumes) = self.volumes_of(&pod) {
            volumes.add_user(&pod.info);
        }
        self.pods.insert(pod.info.key.clone(), (id, pod));
        self.log.add(at, NodeChange::Pods, self.nodes.len());
    }

    /// What is kept of a pod on a node: only what matters to other pods, because there are very
    /// many.
    fn kept(&self, pod: Arc<PodEntry>) -> Arc<PodEntry> {
        if self.keeps_all || pod.is_trimmed() {
            return pod;
        }
        let class = self.classes.get(pod.class);
        Arc::new(pod.trim(class.map(|class| Arc::clone(&class.sample.info.object))))
    }

    /// The volumes, if the pod uses some.
    fn volumes_of(&mut self, pod: &PodEntry) -> Option<&mut Volumes> {
        (!pod.info.placement.claims.is_empty()).then_some(&mut self.volumes)
    }

    /// Replaces the object of a pod whose new version makes no difference to the scheduler, so that
    /// the old object can be freed.
    pub(crate) fn refresh_pod(&mut self, key: &ObjectKey, object: &Arc<Object>) {
        let Some((id, pod)) = self.pods.get_mut(key) else { return };
        let pod = Arc::make_mut(pod);
        pod.refresh(object);
        if pod.is_trimmed() {
            return;
        }
        let at = self.ids.position_of(*id);
        let mut pods = self.nodes[at].pods.iter_mut();
        if let Some(known) = pods.find(|known| known.key == *key) {
            *known = Arc::clone(&pod.info);
        }
    }

    /// Withdraws the nomination of a pod, so that it can be scheduled anew.
    pub(crate) fn withdraw(&mut self, pod: &ObjectKey) {
        if self.nominated.remove(pod) {
            self.remove_pod(pod);
        }
    }

    /// Takes nominated pods below a priority off their nodes, and returns them with the nodes'
    /// positions.
    pub(crate) fn suspend_nominated(&mut self, priority: i32) -> Vec<(Arc<PodEntry>, usize)> {
        let is_below =
            |key: &&ObjectKey| self.pod(key).is_some_and(|pod| pod.info.priority < priority);
        let keys: Vec<ObjectKey> = self.nominated.iter().filter(is_below).cloned().collect();
        let suspend = |key: ObjectKey| {
            let at = self.node_of(&key)?;
            Some((self.remove_pod(&key)?, at))
        };
        keys.into_iter().filter_map(suspend).collect()
    }

    /// Puts suspended pods back. Those on the node at `taken` lose their nomination.
    pub(crate) fn resume_nominated(
        &mut self,
        pods: Vec<(Arc<PodEntry>, usize)>,
        taken: Option<usize>,
    ) {
        for (pod, at) in pods {
            if taken == Some(at) {
                self.displaced |= self.nominated.remove(&pod.info.key);
            } else {
                self.place(pod, at);
            }
        }
    }

    /// Removes a pod and returns it.
    pub(crate) fn remove_pod(&mut self, key: &ObjectKey) -> Option<Arc<PodEntry>> {
        let Some((id, pod)) = self.pods.remove(key) else {
            self.without_node.retain(|_, pods| {
                pods.remove(key);
                !pods.is_empty()
            });
            return None;
        };
        let at = self.position_of(id);
        self.nodes[at].remove(&pod);
        self.classes.remove(&pod, id);
        self.terms.remove(&pod, id);
        self.selections.get_mut().update(&pod, &self.namespaces, |nodes| nodes.remove(id));
        self.memberships.remove(&pod, id, at, self.groups.zones());
        if let Some(volumes) = self.volumes_of(&pod) {
            volumes.remove_user(&pod.info);
        }
        self.log.add(at, NodeChange::Pods, self.nodes.len());
        Some(pod)
    }
}

#[cfg(test)]
mod tests;
