//! The service network: addresses for pods and Services, and a layer-4 proxy.
//!
//! Every cluster has a range of loopback addresses on its machine, `127.C.0.0/16`, on which Linux
//! lets every user listen without any setup. Pods with their own network namespaces use private
//! addresses of the same form. See [`ClusterRange`] for the layout of a range and [`RangeRegistry`]
//! for how clusters on one machine get different ones. A cluster with private addresses can have
//! other or further ranges: see [`CidrOptions`] and [`DeclaredCidrs`].
//!
//! [`ServiceAddresses`] and [`NodeAddresses`] assign `spec.clusterIP` and `spec.podCIDR` from the
//! range. The [`Proxy`] does the work of kube-proxy: it listens for all addresses in the [`table`]
//! of Services, and forwards connections and datagrams to ready pods. Where pods have their own
//! network namespaces, the kernel does most of this with nftables rules built from the same table.
//!
//! A part uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `error`, `frontend`, `objects`, `node_addresses`, `reserved` | values, the fields of Services and nodes, and the cluster's own ports |
//! | `machine`, `own_address`, `rootless` | know the sockets and addresses of this machine, and give a user a network |
//! | `ipam` | gives clusters their ranges, and nodes and Services their addresses |
//! | `policy` | decides which connections NetworkPolicies allow |
//! | `load_balancer` | publishes the addresses of load balancers |
//! | `table` | computes where a machine listens, and the pods behind each address |
//! | `proxy` | forwards connections and datagrams, in this process or by nftables |
//! | `fuzz` | runs tables and rules on arbitrary objects |
//!
//! Invariants: an address is assigned in the transaction that stores the Service, so no two
//! Services share one. No other object gets traffic for an address of the cluster, and proxies connect
//! only where the [`ProxyGate`] lets them. An open connection stays open when its pod stops being ready.
//!
//! Of several programs of a cluster on one machine, one serves the addresses of Services, and another takes over when
//! it ends.
//!
//! Policies, the table and the proxy need Linux. The assignment of addresses also compiles on macOS, for control planes in tests.
#![cfg_attr(
    not(target_os = "linux"),
    allow(dead_code, unreachable_pub, reason = "only the proxy uses some helpers")
)]

mod error;
mod frontend;
#[cfg(target_os = "linux")]
mod fuzz;
mod ipam;
mod load_balancer;
mod machine;
#[doc(hidden)]
pub mod node_addresses;
mod objects;
#[doc(hidden)]
pub mod own_address;
#[cfg(target_os = "linux")]
pub mod policy;
#[cfg(target_os = "linux")]
mod proxy;
mod reserved;
#[cfg(target_os = "linux")]
mod rootless;
#[cfg(target_os = "linux")]
pub mod table;
#[cfg(test)]
mod tests;

pub use error::Error;
#[doc(hidden)]
#[cfg(target_os = "linux")]
pub use fuzz::fuzz_rules;
pub use ipam::admission::{NODE_PORTS, ServiceAddresses};
pub use ipam::agreement::AgreedRange;
pub use ipam::cidr_options::CidrOptions;
pub use ipam::cidrs::DeclaredCidrs;
pub use ipam::held_range::HeldRange;
pub use ipam::nodes::NodeAddresses;
pub use ipam::pool::{ClusterRange, RangeClaim};
pub use ipam::registry::{RangeEntry, RangeOwner, RangeRegistry};
pub use ipam::renumber::renumber;
pub use load_balancer::{ExternalLoadBalancers, LoadBalancers};
pub use machine::files::open_files;
#[doc(hidden)]
#[cfg(target_os = "linux")]
pub use machine::host_addresses;
pub use machine::is_local;
pub use machine::keep_alive::keep_alive;
pub use machine::listen::bind_when_free;
#[doc(hidden)]
pub use machine::sockets::listening;
#[doc(inline)]
pub use node_addresses::NodePortAddresses;
#[cfg(target_os = "linux")]
pub use proxy::activator::{Activator, Hold};
#[cfg(target_os = "linux")]
pub use proxy::backend::{Backends, Connection};
#[cfg(target_os = "linux")]
pub use proxy::dialer::Dialer;
#[doc(hidden)]
#[cfg(target_os = "linux")]
pub use proxy::machine_ports::MachinePorts;
#[cfg(target_os = "linux")]
pub use proxy::traffic::{Connections, ServiceTraffic};
#[cfg(target_os = "linux")]
pub use proxy::{Proxy, ProxyMode, ProxyOptions, ProxyStats};
#[doc(hidden)]
#[cfg(target_os = "linux")]
pub use quorate_pod_network::HostAddress;
pub use quorate_pod_network::{ClusterCidrs, Subnet};
#[cfg(target_os = "linux")]
pub use rootless::Rootless;
#[cfg(target_os = "linux")]
pub use table::gate::ProxyGate;
