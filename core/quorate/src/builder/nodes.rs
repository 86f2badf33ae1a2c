//! Settings of the nodes in the cluster's process.

use super::ClusterBuilder;
use crate::node::{NodeTiming, node_settings};
use quorate_agent::NodeResources;
use quorate_agent::pod_range::PodNetworks;
use std::net::IpAddr;

node_settings!(ClusterBuilder);

impl ClusterBuilder {
    /// A doctor for a node with these settings, whose report includes the checks that a start makes of them. Without a
    /// data directory, it checks the current one.
    #[quorate_macros::boxed]
    pub async fn doctor(self) -> quorate_doctor::Doctor {
        self.node.doctor(&self.store.data_dir.unwrap_or_else(|| ".".into())).await
    }

    /// The number of nodes in this process, at most 100; none by default. On a server with peers they need the feature
    /// `server`, and are named after it.
    ///
    /// ```
    /// let builder = quorate::Cluster::builder().data_dir("data").agents(3).node_label("zone", "a");
    /// ```
    #[must_use]
    pub fn agents(mut self, agents: u8) -> Self {
        self.agents = agents;
        self
    }

    /// Heartbeat interval, lease duration and eviction delay of nodes. Nodes in other processes have heartbeats of
    /// their own, but also count as lost after this lease duration: it must be longer than their interval.
    #[must_use]
    pub fn node_timing(mut self, timing: NodeTiming) -> Self {
        self.node.timing = timing;
        self
    }

    /// What each node offers and reserves; by default it offers the cores and the memory of the machine, and 110 pods.
    #[must_use]
    pub fn node_resources(mut self, resources: NodeResources) -> Self {
        self.node.resources = resources;
        self
    }

    /// Gives every pod a network namespace with an address, ports and a host name of its own, whether it runs as
    /// processes or as a container. Pods and Services then have private addresses, such as those in `10.20.0.0/16`, in
    /// place of loopback addresses. By default pods share the machine's network, unless other machines can join
    /// this server: then it is as with [`Self::pod_networks_if_possible`].
    ///
    /// This requires root, or `CAP_NET_ADMIN` and `CAP_SYS_ADMIN`. Without them pods still share the machine's network,
    /// and an event of each pod says why.
    #[must_use]
    pub fn pod_networks(mut self, own: bool) -> Self {
        self.pod_networks = Some(if own { PodNetworks::Always } else { PodNetworks::Never });
        self
    }

    /// Like [`Self::pod_networks`], but only if this machine allows it. Otherwise pods share the machine's network
    /// without an event; [`Cluster::shared_network`](crate::Cluster::shared_network) returns the reason.
    #[must_use]
    pub fn pod_networks_if_possible(mut self) -> Self {
        self.pod_networks = Some(PodNetworks::IfPossible);
        self
    }

    /// Chooses the ranges of pods and Services for a new cluster, or adds them to an existing one. This needs
    /// [`Self::pod_networks`], which it enables.
    #[must_use]
    pub fn cidrs(mut self, cidrs: crate::network::CidrOptions) -> Self {
        self.pod_networks =
            self.pod_networks.or((!cidrs.is_empty()).then_some(PodNetworks::Always));
        self.node.cidrs = cidrs;
        self
    }

    /// The address of this machine at which nodes on other machines reach the pods of this process, and at which node
    /// ports are open. By default each node has an address that is only reachable on this machine.
    #[must_use]
    pub fn node_address(mut self, address: IpAddr) -> Self {
        self.node.address = Some(address);
        self
    }

    /// Adds a label to every node.
    #[must_use]
    pub fn node_label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.node.labels.insert(key.into(), value.into());
        self
    }
}
