//! The way to endpoints with `hostNetwork` on other machines. Pure.
//!
//! Such an endpoint has the `InternalIP` of its node. Behind NAT nobody else reaches that, or another machine has the
//! same. So a node with a tunnel also accepts these connections at the first address of its subnet.

use crate::node_addresses::TUNNELS_HOST_NETWORK;
use crate::objects::{gateway, internal_ip, pod_subnet};
use crate::table::gate::Here;
use quorate_kinds::Node;
use quorate_pod_network::Subnet;
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Kind, Object};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The address and the subnet of each such node, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TunnelledHosts(BTreeMap<String, (IpAddr, Subnet)>);

impl TunnelledHosts {
    pub(crate) fn read(snapshot: &Snapshot) -> Self {
        let nodes = snapshot.objects(&Node::group_kind());
        Self(
            nodes
                .filter_map(|node| host(&node).map(|it| (node.metadata.name.clone(), it)))
                .collect(),
        )
    }

    /// Whether a change affects the result of [`Self::read`].
    pub(crate) fn concerns(change: &CacheChange) -> bool {
        change.kind.kind == "Node"
            && change.old.as_deref().and_then(host) != change.new.as_deref().and_then(host)
    }

    /// Where this machine connects to reach a pod of a node.
    pub(crate) fn route(&self, pod: IpAddr, node: &str, here: Here<'_>) -> IpAddr {
        match self.0.get(node) {
            Some(&(host, subnet)) if host == pod && !here(gateway(subnet).into()) => {
                subnet.first().into()
            }
            _ => pod,
        }
    }
}

fn host(node: &Object) -> Option<(IpAddr, Subnet)> {
    if !node.metadata.annotations.contains_key(TUNNELS_HOST_NETWORK) {
        return None;
    }
    internal_ip(node).zip(pod_subnet(node))
}
