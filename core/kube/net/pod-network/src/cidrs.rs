//! The ranges from which the pods and Services of a cluster get their addresses.

use crate::Subnet;
use std::net::Ipv4Addr;

/// The prefix length of each half of a default range.
const HALF: u8 = 17;

/// The ranges of a cluster's pods and Services.
///
/// Invariants: there is at least one range of each kind, and no two ranges overlap. A cluster can get further ranges
/// while it runs, but its first range of pods stays.
///
/// ```
/// use quorate_pod_network::ClusterCidrs;
/// let cidrs = ClusterCidrs::around([10, 20, 1, 7].into()).with_pods("10.64.0.0/11".parse()?);
/// assert!(cidrs.is_pod([10, 70, 3, 2].into()) && cidrs.is_service([10, 20, 130, 1].into()));
/// assert_eq!(cidrs.id(), "10-20");
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterCidrs {
    pods: Vec<Subnet>,
    services: Vec<Subnet>,
}

impl ClusterCidrs {
    /// One range for pods and one for Services; `None` if they overlap.
    #[must_use]
    pub fn new(pods: Subnet, services: Subnet) -> Option<Self> {
        (!pods.overlaps(services)).then(|| Self { pods: vec![pods], services: vec![services] })
    }

    /// The default ranges of the cluster that has an address: the lower half of its /16 for pods, and the upper half
    /// for Services.
    #[must_use]
    pub fn around(address: Ipv4Addr) -> Self {
        let [first, second, ..] = address.octets();
        let half = |third| vec![Subnet::new([first, second, third, 0].into(), HALF)];
        Self { pods: half(0), services: half(128) }
    }

    /// Adds a range for pods, unless it overlaps another range.
    #[must_use]
    pub fn with_pods(mut self, range: Subnet) -> Self {
        if !self.all().any(|other| other.overlaps(range)) {
            self.pods.push(range);
        }
        self
    }

    /// Adds a range for Services, unless it overlaps a range of pods. Of two ranges for Services that overlap, the
    /// larger one stays.
    #[must_use]
    pub fn with_services(mut self, range: Subnet) -> Self {
        let is_covered = self.services.iter().any(|other| other.covers(range));
        if !is_covered && !self.pods.iter().any(|other| other.overlaps(range)) {
            self.services.retain(|other| !range.covers(*other));
            self.services.push(range);
        }
        self
    }

    /// The ranges of pods. Each node has a subnet of one of them.
    #[must_use]
    pub fn pods(&self) -> &[Subnet] {
        &self.pods
    }

    /// The ranges of Services.
    #[must_use]
    pub fn services(&self) -> &[Subnet] {
        &self.services
    }

    /// The ranges of pods, and then those of Services.
    pub fn all(&self) -> impl Iterator<Item = Subnet> + '_ {
        self.pods.iter().chain(&self.services).copied()
    }

    /// The range of pods that contains an address.
    #[must_use]
    pub fn pod_range_of(&self, address: Ipv4Addr) -> Option<Subnet> {
        self.pods.iter().copied().find(|range| range.contains(address))
    }

    /// Whether an address is in a range of pods.
    #[must_use]
    pub fn is_pod(&self, address: Ipv4Addr) -> bool {
        self.pod_range_of(address).is_some()
    }

    /// Whether an address is in a range of Services.
    #[must_use]
    pub fn is_service(&self, address: Ipv4Addr) -> bool {
        self.services.iter().any(|range| range.contains(address))
    }

    /// Whether an address is in any of the ranges.
    #[must_use]
    pub fn contains(&self, address: Ipv4Addr) -> bool {
        self.all().any(|range| range.contains(address))
    }

    /// Whether these are loopback addresses, with which pods have no networks of their own.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        self.pods[0].first().is_loopback()
    }

    /// What stands for the cluster in the names of interfaces and tables: `10-20` for the default range of pods
    /// `10.20.0.0/17`, and `0a2a00` for a chosen one such as `10.42.0.0/16`. It has at most 7 characters, and stays
    /// when ranges are added.
    #[must_use]
    pub fn id(&self) -> String {
        match (self.pods[0].first().octets(), self.pods[0].prefix()) {
            ([first, second, 0, _], HALF) => format!("{first}-{second}"),
            ([first, second, third, _], _) => format!("{first:02x}{second:02x}{third:02x}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(text: &str) -> Subnet {
        text.parse().unwrap()
    }

    #[test]
    fn ranges_never_overlap() {
        assert_eq!(ClusterCidrs::new(range("10.0.0.0/8"), range("10.43.0.0/16")), None);
        let cidrs = ClusterCidrs::new(range("10.42.0.0/16"), range("10.43.0.0/24")).unwrap();
        let cidrs = ["10.42.7.0/24", "10.43.0.0/16", "10.64.0.0/11"]
            .into_iter()
            .fold(cidrs, |cidrs, text| cidrs.with_pods(range(text)));
        let cidrs = ["10.43.0.0/16", "10.43.9.0/24", "10.65.0.0/16", "10.96.0.0/12"]
            .into_iter()
            .fold(cidrs, |cidrs, text| cidrs.with_services(range(text)));
        assert_eq!(cidrs.pods(), ["10.42.0.0/16", "10.64.0.0/11"].map(range));
        assert_eq!(cidrs.services(), ["10.43.0.0/16", "10.96.0.0/12"].map(range));
        assert_eq!(cidrs.id(), "0a2a00");
    }
}
