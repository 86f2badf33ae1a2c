//! A node as the scheduler keeps it.

use super::host_ports::HostPorts;
use crate::model::demand::{Resources, add, scalar_resources};
use crate::model::entry::PodEntry;
use crate::{Amounts, PodInfo};
use quorate_kinds::{Node, Taint};
use quorate_resources::Typed;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A node with its pods. During planning these include the pods already placed by the same batch.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeInfo {
    pub(crate) name: String,
    pub(crate) labels: BTreeMap<String, String>,
    /// Empty unless the application has plugins.
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) taints: Vec<Taint>,
    /// Whether the node is cordoned (`spec.unschedulable`).
    pub(crate) unschedulable: bool,
    pub(crate) ready: bool,
    /// The sizes in bytes of the images on the node, by name.
    pub(crate) images: BTreeMap<String, i64>,
    /// Allocatable CPU, memory and pods.
    pub(crate) allocatable: Amounts,
    /// The sum of the pods' requests for CPU, memory and pods.
    pub(crate) requested: Amounts,
    /// The sum of [`PodInfo::assumed`] over the node's pods.
    pub(crate) assumed: Amounts,
    /// Allocatable amounts of all other resources, such as GPUs.
    pub(crate) other_allocatable: Resources,
    /// The sums of the pods' requests for all other resources.
    pub(crate) other_requested: Resources,
    /// The host ports that the pods occupy.
    pub(crate) ports: HostPorts,
    pub(crate) pods: Vec<Arc<PodInfo>>,
}

impl NodeInfo {
    /// Reads a node without its pods and annotations.
    pub(crate) fn read(node: &Typed<Node>) -> Self {
        let metadata = node.metadata();
        let status = node.status.as_ref();
        let ready = status
            .and_then(|status| status.conditions.as_ref())
            .is_some_and(|all| all.iter().any(|c| c.type_ == "Ready" && c.status == "True"));
        let spec = node.spec.as_ref();
        let status_json = node.object.body.get("status").unwrap_or(&Value::Null);
        let images = status_json["images"].as_array().into_iter().flatten().flat_map(|image| {
            let size = image["sizeBytes"].as_i64().unwrap_or(0);
            let names = image["names"].as_array().into_iter().flatten();
            names.filter_map(move |name| Some((name.as_str()?.to_owned(), size)))
        });
        Self {
            name: metadata.name.clone(),
            labels: metadata.labels.clone(),
            taints: spec.and_then(|spec| spec.taints.clone()).unwrap_or_default(),
            unschedulable: spec.and_then(|spec| spec.unschedulable).unwrap_or(false),
            ready,
            images: images.collect(),
            allocatable: Amounts::from_list(status.and_then(|status| status.allocatable.as_ref())),
            other_allocatable: scalar_resources(&status_json["allocatable"]),
            ..Self::default()
        }
    }

    /// Whether two versions of a node are the same to the scheduler, apart from their pods.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.ready == other.ready
            && self.unschedulable == other.unschedulable
            && self.allocatable == other.allocatable
            && self.other_allocatable == other.other_allocatable
            && self.taints == other.taints
            && self.labels == other.labels
            && self.annotations == other.annotations
            && self.images == other.images
    }

    /// Takes everything but the pods from a newer version of the node.
    pub(crate) fn take_over(&mut self, newer: Self) {
        self.ready = newer.ready;
        self.unschedulable = newer.unschedulable;
        self.allocatable = newer.allocatable;
        self.other_allocatable = newer.other_allocatable;
        self.taints = newer.taints;
        self.labels = newer.labels;
        self.annotations = newer.annotations;
        self.images = newer.images;
    }

    /// A cheap copy with only the resources and ports, on which preemption tries out evictions.
    pub(crate) fn resources_only(&self) -> Self {
        Self {
            allocatable: self.allocatable,
            requested: self.requested,
            assumed: self.assumed,
            other_allocatable: self.other_allocatable.clone(),
            other_requested: self.other_requested.clone(),
            ports: self.ports.clone(),
            ..Self::default()
        }
    }

    pub(crate) fn add(&mut self, pod: &PodEntry) {
        self.pods.push(Arc::clone(&pod.info));
        self.reserve(pod);
    }

    /// Removes a pod that has been added.
    pub(crate) fn remove(&mut self, pod: &PodEntry) {
        if let Some(at) = self.pods.iter().position(|known| known.key == pod.info.key) {
            self.pods.remove(at);
            self.release(pod);
        }
    }

    /// Counts a pod's resources and ports as used, without listing the pod.
    pub(crate) fn reserve(&mut self, pod: &PodEntry) {
        self.requested = self.requested.plus(pod.info.requests);
        self.assumed = self.assumed.plus(pod.info.assumed());
        add(&mut self.other_requested, &pod.demand.resources);
        pod.demand.ports.iter().for_each(|port| self.ports.add(port));
    }

    /// Undoes [`NodeInfo::reserve`].
    pub(crate) fn release(&mut self, pod: &PodEntry) {
        self.requested = self.requested.minus(pod.info.requests);
        self.assumed = self.assumed.minus(pod.info.assumed());
        for (name, amount) in &pod.demand.resources {
            if let Some(requested) = self.other_requested.get_mut(name) {
                *requested = requested.saturating_sub(*amount);
            }
        }
        pod.demand.ports.iter().for_each(|port| self.ports.remove(port));
    }
}
