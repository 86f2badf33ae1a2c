//! Whether pods have network namespaces of their own, or share the node's network.

use crate::PodAddresses;
use quorate_network::{ClusterRange, DeclaredCidrs, RangeRegistry, host_addresses, is_local};
use quorate_pod_network::{ClusterCidrs, Error, PodNetwork};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// How pods are connected.
#[derive(Clone, Debug)]
pub(crate) enum NetworkMode {
    /// Pods share the node's network and have addresses of the node.
    Shared,
    /// Like `Shared`, although pods were meant to have their own networks; with the reason.
    Refused(Arc<str>),
    /// Like `Refused`, because the machine routes the cluster's addresses elsewhere.
    RangeInUse(Arc<str>),
    /// Each pod has its own network.
    Own(Arc<PodNetwork>),
}

impl NetworkMode {
    /// Opens the best network that this machine allows for pods with these addresses. Returns it
    /// with the addresses that the pods get. Blocks briefly.
    pub(crate) fn open(range: PodAddresses, declared: &DeclaredCidrs) -> (PodAddresses, Self) {
        if range.is_loopback() {
            return (range, Self::Shared);
        }
        let cidrs = declared.around(range.subnet());
        remove_abandoned(Some(&cidrs));
        match PodNetwork::open_in(range.subnet(), &cidrs) {
            Ok(network) => {
                if let Some(reason) = network.egress_error() {
                    tracing::warn!(reason, "pods cannot reach addresses outside the cluster");
                }
                (range, Self::Own(Arc::new(network)))
            }
            // The address range was assigned to this machine deliberately, so pods can use it in
            // the node's network.
            Err(Error::Routed { .. }) if is_assigned(range.host()) => (range, Self::Shared),
            Err(error @ Error::Routed { .. }) => {
                tracing::error!(%error, "cannot create pod networks, new pods are kept off this node");
                (range.on_loopback(), Self::RangeInUse(error.to_string().into()))
            }
            Err(error) => {
                tracing::warn!(%error, "cannot create pod networks, pods share the node's network");
                (range.on_loopback(), Self::Refused(error.to_string().into()))
            }
        }
    }
}

/// Whether the machine has an address, other than on a bridge that an earlier agent has left.
fn is_assigned(address: Ipv4Addr) -> bool {
    let is_on_interface = PodNetwork::machine_addresses().is_ok_and(|all| all.contains(&address));
    let is_on_bridge =
        is_on_interface && host_addresses().is_some_and(|all| !all.contains(&address));
    is_local(address.into()) && !is_on_bridge
}

/// Removes the networks of clusters that no longer exist on this machine. Failures are harmless.
pub(super) fn remove_abandoned(own: Option<&ClusterCidrs>) {
    let registry = RangeRegistry::shared();
    let is_owned = |first: Ipv4Addr| {
        own.is_some_and(|own| own.contains(first))
            || ClusterRange::containing(first).is_none_or(|range| !registry.is_free(range))
    };
    if let Err(error) = PodNetwork::remove_abandoned(is_owned) {
        tracing::debug!(%error, "cannot remove abandoned pod networks");
    }
}
