//! Pods and nodes as plugins see them.

use crate::cluster::{Cluster, NodeExtra};
use crate::demand::Resources;
use crate::entry::PodEntry;
use crate::{Amounts, ClusterState, NodeInfo, PodInfo};
use std::fmt;
use std::ops::Deref;
use std::panic::UnwindSafe;

/// A pod as plugins see it. All fields of [`PodInfo`] can be read from it.
#[derive(Clone, Copy)]
pub struct PodView<'a> {
    pub(crate) entry: &'a PodEntry,
    /// In the extension points that get a [`ClusterState`].
    cluster: Option<&'a Cluster>,
}

impl<'a> PodView<'a> {
    pub(crate) fn new(entry: &'a PodEntry) -> Self {
        Self { entry, cluster: None }
    }

    pub(super) fn within(self, cluster: &'a Cluster) -> Self {
        Self { cluster: Some(cluster), ..self }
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
        self.entry.info.object.metadata.labels.get(name).map(String::as_str)
    }

    /// The value of an annotation.
    #[must_use]
    pub fn annotation(&self, name: &str) -> Option<&'a str> {
        self.entry.info.object.metadata.annotations.get(name).map(String::as_str)
    }
}

impl ClusterState {
    /// The nodes as [`Plugin::filter`](crate::Plugin::filter) sees them. `pod` is the one that came with this state.
    pub fn node_views<'a>(&self, pod: PodView<'a>) -> impl Iterator<Item = NodeView<'a>> + use<'a> {
        pod.cluster
            .into_iter()
            .flat_map(|all| (0..all.extras.len()).map(move |at| NodeView::at(all, at)))
    }
}

impl fmt::Debug for PodView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entry.fmt(f)
    }
}

impl Deref for PodView<'_> {
    type Target = PodInfo;

    fn deref(&self) -> &PodInfo {
        &self.entry.info
    }
}

/// A node with its pods. All fields of [`NodeInfo`] can be read from it.
#[derive(Clone, Copy)]
pub struct NodeView<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) position: usize,
    info: &'a NodeInfo,
    extra: &'a NodeExtra,
}

impl<'a> NodeView<'a> {
    pub(crate) fn at(cluster: &'a Cluster, position: usize) -> Self {
        Self {
            cluster,
            position,
            info: &cluster.state.nodes[position],
            extra: &cluster.extras[position],
        }
    }

    /// The node's allocatable amount of a resource, in the units of [`PodView::requests`].
    #[must_use]
    pub fn allocatable(&self, resource: &str) -> i64 {
        amount(self.info.allocatable, &self.extra.allocatable, resource)
    }

    /// The sum of its pods' requests for a resource.
    #[must_use]
    pub fn requested(&self, resource: &str) -> i64 {
        amount(self.info.requested, &self.extra.requested, resource)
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

    /// The value of an annotation. When one changes, pending pods are tried again.
    #[must_use]
    pub fn annotation(&self, name: &str) -> Option<&'a str> {
        self.extra.annotations.get(name).map(String::as_str)
    }

    /// Its pods, including those that are about to be bound.
    pub fn pod_views(&self) -> impl Iterator<Item = PodView<'a>> + use<'a> {
        let cluster = self.cluster;
        self.info.pods.iter().filter_map(move |pod| Some(PodView::new(cluster.pod(&pod.key)?)))
    }
}

// These auto traits are public, and depend on every field of `Cluster`.
const _: fn(NodeView<'static>) -> Box<dyn Send + Sync + UnwindSafe> = |view| Box::new(view);

impl fmt::Debug for NodeView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeView").field("info", self.info).field("extra", self.extra).finish()
    }
}

impl Deref for NodeView<'_> {
    type Target = NodeInfo;

    fn deref(&self) -> &NodeInfo {
        self.info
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
