//! Address ranges of clusters: each is a /16 of loopback or private addresses.
//!
//! Layout of `127.C.0.0/16`, for C in 16 to 250: members have `127.C.0.M`; nodes have
//! `127.C.N.0/24` for N in 1 to 127, and their pods the addresses .2 to .254 of it; Services have
//! `127.C.128.1` to `127.C.250.254`. Port 4701 of `127.C.255.254` is the range's mark: the cluster
//! that uses the range listens on it.
//!
//! Loopback addresses cannot be reached from other network namespaces. So clusters whose pods have
//! their own namespaces use private addresses of the same form, usually `10.C.0.0/16`. C is the
//! same for both: the cluster that owns `127.C.0.0/16` on the machine also owns these. Members
//! always have loopback addresses.
//!
//! The [`RangeRegistry`] records which range belongs to a stopped cluster.

use crate::ipam::range_lock::RangeLock;
use crate::{Error, RangeRegistry};
use quorate_pod_network::ClusterCidrs;
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::str::FromStr;

/// Port of a range's mark.
const MARK_PORT: u16 = 4701;
const FIRST: u8 = 16;
const LAST: u8 = 250;
const SERVICE_SUBNETS: std::ops::RangeInclusive<u8> = 128..=250;

/// The first octet of loopback addresses.
const LOOPBACK: u8 = 127;
/// The first octets of private addresses, most common first.
const PRIVATE: [u8; 3] = [10, 172, 100];

/// The addresses of one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterRange {
    net: u8,
    octet: u8,
}

impl ClusterRange {
    /// The most nodes that can have a subnet of the range.
    pub const NODES: u8 = 127;

    /// The range `127.<octet>.0.0/16`.
    #[must_use]
    pub const fn new(octet: u8) -> Self {
        Self { net: LOOPBACK, octet }
    }

    /// The loopback range with the same second octet.
    #[must_use]
    pub const fn loopback(self) -> Self {
        Self::new(self.octet)
    }

    /// Whether these are loopback addresses.
    #[must_use]
    pub const fn is_loopback(self) -> bool {
        self.net == LOOPBACK
    }

    /// The private ranges that belong to the owner of this range, most common first.
    pub fn private(self) -> impl Iterator<Item = Self> {
        let octet = self.octet;
        PRIVATE.into_iter().map(move |net| Self { net, octet }).filter(|range| range.is_private())
    }

    /// Whether the addresses are reserved for private use (RFC 1918, RFC 6598).
    fn is_private(self) -> bool {
        match self.net {
            10 => true,
            172 => (16..=31).contains(&self.octet),
            100 => (64..=127).contains(&self.octet),
            _ => false,
        }
    }

    /// All ranges that clusters can have.
    pub fn all() -> impl Iterator<Item = Self> {
        (FIRST..=LAST).map(Self::new)
    }

    /// The range that contains an address; `None` if no cluster can have that range.
    #[must_use]
    pub fn containing(address: Ipv4Addr) -> Option<Self> {
        let range = Self::of(address);
        let possible = range.is_loopback() || range.is_private();
        (possible && (FIRST..=LAST).contains(&range.octet)).then_some(range)
    }

    /// The range with the first two octets of an address.
    pub(crate) fn of(address: Ipv4Addr) -> Self {
        let [net, octet, _, _] = address.octets();
        Self { net, octet }
    }

    /// The halves of the range: the default ranges of pods and Services.
    #[must_use]
    pub fn cidrs(self) -> ClusterCidrs {
        ClusterCidrs::around(self.node_subnet(0))
    }

    /// The second octet.
    #[must_use]
    pub const fn octet(self) -> u8 {
        self.octet
    }

    /// Address of a member; members are numbered from 0 to 253.
    #[must_use]
    pub fn member_address(self, member: u8) -> Ipv4Addr {
        Ipv4Addr::new(LOOPBACK, self.octet, 0, 1 + member % 254)
    }

    /// First address of the /24 of a node; nodes are numbered from 0 to 126.
    #[must_use]
    pub fn node_subnet(self, node: u8) -> Ipv4Addr {
        Ipv4Addr::new(self.net, self.octet, 1 + node % Self::NODES, 0)
    }

    /// Translates an address from another range to the same position in this one; `None` if it is
    /// not in the other range.
    #[must_use]
    pub fn counterpart(self, address: Ipv4Addr, other: Self) -> Option<Ipv4Addr> {
        let [_, _, subnet, host] = address.octets();
        other.contains(address).then(|| Ipv4Addr::new(self.net, self.octet, subnet, host))
    }

    /// The number of the node whose /24 contains an address.
    #[must_use]
    pub fn node_of(self, address: Ipv4Addr) -> Option<u8> {
        let [_, _, subnet, _] = address.octets();
        subnet.checked_sub(1).filter(|node| self.contains(address) && *node < Self::NODES)
    }

    /// Whether a Service may have the address.
    #[must_use]
    pub fn is_service_address(self, address: Ipv4Addr) -> bool {
        let [_, _, subnet, host] = address.octets();
        self.contains(address) && SERVICE_SUBNETS.contains(&subnet) && (1..=254).contains(&host)
    }

    fn contains(self, address: Ipv4Addr) -> bool {
        Self::of(address) == self
    }

