//! A node as the scheduler sees it.

use crate::{Amounts, PodInfo};
use quorate_kinds::{Node, Taint};
use quorate_resources::Typed;
use quorate_types::{ObjectKey, Uid};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A node with its pods. During planning these include the pods already placed by the same batch.
#[derive(Clone, Debug, Default)]
pub struct NodeInfo {
    /// Name.
    pub name: String,
    /// Labels.
    pub labels: BTreeMap<String, String>,
    /// Taints.
    pub taints: Vec<Taint>,
    /// Whether it is cordoned (`spec.unschedulable`).
    pub unschedulable: bool,
    /// Whether it is `Ready`.
    pub ready: bool,
    /// Its allocatable resources.
    pub allocatable: Amounts,
    /// The sum of its pods' requests.
    pub requested: Amounts,
    /// Number of its pods by controller.
    pub siblings: BTreeMap<Uid, i64>,
    /// Its pods.
    pub pods: Vec<Arc<PodInfo>>,
    /// Number of its pods with anti-affinity terms.
    pub repelling: usize,
}

impl NodeInfo {
    /// Reads a node without its pods.
    pub(crate) fn of(node: &Typed<Node>) -> Self {
        let metadata = node.metadata();
        let status = node.status.as_ref();
        let ready = status
            .and_then(|status| status.conditions.as_ref())
            .is_some_and(|all| all.iter().any(|c| c.type_ == "Ready" && c.status == "True"));
        let spec = node.spec.as_ref();
        Self {
            name: metadata.name.clone(),
            labels: metadata.labels.clone(),
            taints: spec.and_then(|spec| spec.taints.clone()).unwrap_or_default(),
            unschedulable: spec.and_then(|spec| spec.unschedulable).unwrap_or(false),
            ready,
            allocatable: Amounts::from_list(status.and_then(|status| status.allocatable.as_ref())),
            ..Self::default()
        }
    }

    /// Adds a pod.
    pub fn add(&mut self, pod: Arc<PodInfo>) {
        self.requested = self.requested.plus(pod.requests);
        if let Some(uid) = &pod.controller {
            *self.siblings.entry(uid.clone()).or_insert(0) += 1;
        }
        self.repelling += usize::from(!pod.placement.apart.is_empty());
        self.pods.push(pod);
    }

    /// Whether two versions of a node are the same to the scheduler, apart from their pods.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.ready == other.ready
            && self.unschedulable == other.unschedulable
            && self.allocatable == other.allocatable
            && self.taints == other.taints
            && self.labels == other.labels
    }

    /// Takes everything but the pods from a newer version of the node.
    pub(crate) fn take_over(&mut self, newer: Self) {
        self.ready = newer.ready;
        self.unschedulable = newer.unschedulable;
        self.allocatable = newer.allocatable;
        self.taints = newer.taints;
        self.labels = newer.labels;
    }

    /// Removes a pod and returns it.
    pub(crate) fn remove(&mut self, key: &ObjectKey) -> Option<Arc<PodInfo>> {
        let at = self.pods.iter().position(|pod| pod.key == *key)?;
        let pod = self.pods.remove(at);
        self.requested = self.requested.minus(pod.requests);
        if let Some(uid) = &pod.controller
            && let Some(siblings) = self.siblings.get_mut(uid)
        {
            *siblings -= 1;
            if *siblings <= 0 {
                self.siblings.remove(uid);
            }
        }
        self.repelling -= usize::from(!pod.placement.apart.is_empty());
        Some(pod)
    }

    /// The same node with other pods.
    #[must_use]
    pub fn with_pods(&self, pods: Vec<Arc<PodInfo>>) -> Self {
        let (requested, siblings) = (Amounts::default(), BTreeMap::new());
        let mut node = Self { requested, siblings, pods: Vec::new(), repelling: 0, ..self.clone() };
        pods.into_iter().for_each(|pod| node.add(pod));
        node
    }

    /// The number of pods that a controller has on this node.
    #[must_use]
    pub fn siblings_of(&self, controller: &Uid) -> i64 {
        self.siblings.get(controller).copied().unwrap_or(0)
    }
}
