//! The pod's address, and its replacement when the node gets a new range.

use super::PodWorker;
use crate::base::gate::Gate;
use crate::base::pod_spec::on_host_network;
use crate::network::NetworkMode;
use std::net::IpAddr;

impl PodWorker {
    /// The address of the pod's containers.
    pub(super) fn pod_ip(&self) -> IpAddr {
        self.history.record.pod_ip.map_or_else(|| self.node.options.host_ip(), IpAddr::V4)
    }

    /// The gate for the pod's probes and hooks.
    pub(super) fn gate(&self) -> Gate {
        if self.is_static || self.desired.last_pod.as_deref().is_some_and(on_host_network) {
            return Gate::ENTITLED;
        }
        self.managers.gates.of(&self.history.record.namespace, self.executor.as_ref())
    }

    /// The address for the pod's status. It never shows an address of a former range.
    pub(super) fn published_ip(&self) -> IpAddr {
        let renewed = || self.managers.network.addresses.lock().allocate(&self.history.record.uid);
        let renewed = self.has_former_address().then(renewed).flatten();
        renewed.map_or_else(|| self.pod_ip(), IpAddr::V4)
    }

    /// Whether the pod's address belongs to a former range of the node.
    pub(super) fn has_former_address(&self) -> bool {
        let address = self.history.record.pod_ip;
        address.is_some_and(|address| !self.managers.network.pod_addresses().contains(address))
    }

    pub(super) fn allocate_address(&mut self) {
        // The lock on the pool must be released before its range is read below.
        let address = self.managers.network.addresses.lock().allocate(&self.history.record.uid);
        if address.is_none() {
            let range = self.managers.network.pod_addresses();
            self.desired.plan.refused =
                Some(format!("every address of {range} is in use, delete pods on this node"));
        }
        self.history.record.pod_ip = address;
        self.warn_shared_network();
    }

    /// Whether the pod waits for a free address of the node.
    pub(super) fn lacks_address(&self) -> bool {
        let has_none = self.history.record.pod_ip.is_none();
        has_none && self.desired.pod.as_ref().is_some_and(|pod| !on_host_network(pod))
    }

    /// Records the reason why a pod that should have its own network does not have one.
    fn warn_shared_network(&self) {
        if let NetworkMode::Refused(reason) | NetworkMode::RangeInUse(reason) =
            self.managers.network.mode()
        {
            let message = format!("The pod shares the network and the ports of its node: {reason}");
            self.warn("", "SharedNetwork", message);
        }
    }

    /// Gives a pod with an address of a former range a new address, once no container is running or
    /// starting with the old one.
    pub(super) fn renew_address(&mut self) {
        if self.statuses.none_alive() && self.has_former_address() {
            self.history.record.pod_ip = None;
            self.allocate_address();
        }
    }
}
