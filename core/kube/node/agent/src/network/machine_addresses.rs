//! The addresses at which this node is reached, besides its `InternalIP`.

use crate::AgentOptions;
use quorate_network::node_addresses::{NODE_PORT_ADDRESSES, PUBLIC_ADDRESS};
use quorate_network::{NodePortAddresses, is_local};
use quorate_seams::{Disk, disk};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

/// An empty file in the directory of a node that answers at all addresses by default. Nodes that release 0.3 or an
/// earlier one has created lack it, so that an upgrade opens nothing and moves no tunnel.
const ALL_BY_DEFAULT: &str = "nodeports-on-all-addresses";

/// The node's external addresses, and the addresses of its node ports.
#[derive(Debug)]
pub(crate) struct MachineAddresses {
    pub(crate) external: BTreeSet<IpAddr>,
    pub(crate) node_ports: Option<NodePortAddresses>,
}

impl MachineAddresses {
    /// The addresses that the options give, without defaults.
    pub(crate) fn new(options: &AgentOptions) -> Self {
        let external = options.external_ips.iter().copied().collect();
        Self { external, node_ports: options.node_port_addresses.clone() }
    }

    /// Gives the node with this directory the defaults of a new node, whatever network its pods have now or later.
    pub(crate) fn mark_new(disk: &dyn Disk, dir: &Path) {
        let file = dir.join(ALL_BY_DEFAULT);
        if let Err(error) = disk.create_dir_all(dir).and_then(|()| disk::replace(disk, &file, &[]))
        {
            tracing::warn!(file = %file.display(), %error, "cannot create a file: by default, node ports answer only at the node's address");
        }
    }

    /// Applies the defaults. A node that only its own machine reaches stays at its one address.
    pub(crate) fn set_default(&mut self, disk: &dyn Disk, options: &AgentOptions) {
        if !is_reachable(options) || !disk.exists(&options.dir.join(ALL_BY_DEFAULT)) {
            return;
        }
        if self.external.is_empty() {
            self.external.extend(options.default_external_ip);
        }
        if self.node_ports.is_none() {
            self.node_ports = Some(NodePortAddresses::all());
        }
    }

    /// What proxies and other nodes have to know.
    pub(super) fn annotations(&self) -> BTreeMap<String, String> {
        let public = self.external.iter().find(|it| it.is_ipv4() && !is_local(**it));
        let public = public.map(|it| (PUBLIC_ADDRESS.to_owned(), it.to_string()));
        let node_ports =
            self.node_ports.as_ref().map(|it| (NODE_PORT_ADDRESSES.to_owned(), it.to_string()));
        public.into_iter().chain(node_ports).collect()
    }
}

/// Whether the node has an address at which other machines can reach it.
pub(super) fn is_reachable(options: &AgentOptions) -> bool {
    let address = options.host_ip();
    !address.is_loopback() && address != options.pod_addresses.host()
}
