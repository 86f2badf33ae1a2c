//! Settings of the network: the addresses of pods and Services, and the proxies.

use super::ClusterBuilder;
use quorate_agent::pod_range::PodNetworks;
use quorate_network::ProxyOptions;
use std::net::IpAddr;

/// The settings of a cluster's network: see [`ClusterBuilder::network`]. Those that a node with a process of its own has
/// too, such as its ports, are in [`NodeConfig`](crate::NodeConfig).
#[derive(Debug)]
pub struct NetworkConfig(ClusterBuilder);

impl ClusterBuilder {
    /// Changes settings of the network: the addresses of pods and Services, and the proxies. Several calls add up.
    ///
    /// ```
    /// let builder = quorate::Cluster::builder().network(|network| network.pod_networks(true));
    /// ```
    #[must_use]
    pub fn network(self, configure: impl FnOnce(NetworkConfig) -> NetworkConfig) -> Self {
        configure(NetworkConfig(self)).0
    }
}

impl NetworkConfig {
    /// Gives every pod a network namespace with an address, ports and a host name of its own, whether it runs as
    /// processes or as a container. Pods and Services then have private addresses, such as those in `10.20.0.0/16`, in
    /// place of loopback addresses. By default pods share the machine's network, unless other machines can join
    /// this server: then it is as with [`Self::pod_networks_if_possible`].
    ///
    /// This requires root, or `CAP_NET_ADMIN` and `CAP_SYS_ADMIN`. Without them pods still share the machine's network,
    /// and an event of each pod says why.
    #[must_use]
    pub fn pod_networks(mut self, own: bool) -> Self {
        self.0.pod_networks = Some(if own { PodNetworks::Always } else { PodNetworks::Never });
        self
    }

    /// Like [`Self::pod_networks`], but only if this machine allows it. Otherwise pods share the machine's network
    /// without an event.
    #[must_use]
    pub fn pod_networks_if_possible(mut self) -> Self {
        self.0.pod_networks = Some(PodNetworks::IfPossible);
        self
    }

    /// Chooses the ranges of pods and Services for a new cluster, or adds them to an existing one. This needs
    /// [`Self::pod_networks`], which it enables.
    #[must_use]
    pub fn cidrs(mut self, cidrs: crate::network::CidrOptions) -> Self {
        self.0.pod_networks =
            self.0.pod_networks.or((!cidrs.is_empty()).then_some(PodNetworks::Always));
        self.0.node.cidrs = cidrs;
        self
    }

    /// The address of this machine at which nodes on other machines reach the pods of this process, and at which node
    /// ports are open. By default each node has an address that is only reachable on this machine.
    #[must_use]
    pub fn node_address(mut self, address: IpAddr) -> Self {
        self.0.node.address = Some(address);
        self
    }

    /// Options of the service proxy.
    #[must_use]
    pub fn proxy_options(mut self, options: ProxyOptions) -> Self {
        self.0.proxy = options;
        self
    }

    /// Options of the Ingress proxy, such as its ports. With them it runs, unless
    /// [`Component::Ingress`](crate::Component::Ingress) is disabled.
    #[cfg(feature = "server")]
    #[must_use]
    pub fn ingress_options(mut self, options: quorate_ingress::IngressOptions) -> Self {
        self.0.ingress_options = Some(options);
        if self.0.components.ingress.is_none() {
            self.0 = self.0.enable(crate::Component::Ingress);
        }
        self
    }
}
