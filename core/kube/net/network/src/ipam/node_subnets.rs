//! Divides the ranges of pods into the subnets of nodes, and names the keys by which nodes claim them. Pure.

use quorate_pod_network::{ClusterCidrs, Subnet};
use std::net::Ipv4Addr;
use std::ops::Range;

/// The claims in a default range, by the number of the node.
pub(crate) const NUMBERED: &str = "/quorate/network/nodes/";
/// The claims in all other ranges, by the first address of the subnet.
pub(crate) const ADDRESSED: &str = "/quorate/network/subnets/";

/// One range of pods, in subnets of equal size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeSubnets {
    pub(crate) range: Subnet,
    mask_size: u8,
    /// Whether this is the lower half of a [`ClusterRange`](crate::ClusterRange), whose first /24 no node gets.
    pub(crate) is_default: bool,
}

impl NodeSubnets {
    /// The subnets of each range of pods.
    pub(crate) fn of(cidrs: &ClusterCidrs, mask_size: u8) -> Vec<Self> {
        let divide = |(at, range): (usize, &Subnet)| {
            let is_half = ClusterCidrs::around(range.first()).pods() == [*range];
            Self { range: *range, mask_size, is_default: at == 0 && mask_size == 24 && is_half }
        };
        cidrs.pods().iter().enumerate().map(divide).collect()
    }

    /// The positions of the subnets that nodes can get.
    pub(crate) fn positions(self) -> Range<u32> {
        let bits = self.mask_size.checked_sub(self.range.prefix());
        let count = bits.and_then(|bits| 1u32.checked_shl(bits.into())).unwrap_or(0);
        u32::from(self.is_default)..count
    }

    /// The subnet at one of the [positions](Self::positions).
    pub(crate) fn at(self, position: u32) -> Subnet {
        let offset = position.checked_shl(self.host_bits()).unwrap_or(0);
        Subnet::new(Ipv4Addr::from_bits(self.range.first().to_bits() | offset), self.mask_size)
    }

    /// The position of the subnet that contains an address.
    pub(crate) fn position_of(self, address: Ipv4Addr) -> Option<u32> {
        let position = (address & !self.range.mask()).to_bits().checked_shr(self.host_bits())?;
        (self.range.contains(address) && self.positions().contains(&position)).then_some(position)
    }

    /// The key with the name of the node that has the subnet at a position.
    pub(crate) fn key(self, position: u32) -> String {
        match self.is_default {
            true => format!("{NUMBERED}{}", position - 1),
            false => format!("{ADDRESSED}{}", self.at(position).first()),
        }
    }

    fn host_bits(self) -> u32 {
        32 - u32::from(self.mask_size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClusterRange;

    #[test]
    fn a_default_range_keeps_the_subnets_and_keys_of_earlier_releases() {
        let range = ClusterRange::new(20);
        let further = "10.64.0.0/17".parse().unwrap();
        let all = NodeSubnets::of(&range.cidrs().with_pods(further), 24);
        assert_eq!(all[0].positions().len(), usize::from(ClusterRange::NODES));
        for (node, position) in (0..).zip(all[0].positions()) {
            assert_eq!(all[0].at(position), Subnet::new(range.node_subnet(node), 24));
            assert_eq!(all[0].key(position), format!("/quorate/network/nodes/{node}"));
            assert_eq!(all[0].position_of(range.node_subnet(node)), Some(position));
        }
        assert_eq!(all[0].position_of(range.member_address(0)), None);
        assert_eq!(all[1].key(0), "/quorate/network/subnets/10.64.0.0");
    }

    #[test]
    fn a_chosen_range_is_divided_by_the_mask_size() {
        let [pods, services] = ["10.64.0.0/13", "10.96.0.0/12"].map(|it| it.parse().unwrap());
        let subnets = NodeSubnets::of(&ClusterCidrs::new(pods, services).unwrap(), 26)[0];
        assert_eq!(subnets.positions(), 0..8192);
        assert_eq!(subnets.at(8191).to_string(), "10.71.255.192/26");
        assert_eq!(subnets.position_of([10, 64, 1, 70].into()), Some(5));
        assert_eq!(subnets.position_of([10, 72, 1, 70].into()), None);
    }
}
