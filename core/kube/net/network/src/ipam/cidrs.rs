//! The address ranges that a cluster has declared, instead of its default ranges or besides them.
//!
//! Ranges that were chosen or extended stand in annotations of the namespace `default`, which every
//! cluster has and every node may read. ServiceCIDR objects add ranges for Services. A cluster
//! without the annotations has the default ranges of its [`ClusterRange`].
//!
//! Invariant: once a cluster has the annotations it keeps them, and its addresses never move.

use crate::ClusterRange;
use crate::ipam::cidr_rules::check_usable;
use crate::ipam::node_subnets::NodeSubnets;
use futures::future::try_join;
use quorate_kinds::gate::Gate;
use quorate_pod_network::{ClusterCidrs, Subnet};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Error, GroupKind, Object, ObjectKey, Objects, Selector};
use serde_json::Value;
use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// All ranges of pods, separated by commas.
pub(crate) const PODS: &str = "quorate.dev/cluster-cidr";
/// The first range of Services.
pub(crate) const SERVICES: &str = "quorate.dev/service-cidr";
/// The prefix length of each node's subnet, unless it is [`DEFAULT_MASK_SIZE`].
pub(crate) const MASK_SIZE: &str = "quorate.dev/node-cidr-mask-size";
/// The ranges of ServiceCIDRs. Only the copies of nodes have this annotation.
pub(crate) const FURTHER: &str = "quorate.dev/further-service-cidrs";
pub(crate) const DEFAULT_MASK_SIZE: u8 = 24;
/// The ServiceCIDR that shows the first range of Services. Servers write it.
pub(crate) const FIRST_SERVICE_CIDR: &str = "kubernetes";

/// The ranges that the objects of a cluster declare.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredCidrs {
    /// The ranges in the annotations.
    pub(crate) fixed: Option<ClusterCidrs>,
    /// The ranges of ServiceCIDRs, in the order of their names.
    pub(crate) further: Vec<Subnet>,
    mask_size: Option<u8>,
}

impl DeclaredCidrs {
    #[doc(hidden)]
    #[must_use]
    pub fn new(fixed: ClusterCidrs, mask_size: Option<u8>) -> Self {
        Self { fixed: Some(fixed), further: Vec::new(), mask_size }
    }

