//! What the agent does for its executors.

use crate::PodAddresses;
use crate::context::NodeContext;
use crate::lifecycle::status::ContainerEvent;
use crate::network::{NetworkManager, SocketFilter};
use quorate_executor::{ClusterAddresses, NodeServices, TaskRef, Traffic};
use quorate_keyvalue::{Error, QUOTA_LABEL, Request, Response};
use quorate_kinds::Node;
use quorate_macros::async_impl;
use quorate_network::Subnet;
use quorate_pod_network::PodNetwork;
use quorate_reconcile::{Snapshot, SyncingCache};
use std::net::IpAddr;
use std::sync::Weak;

/// Executors hold this, and the node holds them, so its references to the node are weak.
#[derive(Debug)]
pub(super) struct Services {
    pub(super) node: Weak<NodeContext>,
    pub(super) network: Weak<NetworkManager>,
    /// The caches that may hold all nodes.
    pub(super) nodes: Vec<SyncingCache>,
    pub(super) sockets: SocketFilter,
}

#[async_impl]
impl NodeServices for Services {
    fn warn(&self, task: &TaskRef, reason: &str, message: &str) {
        let Some(node) = self.node.upgrade() else { return };
        let event = ContainerEvent::warning(&task.id.name, reason.to_owned(), message.to_owned());
        node.events.record_of(&task.pod(), &task.id.pod, event);
    }

    fn addresses(&self) -> ClusterAddresses {
        let mut all = ClusterAddresses::default();
        let (Some(node), Some(network)) = (self.node.upgrade(), self.network.upgrade()) else {
            return all;
        };
        all.workloads = bounds(&network.workload_ranges());
        let own = network.pod_addresses();
        all.local_workloads = bounds(&[network.service_ranges(), vec![own.subnet()]].concat());
        all.nodes.extend(gateways(own));
        let machine = PodNetwork::machine_addresses().unwrap_or_default();
        all.nodes.extend(machine.into_iter().map(IpAddr::V4));
        all.nodes.insert(node.options.host_ip());
        let known: Vec<_> = self.nodes.iter().filter_map(SyncingCache::snapshot).collect();
        for other in known.iter().flat_map(Snapshot::list::<Node>) {
            // A cache that does not follow nodes syncs too, but lacks even this one.
            all.is_complete |= other.metadata().name == node.options.node_name;
            let published = other.status.iter().flat_map(|status| &status.addresses).flatten();
            all.nodes.extend(published.filter_map(|it| it.address.parse::<IpAddr>().ok()));
            let range = other.spec.as_ref().and_then(|spec| spec.pod_cidr.as_ref());
            if let Some(pods) = range.and_then(|range| range.parse::<PodAddresses>().ok()) {
                all.nodes.extend(gateways(pods));
            }
        }
        all
    }

    async fn allows(&self, task: &TaskRef, traffic: Traffic) -> bool {
        let Some(node) = self.node.upgrade() else { return false };
        self.sockets.allows(&node, &task.id.pod, &task.pod(), traffic).await
    }

    async fn key_value(&self, task: &TaskRef, request: Request) -> Result<Response, Error> {
        let objects = self.node.upgrade().map(|node| node.objects.clone());
        let objects = objects.ok_or_else(|| Error::unavailable("the agent has stopped"))?;
        let outcome = objects.key_value(&task.pod(), request).await;
        if let Err(error @ (Error::Quota(_) | Error::InvalidQuota(_))) = &outcome {
            let message = format!(
                "A write was refused: {error}. The namespace's label {QUOTA_LABEL} sets it"
            );
            self.warn(task, "KeyValueQuota", &message);
        }
        outcome
    }
}

fn bounds(ranges: &[Subnet]) -> Vec<(IpAddr, IpAddr)> {
    ranges.iter().map(|range| (range.first().into(), range.last().into())).collect()
}

/// The addresses that a node has in the range of its pods.
fn gateways(pods: PodAddresses) -> [IpAddr; 2] {
    [pods.subnet().first(), pods.host()].map(IpAddr::V4)
}
