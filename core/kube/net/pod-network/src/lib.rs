//! A network namespace for every pod, a bridge that connects them, and routes to the pods of other machines.
//!
//! The node agent uses this crate. Everything goes through netlink; no program such as `ip` or `nft` is needed, except
//! those of a [`firewall`] that cannot be changed otherwise. The process needs the capabilities `CAP_NET_ADMIN` and `CAP_SYS_ADMIN`.
//!
//! ```text
//! pod's namespace                          this machine                              other machines
//! eth0 10.20.1.7/17 ── veth ── bridge quorate-10-20 ── 10.20.1.1, Services 10.20.128.0/17
//!                                   └── route 10.20.3.0/24 via the other node's address ── its bridge
//! ```
//!
//! A [`NextHop`] says how packets get to another machine: by plain routes, or through an interface that encrypts them, such
//! as [`WireGuard`], or whose packets a program carries ([`Tunnel`]).
//!
//! All nodes of a cluster on one machine share a bridge, named after the cluster's range, so that their pods reach each
//! other without routing. On behalf of pods on other machines, the bridge answers ARP requests (`proxy_arp`). The whole
//! range of Services is local to the machine: pods reach a program that listens on one of its addresses through their
//! gateway.
//!
//! On other systems than Linux, the crate has only [`Subnet`] and [`ClusterCidrs`].
//!
//! Invariants:
//! - A namespace lives as long as the processes in it. When the last one ends, it vanishes with its interfaces, even if
//!   the agent is gone by then.
//! - Every call is idempotent, and a later call completes what an earlier one has left half done.
//! - A pod sends only under its own addresses, where the kernel has nftables for bridges.
//! - The crate never takes a range that something else on the machine routes, and changes no route of others.
//!
//! ```
//! use quorate_pod_network::Subnet;
//! let pods = Subnet::new([10, 20, 1, 0].into(), 24);
//! assert!(pods.contains([10, 20, 1, 7].into()));
//! assert_eq!(pods.to_string(), "10.20.1.0/24");
//! ```

mod cidrs;
#[cfg(target_os = "linux")]
mod conntrack;
#[cfg(target_os = "linux")]
mod error;
#[cfg(target_os = "linux")]
mod features;
#[cfg(target_os = "linux")]
mod filter;
#[cfg(target_os = "linux")]
pub mod firewall;
#[cfg(target_os = "linux")]
mod forwarding;
#[cfg(target_os = "linux")]
mod guard;
#[cfg(target_os = "linux")]
mod host_address;
#[cfg(target_os = "linux")]
mod kernel;
#[cfg(target_os = "linux")]
mod link;
#[cfg(target_os = "linux")]
mod message;
#[cfg(target_os = "linux")]
mod monitor;
#[cfg(target_os = "linux")]
mod namespace;
#[cfg(target_os = "linux")]
mod network;
#[cfg(target_os = "linux")]
mod next_hop;
#[cfg(target_os = "linux")]
mod nftables;
#[cfg(target_os = "linux")]
mod own_table;
#[cfg(target_os = "linux")]
mod restrict;
#[cfg(target_os = "linux")]
mod route;
#[cfg(target_os = "linux")]
mod services;
#[cfg(target_os = "linux")]
mod socket;
#[cfg(target_os = "linux")]
mod source_guard;
mod subnet;
#[cfg(target_os = "linux")]
mod sysctl;
#[cfg(target_os = "linux")]
mod tunnel;
#[cfg(target_os = "linux")]
mod uplink;
#[cfg(target_os = "linux")]
mod wireguard;

pub use cidrs::ClusterCidrs;
#[cfg(target_os = "linux")]
pub use error::Error;
#[cfg(target_os = "linux")]
pub use features::KernelFeature;
#[cfg(target_os = "linux")]
pub use host_address::HostAddress;
#[cfg(target_os = "linux")]
pub use monitor::Monitor;
#[cfg(target_os = "linux")]
pub use namespace::Namespace;
#[cfg(target_os = "linux")]
pub use network::PodNetwork;
#[cfg(target_os = "linux")]
pub use next_hop::NextHop;
#[cfg(target_os = "linux")]
pub use restrict::{Exception, Restrictions};
#[cfg(target_os = "linux")]
pub use services::{DnsRedirect, Endpoints, Filter, PolicyFilters, ServicePort, ServiceRules};
pub use subnet::Subnet;
#[cfg(target_os = "linux")]
pub use tunnel::Tunnel;
#[cfg(target_os = "linux")]
pub use wireguard::{WireGuard, WireGuardPeer};
