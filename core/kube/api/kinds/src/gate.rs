//! The gate for connections that servers and nodes make on behalf of a namespace, and for addresses that its objects
//! claim. Pure.
//!
//! Proxies, probes, hooks and the Ingress connect from a machine's own network, where loopback is open and
//! NetworkPolicies make exceptions. The gate keeps them from reaching what the namespace's pods could not.
//!
//! | address | connect, confined | connect, privileged | claim |
//! |---|---|---|---|
//! | unspecified, link-local, multicast, broadcast | no | no | no |
//! | a pod of the namespace, also on loopback | yes | yes | no |
//! | a pod of another namespace | no | unless a NetworkPolicy isolates it | no |
//! | in a range of pods, without a known pod | yes | yes | no |
//! | in a range of Services | no | yes | no |
//! | a node's own, in its range of pods | no | yes | if the node publishes it |
//! | any other loopback address | no | yes | no |
//! | any other address of this machine | no | yes | yes |
//! | outside the cluster | yes | yes | yes |
//!
//! An IPv4 address that is mapped to IPv6 counts as that IPv4 address. Resolve names first, and connect to the address
//! that has passed.
//!
//! ```
//! use quorate_kinds::gate::{Gate, Refusal, Tenant};
//! let mut gate = Gate::default();
//! gate.add_pod("shop", [127, 20, 1, 2].into());
//! let connect = |to: [u8; 4]| gate.connect(Tenant::confined("shop"), to.into(), &|_| false);
//! assert_eq!(connect([127, 20, 1, 2]), Ok(()));
//! assert_eq!(connect([127, 0, 0, 1]), Err(Refusal::Loopback));
//! ```

use crate::address::{parse_cidr, parse_ip};
use quorate_resources::Object;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// The label of a namespace with the Pod Security Standard that it enforces.
const ENFORCE: &str = "pod-security.kubernetes.io/enforce";

/// The namespace on whose behalf something is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenant<'n> {
    namespace: &'n str,
    is_confined: bool,
}

impl<'n> Tenant<'n> {
    /// A namespace that is not trusted with the machines.
    #[must_use]
    pub fn confined(namespace: &'n str) -> Self {
        Self { namespace, is_confined: true }
    }

    /// A namespace whose pods may use the network of their machine anyway.
    #[must_use]
    pub fn privileged(namespace: &'n str) -> Self {
        Self { namespace, is_confined: false }
    }

    /// A Namespace object is confined if it enforces a Pod Security Standard other than `privileged`.
    #[must_use]
    pub fn of(namespace: &'n Object) -> Self {
        let level = namespace.metadata.labels.get(ENFORCE);
        let is_confined = level.is_some_and(|level| level != "privileged");
        Self { namespace: &namespace.metadata.name, is_confined }
    }

    /// Whether it is not trusted with the machines.
    #[must_use]
    pub fn is_confined(self) -> bool {
        self.is_confined
    }
}

/// Why the gate refuses an address. The text completes a sentence that begins with the address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// It names no single host, or one that only the machine's own link has, such as a cloud's metadata service.
    #[error("is an unspecified, link-local, multicast or broadcast address")]
    Special,
    /// It is a loopback address that no pod of the namespace has.
    #[error("is a loopback address of the machine")]
    Loopback,
    /// A machine of the cluster has it.
    #[error("is an address of a node")]
    Machine,
    /// It is not that of a pod of the namespace.
    #[error("is not the address of a pod in this namespace")]
    ForeignPod,
    /// The cluster assigns it.
    #[error("is in the cluster's ranges for pods and Services")]
    Cluster,
}

/// What is known of the addresses of a cluster. An empty gate still tells loopback and special addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gate {
    /// The namespace of each pod's address; `None` if pods of several have it.
    pods: BTreeMap<IpAddr, Option<String>>,
    isolated: BTreeSet<IpAddr>,
    pod_ranges: Cidrs,
    service_ranges: Cidrs,
    /// The nodes' own addresses in their ranges of pods, each with whether the node publishes it.
    gateways: BTreeMap<IpAddr, bool>,
}

/// The first addresses of ranges, by the length of their prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Cidrs(BTreeMap<u8, BTreeSet<IpAddr>>);

impl Cidrs {
    fn add(&mut self, address: IpAddr, length: u8) {
        self.0.entry(length).or_default().insert(network(address, length));
    }

    fn contains(&self, address: IpAddr) -> bool {
        let has = |(length, firsts): (&u8, &BTreeSet<IpAddr>)| {
            firsts.contains(&network(address, *length))
        };
        self.0.iter().any(has)
    }
}

/// The first address of a range. A prefix that is too long covers the whole address.
fn network(address: IpAddr, length: u8) -> IpAddr {
    ipnet::IpNet::new(address, length).map_or(address, |range| range.network())
}