    /// All addresses for Services, each once, starting at one that the seed determines, so that a
    /// Service tends to get the same address again.
    pub fn service_addresses(self, seed: u64) -> impl Iterator<Item = Ipv4Addr> {
        let subnets = u64::from(SERVICE_SUBNETS.end() - SERVICE_SUBNETS.start()) + 1;
        let all = subnets * 254;
        (0..all).map(move |step| {
            let at = (seed % all + step) % all;
            let subnet = SERVICE_SUBNETS.start() + u8::try_from(at / 254).unwrap_or(0);
            Ipv4Addr::new(self.net, self.octet, subnet, 1 + u8::try_from(at % 254).unwrap_or(0))
        })
    }
}

impl fmt::Display for ClusterRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.0.0/16", self.net, self.octet)
    }
}

impl FromStr for ClusterRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let numbers = text.strip_suffix(".0.0/16").and_then(|numbers| numbers.split_once('.'));
        let range = numbers.and_then(|(net, octet)| {
            let range = Self { net: net.parse().ok()?, octet: octet.parse().ok()? };
            (range.is_loopback() || range.is_private()).then_some(range)
        });
        range.ok_or_else(|| format!("{text:?} is not a range such as 127.16.0.0/16"))
    }
}

/// A range that this process holds on this machine until the value is dropped.
#[derive(Debug)]
pub struct RangeClaim {
    range: ClusterRange,
    _mark: TcpListener,
    _lock: Option<RangeLock>,
}

impl RangeClaim {
    /// Holds a range that belongs to no other cluster on this machine.
    ///
    /// # Errors
    /// Every range is in use.
    pub fn any() -> Result<Self, Error> {
        RangeRegistry::shared().claim_for_process()
    }

    /// Holds a particular range, even if the registry lists another owner, as long as it is not in
    /// use.
    ///
    /// # Errors
    /// Another process holds it.
    pub fn hold(range: ClusterRange) -> Result<Self, Error> {
        let (octet, address) = (range.octet, mark(range));
        Self::bind(range).map_err(|source| Error::RangeInUse { octet, address, source })
    }

    /// The same as [`RangeClaim::hold`], but `None` if another process holds the range.
    pub(crate) fn try_hold(range: ClusterRange) -> Result<Option<Self>, Error> {
        match Self::bind(range) {
            Ok(claim) => Ok(Some(claim)),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
            Err(source) => Err(Error::Loopback { address: mark(range), source }),
        }
    }

    fn bind(range: ClusterRange) -> io::Result<Self> {
        Ok(Self { range: range.loopback(), _mark: TcpListener::bind(mark(range))?, _lock: None })
    }

    /// The same claim, which keeps a lock for as long as it lasts.
    pub(crate) fn with_lock(self, lock: RangeLock) -> Self {
        Self { _lock: Some(lock), ..self }
    }

    /// The range.
    #[must_use]
    pub fn range(&self) -> ClusterRange {
        self.range
    }
}

fn mark(range: ClusterRange) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, range.octet, 255, 254)), MARK_PORT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn service_addresses_come_once_each_and_lie_in_the_range() {
        let range = ClusterRange::new(77);
        let all: Vec<_> = range.service_addresses(u64::MAX).collect();
        let distinct: BTreeSet<_> = all.iter().collect();
        assert_eq!(all.len(), 123 * 254);
        assert_eq!(distinct.len(), all.len());
        assert!(all.iter().all(|address| range.is_service_address(*address)));
        assert!(!range.is_service_address(range.node_subnet(126)));
    }

    #[test]
    fn two_clusters_never_hold_the_same_range() {
        let first = RangeClaim::any().unwrap();
        let second = RangeClaim::any().unwrap();
        assert_ne!(first.range(), second.range());
        let error = RangeClaim::hold(first.range()).unwrap_err().to_string();
        assert!(error.contains("in use by another cluster"), "{error}");
    }

    #[test]
    fn private_ranges_have_the_offsets_of_their_loopback_range() {
        let loopback = ClusterRange::new(20);
        let private: Vec<String> = loopback.private().map(|range| range.to_string()).collect();
        assert_eq!(private, ["10.20.0.0/16", "172.20.0.0/16"]);
        for range in ClusterRange::all().flat_map(ClusterRange::private) {
            assert_eq!(range.to_string().parse(), Ok(range));
            assert_eq!(ClusterRange::containing(range.node_subnet(3)), Some(range));
            let service = range.service_addresses(7).next().unwrap();
            assert!(range.is_service_address(service));
            assert!(!range.loopback().is_service_address(service));
            let place = range.loopback().counterpart(service, range).unwrap();
            assert!(
                place.is_loopback() && range.counterpart(place, range.loopback()) == Some(service)
            );
            assert!(range.member_address(0).is_loopback());
        }
        assert_eq!(ClusterRange::containing([10, 8, 0, 1].into()), None);
        assert_eq!(ClusterRange::containing([192, 168, 20, 1].into()), None);
    }

    #[test]
    fn a_range_round_trips_through_text() {
        for range in ClusterRange::all() {
            assert_eq!(range.to_string().parse(), Ok(range));
        }
        for text in ["127.300.0.0/16", "127.16.0.0/24", "11.16.0.0/16", "172.40.0.0/16", ""] {
            let error = text.parse::<ClusterRange>().unwrap_err();
            assert!(error.contains(&format!("{text:?}")), "{error}");
        }
    }
}