    /// Makes these the ranges of a cluster in which nothing has an address yet, unless another
    /// server has been faster.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn declare(&self, objects: &Objects) -> Result<(), Error> {
        loop {
            let mut namespace = objects.get(&namespace_kind(), &namespace_key()).await?;
            if Self::from_annotations(&namespace.metadata.annotations).is_fixed() {
                return Ok(());
            }
            namespace.metadata.annotations.extend(self.annotations());
            // Admission lets ranges be extended, but not replaced.
            match objects.without_admission().update(namespace).await {
                Err(error) if error.is_conflict() => {}
                outcome => return outcome.map(drop),
            }
        }
    }

    /// Reads the ranges from a cache that has the namespaces.
    #[must_use]
    pub fn read(snapshot: &Snapshot) -> Self {
        let namespace = snapshot.object(&namespace_kind(), &namespace_key());
        Self::of(namespace.as_deref(), snapshot.objects(&service_cidr_kind()))
    }

    /// Reads the ranges from the store.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn load(objects: &Objects) -> Result<Self, Error> {
        let (namespace, further) = try_join(namespace(objects), service_cidrs(objects)).await?;
        Ok(Self::of(namespace.as_ref(), further))
    }

    pub(crate) fn of(
        namespace: Option<&Object>,
        service_cidrs: impl IntoIterator<Item = impl Borrow<Object>>,
    ) -> Self {
        let declared = namespace.map(|it| Self::from_annotations(&it.metadata.annotations));
        let mut declared = declared.unwrap_or_default();
        for object in service_cidrs {
            let object: &Object = object.borrow();
            if object.metadata.name != FIRST_SERVICE_CIDR {
                // Earlier releases have stored ServiceCIDRs without a check.
                declared.further.extend(range_of(object).filter(|it| check_usable(*it).is_ok()));
            }
        }
        declared
    }

    /// Whether a change may affect the result of [`Self::read`].
    #[must_use]
    pub fn concerns(change: &CacheChange) -> bool {
        match (change.kind.group.as_str(), change.kind.kind.as_str()) {
            ("", "Namespace") => change.key.name == "default",
            ("networking.k8s.io", "ServiceCIDR") => true,
            _ => false,
        }
    }

    /// Reads annotations of the namespace `default`, or those of [`Self::annotations`].
    #[must_use]
    pub fn from_annotations(annotations: &BTreeMap<String, String>) -> Self {
        let list = |name| annotations.get(name).and_then(|it| parse(it).ok()).unwrap_or_default();
        let (pods, services) = (list(PODS), list(SERVICES));
        let first = pods.first().zip(services.first());
        let first = first.and_then(|(pods, services)| ClusterCidrs::new(*pods, *services));
        let mask_size = annotations.get(MASK_SIZE).and_then(|text| text.parse().ok());
        Self {
            fixed: first.map(|first| pods.into_iter().fold(first, ClusterCidrs::with_pods)),
            further: list(FURTHER),
            mask_size: mask_size.filter(|bits| *bits <= 32),
        }
    }

    /// Everything that is declared, as annotations: for nodes, which read no ServiceCIDRs.
    #[must_use]
    pub fn annotations(&self) -> BTreeMap<String, String> {
        let fixed = self.fixed.as_ref();
        let all = [
            (PODS, fixed.map(|it| text(it.pods()))),
            (SERVICES, fixed.map(|it| text(it.services()))),
            (MASK_SIZE, self.mask_size.map(|bits| bits.to_string())),
            (FURTHER, Some(text(&self.further)).filter(|it| !it.is_empty())),
        ];
        all.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text?))).collect()
    }

    /// Whether the ranges were chosen, or those of pods extended. Such a cluster needs pod networks.
    #[must_use]
    pub fn is_fixed(&self) -> bool {
        self.fixed.is_some()
    }

    /// All ranges of the cluster. If it has default ranges, they are derived from the first of these
    /// addresses of its pods or Services that can be in one; `None` if there is no such address.
    pub fn resolve(&self, addresses: impl IntoIterator<Item = Ipv4Addr>) -> Option<ClusterCidrs> {
        let is_further = |it: &Ipv4Addr| self.further.iter().any(|range| range.contains(*it));
        let first = self.fixed.clone().or_else(|| {
            let mut addresses = addresses.into_iter().filter(|it| !is_further(it));
            addresses.find_map(ClusterRange::containing).map(ClusterRange::cidrs)
        });
        first.map(|first| self.extend(first))
    }

    /// All ranges of the cluster in which a node has this subnet. They include the subnet even if
    /// the node has not yet heard of the range that it comes from.
    #[must_use]
    pub fn around(&self, subnet: Subnet) -> ClusterCidrs {
        let fixed = self.fixed.clone().filter(|_| !subnet.first().is_loopback());
        self.extend(fixed.unwrap_or_else(|| ClusterCidrs::around(subnet.first()))).with_pods(subnet)
    }

    /// The addresses of pods and Services in the cluster of the node with this address. The first
    /// /24 of a default range is left out: the store's members may listen there.
    #[must_use]
    pub fn workloads(&self, node: Ipv4Addr) -> Vec<Subnet> {
        let cidrs = self.around(Subnet::new(node, 32));
        if self.is_fixed() && !cidrs.is_loopback() {
            return cidrs.all().collect();
        }
        let [first, second, ..] = node.octets();
        let part = |bits: u8| Subnet::new([first, second, 1 << (24 - bits), 0].into(), bits);
        (18..=24).map(part).chain(cidrs.services().iter().copied()).collect()
    }

    /// The subnet of a node in the cluster's own process, by its number from 0. `default` is the
    /// cluster's default range.
    ///
    /// # Errors
    /// The ranges of pods have fewer subnets.
    pub fn node_subnet(&self, default: ClusterRange, number: u8) -> Result<Subnet, String> {
        let first = self.first(default);
        let ranges = NodeSubnets::of(&first, self.mask_size()).into_iter();
        let mut all = ranges.flat_map(|subnets| subnets.positions().map(move |at| subnets.at(at)));
        all.nth(number.into()).ok_or_else(|| {
            let (ranges, bits) = (text(first.pods()), self.mask_size());
            format!(
                "the cluster CIDR {ranges} has no /{bits} left for this node: add another range"
            )
        })
    }

    /// The ranges without those of ServiceCIDRs, in a cluster with these default ranges.
    pub(crate) fn first(&self, default: ClusterRange) -> ClusterCidrs {
        self.fixed.clone().unwrap_or_else(|| default.cidrs())
    }

    /// Adds the ranges of ServiceCIDRs. Nodes can route them only if pods have networks.
    pub(crate) fn extend(&self, first: ClusterCidrs) -> ClusterCidrs {
        match first.is_loopback() {
            true => first,
            false => self.further.iter().copied().fold(first, ClusterCidrs::with_services),
        }
    }

    /// The prefix length of each node's subnet.
    pub(crate) fn mask_size(&self) -> u8 {
        self.mask_size.unwrap_or(DEFAULT_MASK_SIZE)
    }

    /// The range that the ServiceCIDR `kubernetes` shows, given the address of the Service of that name.
    #[must_use]
    pub fn first_service_range(&self, address: Ipv4Addr) -> Subnet {
        self.fixed.clone().unwrap_or_else(|| ClusterCidrs::around(address)).services()[0]
    }
}

