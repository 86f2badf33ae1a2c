//! Pods and nodes as plugins see them.

use crate::cluster::ClusterState;
use crate::model::demand::Resources;
use crate::model::entry::PodEntry;
use crate::{Amounts, NodeInfo, Nomination};
use quorate_kinds::{Taint, Toleration};
use quorate_resources::Object;
use quorate_types::{ObjectKey, Uid};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// A pod as plugins see it.
#[derive(Clone, Copy)]
pub struct PodView<'a> {
    /// Namespace and name.
    pub key: &'a ObjectKey,
    /// The whole object.
    pub object: &'a Arc<Object>,
    pub(crate) entry: &'a PodEntry,
}

impl<'a> PodView<'a> {
    #[inline]
    pub(crate) fn new(entry: &'a PodEntry) -> Self {
        Self { key: &entry.info.key, object: &entry.info.object, entry }
    }

    /// The pod's request for a resource: thousandths of a core for `cpu`, bytes for `memory`, whole
    /// units for everything else.
    #[must_use]
    pub fn requests(&self, resource: &str) -> i64 {
        amount(self.entry.info.requests, &self.entry.demand.resources, resource)
    }

    /// The value of a label.
    #[must_use]
    pub fn label(&self, name: &str) -> Option<&'a str> {
        self.object.metadata.labels.get(name).map(String::as_str)
    }

    /// The value of an annotation.
    #[must_use]
    pub fn annotation(&self, name: &str) -> Option<&'a str> {
        self.object.metadata.annotations.get(name).map(String::as_str)
    }

    /// The pod's priority. Pods of higher priority are placed first.
    #[must_use]
    pub fn priority(&self) -> i32 {
        self.entry.info.priority
    }

    /// The controller that owns the pod.
    #[must_use]
    pub fn controller(&self) -> Option<&'a Uid> {
        self.entry.info.controller.as_ref()
    }

    /// The pod's tolerations.
    #[must_use]
    pub fn tolerations(&self) -> &'a [Toleration] {
        &self.entry.info.tolerations
    }

    /// The executor that the pod needs, if it names a runtime class.
    #[must_use]
    pub fn runtime_class(&self) -> Option<&'a str> {
        self.entry.info.runtime_class.as_deref()
    }

    /// Whether the pod is being deleted.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        self.entry.info.is_leaving()
    }
}

impl fmt::Debug for PodView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entry.fmt(f)
    }
}

/// A node with its pods, as plugins see it.
#[derive(Clone, Copy)]
pub struct NodeView<'a> {
    /// The node's name.
    pub name: &'a String,
    /// The node's allocatable CPU, memory and pods. The method of this name knows all resources.
    pub allocatable: &'a Amounts,
    /// The sum of its pods' requests for CPU, memory and pods. The method of this name knows all resources.
    pub requested: &'a Amounts,
    pub(crate) cluster: &'a ClusterState,
    pub(crate) position: usize,
    info: &'a NodeInfo,
}

impl<'a> NodeView<'a> {
    #[inline]
    pub(crate) fn at(cluster: &'a ClusterState, position: usize) -> Self {
        let info = &cluster.nodes[position];
        let NodeInfo { name, allocatable, requested, .. } = info;
        Self { name, allocatable, requested, cluster, position, info }
    }

    /// The node's allocatable amount of a resource, in the units of [`PodView::requests`].
    #[must_use]
    pub fn allocatable(&self, resource: &str) -> i64 {
        amount(self.info.allocatable, &self.info.other_allocatable, resource)
    }

    /// The sum of its pods' requests for a resource.
    #[must_use]
    pub fn requested(&self, resource: &str) -> i64 {
        amount(self.info.requested, &self.info.other_requested, resource)
    }

    /// The free amount of a resource.
    #[must_use]
    pub fn free(&self, resource: &str) -> i64 {
        self.allocatable(resource) - self.requested(resource)
    }

    /// The value of a label.
    #[must_use]
    pub fn label(&self, name: &str) -> Option<&'a str> {
        self.info.labels.get(name).map(String::as_str)
    }

    /// All labels of the node.
    #[must_use]
    pub fn labels(&self) -> &'a BTreeMap<String, String> {
        &self.info.labels
    }

    /// The value of an annotation. When one changes, pending pods are tried again.
    #[must_use]
    pub fn annotation(&self, name: &str) -> Option<&'a str> {
        self.info.annotations.get(name).map(String::as_str)
    }

    /// The node's taints.
    #[must_use]
    pub fn taints(&self) -> &'a [Taint] {
        &self.info.taints
    }

    /// Whether the node has the condition `Ready`.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.info.ready
    }

    /// Whether the node is cordoned (`spec.unschedulable`).
    #[must_use]
    pub fn is_unschedulable(&self) -> bool {
        self.info.unschedulable
    }

    /// Its pods, including those that are about to be bound.
    pub fn pod_views(&self) -> impl Iterator<Item = PodView<'a>> + use<'a> {
        let cluster = self.cluster;
        self.info.pods.iter().filter_map(move |pod| Some(PodView::new(cluster.pod(&pod.key)?)))
    }
}

impl fmt::Debug for NodeView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.info.fmt(f)
    }
}

impl ClusterState {
    /// All nodes, sorted by name.
    pub fn node_views(&self) -> impl Iterator<Item = NodeView<'_>> {
        (0..self.nodes.len()).map(|at| NodeView::at(self, at))
    }

    /// The labels of a namespace; `None` if there is no such namespace.
    #[must_use]
    pub fn namespace_labels(&self, namespace: &str) -> Option<&BTreeMap<String, String>> {
        self.namespaces.get(namespace)
    }
}

impl Nomination {
    /// Nominates a node, from which these pods are to be evicted.
    #[must_use]
    pub fn new<'a>(
        node: impl Into<String>,
        victims: impl IntoIterator<Item = PodView<'a>>,
    ) -> Self {
        let victims = victims.into_iter().map(|pod| Arc::clone(&pod.entry.info)).collect();
        Self { node: node.into(), victims }
    }
}

fn amount(common: Amounts, others: &Resources, resource: &str) -> i64 {
    match resource {
        "cpu" => common.cpu_milli,
        "memory" => common.memory_bytes,
        "pods" => common.pods,
        _ => others.get(resource).copied().unwrap_or(0),
    }
}
