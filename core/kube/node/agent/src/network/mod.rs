//! The network of this node's pods: a network namespace per pod if the machine allows it, otherwise
//! the node's network. [`NetworkManager`] has the addresses, and with its parts the routes to other
//! machines and the rules of NetworkPolicies. [`dns`] serves the names of Services, and [`check`] finds
//! out whether all this works.

mod backends;
pub(crate) mod check;
pub(crate) mod dns;
pub(crate) mod dns_checkpoint;
mod dns_warnings;
mod exposed_ports;
mod exposure;
mod firewall;
mod machine_addresses;
mod manager;
mod mode;
mod plain_routes;
pub mod pod_range;
mod policies;
pub(crate) mod record;
mod sockets;

pub(crate) use backends::backend_data_of;
pub(crate) use machine_addresses::MachineAddresses;
pub(crate) use manager::{
    NetworkConfig, NetworkManager, REACHABILITY_CONDITION, network_annotations_of,
};
pub(crate) use mode::NetworkMode;
pub(crate) use sockets::SocketFilter;