/// Adds the ranges of a cluster to a gate.
pub(crate) fn add_ranges(gate: &mut Gate, cidrs: &ClusterCidrs) {
    for range in cidrs.pods() {
        // A node without privileges gives its pods the same addresses on loopback.
        let [_, second, third, fourth] = range.first().octets();
        gate.add_pod_range([127, second, third, fourth].into(), range.prefix());
        gate.add_pod_range(range.first().into(), range.prefix());
    }
    for range in cidrs.services() {
        gate.add_service_range(range.first().into(), range.prefix());
    }
}

pub(crate) fn namespace_kind() -> GroupKind {
    GroupKind::new("", "Namespace")
}

pub(crate) fn namespace_key() -> ObjectKey {
    ObjectKey::cluster("default")
}

pub(crate) fn service_cidr_kind() -> GroupKind {
    GroupKind::new("networking.k8s.io", "ServiceCIDR")
}

/// The namespace `default`, if it exists yet.
pub(crate) async fn namespace(objects: &Objects) -> Result<Option<Object>, Error> {
    match objects.get(&namespace_kind(), &namespace_key()).await {
        Err(error) if error.is_not_found() => Ok(None),
        found => found.map(Some),
    }
}

/// All ServiceCIDRs; none if the registry lacks the kind.
pub(crate) async fn service_cidrs(objects: &Objects) -> Result<Vec<Object>, Error> {
    let kind = service_cidr_kind();
    if objects.registry().kind(&kind).is_none() {
        return Ok(Vec::new());
    }
    Ok(objects.list(&kind, None, &Selector::default()).await?.items)
}

/// The range of IPv4 addresses in a ServiceCIDR.
pub(crate) fn range_of(service_cidr: &Object) -> Option<Subnet> {
    let ranges = service_cidr.pointer("/spec/cidrs").and_then(Value::as_array)?;
    ranges.iter().find_map(|range| range.as_str()?.parse().ok())
}

/// Reads ranges that are separated by commas.
pub(crate) fn parse(text: &str) -> Result<Vec<Subnet>, String> {
    text.split(',').map(|range| range.trim().parse()).collect()
}

/// Ranges, separated by commas.
pub(crate) fn text(ranges: &[Subnet]) -> String {
    ranges.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workloads_are_pods_and_services_but_no_member() {
        let ends =
            ["64.0/18", "32.0/19", "16.0/20", "8.0/21", "4.0/22", "2.0/23", "1.0/24", "128.0/17"];
        let workloads = DeclaredCidrs::default().workloads([127, 77, 3, 1].into());
        assert_eq!(text(&workloads), ends.map(|end| format!("127.77.{end}")).join(","));

        let ranges = [(PODS, "10.64.0.0/11"), (SERVICES, "10.96.0.0/12"), (FURTHER, "10.7.0.0/24")];
        let ranges = ranges.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let workloads =
            DeclaredCidrs::from_annotations(&ranges.into()).workloads([10, 70, 0, 1].into());
        assert_eq!(text(&workloads), "10.64.0.0/11,10.96.0.0/12,10.7.0.0/24");
    }
}
