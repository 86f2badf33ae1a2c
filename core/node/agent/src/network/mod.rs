//! The network of this node's pods: a network namespace per pod if the machine allows it, otherwise
//! the node's network. [`NetworkManager`] has the addresses, and with its parts the routes to other
//! machines and the rules of NetworkPolicies. [`dns`] serves the names of Services, and [`check`] finds
//! out whether all this works.

pub mod backend;
mod backends;
pub(crate) mod check;
pub(crate) mod dns;
pub(crate) mod dns_checkpoint;
mod firewall;
mod manager;
mod mode;
pub mod pod_range;
mod policies;
pub(crate) mod ports;
pub(crate) mod record;

pub(crate) use backends::backend_data_of;
pub(crate) use manager::{NetworkConfig, NetworkManager, REACHABILITY_CONDITION};
pub(crate) use mode::NetworkMode;
