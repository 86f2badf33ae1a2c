//! Settings of the nodes in the cluster's process.

use super::ClusterBuilder;
use crate::node::{NodeConfig, node_settings};

node_settings!(ClusterBuilder);

impl ClusterBuilder {
    /// The number of nodes in this process, at most 100; none by default. On a server with peers they need the feature
    /// `server`, and are named after it.
    ///
    /// ```
    /// let builder = quorate::Cluster::builder().data_dir("data").agents(3);
    /// ```
    #[must_use]
    pub fn agents(mut self, agents: u8) -> Self {
        self.agents = agents;
        self
    }

    /// Changes settings of the nodes in this process: labels, resources, volumes, plugins and ports. Several calls add up.
    ///
    /// ```
    /// let builder = quorate::Cluster::builder().agents(3).nodes(|nodes| nodes.label("zone", "a"));
    /// ```
    #[must_use]
    pub fn nodes(mut self, configure: impl FnOnce(NodeConfig) -> NodeConfig) -> Self {
        self.node = configure(NodeConfig(self.node)).0;
        self
    }
}
