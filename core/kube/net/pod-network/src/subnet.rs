//! Ranges of IPv4 addresses.

use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

/// A range of IPv4 addresses that share a prefix, such as `10.20.1.0/24`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subnet {
    first: Ipv4Addr,
    prefix: u8,
}

impl Subnet {
    /// The range that contains `address` and has a prefix of this many bits, at most 32.
    #[must_use]
    pub fn new(address: Ipv4Addr, prefix: u8) -> Self {
        let prefix = prefix.min(32);
        Self { first: Ipv4Addr::from_bits(address.to_bits() & mask(prefix)), prefix }
    }

    /// The first address of the range.
    #[must_use]
    pub fn first(self) -> Ipv4Addr {
        self.first
    }

    /// The last address of the range.
    #[must_use]
    pub fn last(self) -> Ipv4Addr {
        self.first | !self.mask()
    }

    /// The netmask, such as `255.255.255.0`.
    #[must_use]
    pub fn mask(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(mask(self.prefix))
    }

    /// The length of the prefix in bits.
    #[must_use]
    pub fn prefix(self) -> u8 {
        self.prefix
    }

    /// Whether the range contains an address.
    #[must_use]
    pub fn contains(self, address: Ipv4Addr) -> bool {
        Self::new(address, self.prefix) == self
    }

    /// Whether the range contains all addresses of another one.
    #[must_use]
    pub fn covers(self, other: Self) -> bool {
        self.prefix <= other.prefix && self.contains(other.first)
    }

    /// Whether the ranges have addresses in common.
    #[must_use]
    pub fn overlaps(self, other: Self) -> bool {
        self.covers(other) || other.covers(self)
    }
}

fn mask(prefix: u8) -> u32 {
    u32::MAX.checked_shl(32 - u32::from(prefix)).unwrap_or(0)
}

impl fmt::Display for Subnet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.prefix)
    }
}

impl FromStr for Subnet {
    type Err = String;

    /// Reads CIDR notation. Bits beyond the prefix are ignored, as in Kubernetes.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let range = text.split_once('/').and_then(|(address, prefix)| {
            Some(Self::new(address.parse().ok()?, prefix.parse().ok().filter(|bits| *bits <= 32)?))
        });
        range.ok_or_else(|| {
            format!("{text:?} is not a range of IPv4 addresses such as 10.42.0.0/16")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subnet(address: [u8; 4], prefix: u8) -> Subnet {
        Subnet::new(address.into(), prefix)
    }

    #[test]
    fn a_range_is_read_from_cidr_notation() {
        let range: Subnet = "10.70.3.9/11".parse().unwrap();
        assert_eq!((range, range.last()), (subnet([10, 64, 0, 0], 11), [10, 95, 255, 255].into()));
        for text in ["", "10.64.0.0", "10.64.0.0/33", "10.64/11", "fd00::/64"] {
            assert!(text.parse::<Subnet>().unwrap_err().contains(&format!("{text:?}")));
        }
    }

    #[test]
    fn ranges_overlap_if_one_contains_the_other() {
        let node = subnet([10, 20, 3, 9], 24);
        assert_eq!(node.to_string(), "10.20.3.0/24");
        for (other, overlaps) in [
            (subnet([10, 20, 0, 0], 16), true),
            (subnet([10, 20, 3, 128], 25), true),
            (subnet([0, 0, 0, 0], 0), true),
            (subnet([10, 20, 4, 0], 24), false),
            (subnet([10, 21, 3, 0], 32), false),
        ] {
            assert_eq!(
                (node.overlaps(other), other.overlaps(node)),
                (overlaps, overlaps),
                "{other}"
            );
        }
    }
}
