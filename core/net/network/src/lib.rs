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
//! Invariants: an address is assigned in the transaction that stores the Service, so no two
//! Services share one. No other object gets traffic for an address of the cluster, and proxies connect
//! only where the [`ProxyGate`] lets them. An open connection stays open when its pod stops being ready.
//!
//! Of several programs of a cluster on one machine, one serves the addresses of Services, and another takes over when
//! it ends.

mod activator;
mod admission;
mod affinity;
mod agreement;
mod backend;
mod cidr_options;
mod cidr_rules;
mod cidrs;
mod connection_limit;
mod dialer;
mod error;
mod files;
mod fuzz;
mod gate;
mod held_range;
mod host_ports;
mod keep_alive;
mod listen;
mod listeners;
mod load_balancer;
mod machine;
mod machine_ports;
mod nftables;
mod node_subnets;
mod nodes;
#[doc(hidden)]
pub mod own_address;
pub mod policy;
mod pool;
mod proxy;
mod range_lock;
mod refusals;
mod registry;
mod relay;
mod renumber;
mod reserved;
mod rootless;
pub mod table;
mod tcp;
mod traffic;
mod udp;

pub use activator::{Activator, Hold};
pub use admission::{NODE_PORTS, ServiceAddresses};
pub use agreement::AgreedRange;
pub use backend::{Backends, Connection};
pub use cidr_options::CidrOptions;
pub use cidrs::DeclaredCidrs;
pub use dialer::Dialer;
pub use error::Error;
pub use files::open_files;
#[doc(hidden)]
pub use fuzz::fuzz_rules;
pub use gate::ProxyGate;
pub use held_range::HeldRange;
pub use keep_alive::keep_alive;
pub use listen::bind_when_free;
pub use load_balancer::{ExternalLoadBalancers, LoadBalancers};
pub use machine::is_local;
#[doc(hidden)]
pub use machine_ports::MachinePorts;
pub use nodes::NodeAddresses;
pub use pool::{ClusterRange, LoopbackRange, RangeClaim};
pub use proxy::{Proxy, ProxyMode, ProxyOptions, ProxyStats};
pub use quorate_pod_network::{ClusterCidrs, Subnet};
pub use registry::{RangeEntry, RangeOwner, RangeRegistry};
pub use renumber::renumber;
pub use rootless::Rootless;
pub use traffic::{Connections, ServiceTraffic};
