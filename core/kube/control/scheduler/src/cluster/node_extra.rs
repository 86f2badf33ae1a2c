//! Data of a node that [`NodeInfo`](crate::NodeInfo) has no fields for.

use super::host_ports::HostPorts;
use crate::demand::{Resources, add, scalar_resources};
use crate::entry::PodEntry;
use crate::{Amounts, PodInfo};
use quorate_resources::Object;
use serde_json::Value;
use std::collections::BTreeMap;

/// Extended resources, occupied ports and images of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeExtra {
    /// Allocatable amounts of all resources but CPU, memory and pods.
    pub(crate) allocatable: Resources,
    /// The sums of its pods' requests for them.
    pub(crate) requested: Resources,
    /// What scores assume for its pods that request no CPU or memory. Without it, all such pods
    /// would go to one node.
    pub(crate) assumed: Amounts,
    /// Empty unless the application has plugins.
    pub(crate) annotations: BTreeMap<String, String>,
    /// The ports that its pods occupy.
    pub(crate) ports: HostPorts,
    /// The sizes in bytes of the images on the node, by name.
    pub(crate) images: BTreeMap<String, i64>,
}

impl NodeExtra {
    /// Reads a node without its pods.
    pub(crate) fn read(node: &Object) -> Self {
        let status = node.body.get("status").unwrap_or(&Value::Null);
        let images = status["images"].as_array().into_iter().flatten().flat_map(|image| {
            let size = image["sizeBytes"].as_i64().unwrap_or(0);
            let names = image["names"].as_array().into_iter().flatten();
            names.filter_map(move |name| Some((name.as_str()?.to_owned(), size)))
        });
        Self {
            allocatable: scalar_resources(&status["allocatable"]),
            images: images.collect(),
            ..Self::default()
        }
    }

    /// Whether the two are the same to the scheduler.
    pub(crate) fn offers_the_same(&self, other: &Self) -> bool {
        self.allocatable == other.allocatable
            && self.images == other.images
            && self.annotations == other.annotations
    }

    pub(crate) fn add(&mut self, pod: &PodEntry) {
        let demand = &pod.demand;
        self.assumed = self.assumed.plus(assumed(&pod.info));
        add(&mut self.requested, &demand.resources);
        demand.ports.iter().for_each(|port| self.ports.add(port));
    }

    pub(crate) fn remove(&mut self, pod: &PodEntry) {
        let demand = &pod.demand;
        self.assumed = self.assumed.minus(assumed(&pod.info));
        for (name, amount) in &demand.resources {
            if let Some(requested) = self.requested.get_mut(name) {
                *requested = requested.saturating_sub(*amount);
            }
        }
        demand.ports.iter().for_each(|port| self.ports.remove(port));
    }
}

/// What Kubernetes' scores assume for a pod that requests nothing: a tenth of a core and 200 MiB.
#[inline]
pub(crate) fn assumed(pod: &PodInfo) -> Amounts {
    let unless = |requested: i64, amount: i64| if requested == 0 { amount } else { 0 };
    Amounts {
        cpu_milli: unless(pod.requests.cpu_milli, 100),
        memory_bytes: unless(pod.requests.memory_bytes, 200 << 20),
        pods: 0,
    }
}