impl Gate {
    /// Reads an address as Kubernetes does: IPv4 may have leading zeros, or be mapped to IPv6.
    #[must_use]
    pub fn parse(text: &str) -> Option<IpAddr> {
        parse_ip(text)
    }

    /// Adds the address of a pod. Loopback addresses that machines and members of the store use are no pod's,
    /// whatever its status says.
    pub fn add_pod(&mut self, namespace: &str, address: IpAddr) {
        let address = address.to_canonical();
        if !is_machines_loopback(address) {
            let owner = self.pods.entry(address).or_insert_with(|| Some(namespace.to_owned()));
            owner.take_if(|owner| owner.as_str() != namespace);
        }
    }

    /// Notes that a NetworkPolicy restricts who may connect to the pod at an address.
    pub fn isolate(&mut self, address: IpAddr) {
        self.isolated.insert(address.to_canonical());
    }

    /// Adds a range of the cluster's pods.
    pub fn add_pod_range(&mut self, first: IpAddr, prefix: u8) {
        self.pod_ranges.add(first, prefix);
    }

    /// Adds a range of the cluster's Services.
    pub fn add_service_range(&mut self, first: IpAddr, prefix: u8) {
        self.service_ranges.add(first, prefix);
    }

    /// Notes a node's own address, which is the first one of its `podCIDR`.
    pub fn add_node(&mut self, node: &Object) {
        let range = node.pointer("/spec/podCIDR").and_then(Value::as_str).and_then(parse_cidr);
        let Some(IpAddr::V4(first)) = range.map(|range| range.network()) else { return };
        let own = IpAddr::from(Ipv4Addr::from_bits(first.to_bits().saturating_add(1)));
        let published = node.pointer("/status/addresses").and_then(Value::as_array);
        let mut published = published.into_iter().flatten();
        let is_published =
            published.any(|it| it["address"].as_str().and_then(parse_ip) == Some(own));
        *self.gateways.entry(own).or_default() |= is_published;
    }

    /// Whether a connection may be made to an address on behalf of a namespace. `here` returns whether the machine
    /// that would connect has an address; it is asked only about those outside the cluster's ranges.
    ///
    /// # Errors
    /// It may not.
    pub fn connect(
        &self,
        tenant: Tenant<'_>,
        to: IpAddr,
        here: &dyn Fn(IpAddr) -> bool,
    ) -> Result<(), Refusal> {
        let to = to.to_canonical();
        let owner = self.pods.get(&to);
        let is_own = owner.is_some_and(|owner| owner.as_deref() == Some(tenant.namespace));
        if is_special(to) {
            Err(Refusal::Special)
        } else if !is_own && self.isolated.contains(&to) {
            Err(Refusal::ForeignPod)
        } else if !tenant.is_confined {
            Ok(())
        } else if is_machines_loopback(to) {
            Err(Refusal::Loopback)
        } else if self.service_ranges.contains(to) {
            Err(Refusal::Cluster)
        } else if self.gateways.contains_key(&to) {
            Err(Refusal::Machine)
        } else if owner.is_some() || self.pod_ranges.contains(to) {
            (is_own || owner.is_none()).then_some(()).ok_or(Refusal::ForeignPod)
        } else if to.is_loopback() {
            Err(Refusal::Loopback)
        } else if here(to) {
            Err(Refusal::Machine)
        } else {
            Ok(())
        }
    }

    /// Whether an object may ask for the traffic to an address, as a Service does with `externalIPs`. No namespace
    /// may claim more than another. Who gets a port that several want is for the caller to decide.
    ///
    /// # Errors
    /// It may not.
    pub fn claim(&self, address: IpAddr) -> Result<(), Refusal> {
        let address = address.to_canonical();
        let is_for_pods = self.pods.contains_key(&address) || self.pod_ranges.contains(address);
        let is_published = self.gateways.get(&address) == Some(&true);
        if is_special(address) {
            Err(Refusal::Special)
        } else if address.is_loopback() {
            Err(Refusal::Loopback)
        } else if self.service_ranges.contains(address) || (is_for_pods && !is_published) {
            Err(Refusal::Cluster)
        } else {
            Ok(())
        }
    }
}

fn is_special(address: IpAddr) -> bool {
    match address {
        // Linux delivers what is sent to 0.0.0.0 to the machine itself.
        IpAddr::V4(ip) => {
            ip.octets()[0] == 0 || ip.is_link_local() || ip.is_multicast() || ip.is_broadcast()
        }
        IpAddr::V6(ip) => ip.is_unspecified() || ip.is_unicast_link_local() || ip.is_multicast(),
    }
}

/// Whether it is a loopback address that no pod can have: programs of the machine listen in `127.0.0.0/16`, and the
/// members of a store in `127.C.0.0/24`.
fn is_machines_loopback(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(ip) => matches!(ip.octets(), [127, 0, ..] | [127, _, 0, _]),
        IpAddr::V6(ip) => ip.is_loopback(),
    }
}
