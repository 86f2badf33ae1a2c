//! Which addresses of its ranges a Service can get, and in which order. Pure.

use crate::ClusterRange;
use quorate_pod_network::{ClusterCidrs, Subnet};
use std::net::Ipv4Addr;

/// The first range of Services, if it is the upper half of a [`ClusterRange`], which has a layout of its own.
fn default_range(cidrs: &ClusterCidrs) -> Option<ClusterRange> {
    let first = cidrs.services()[0];
    Some(ClusterRange::of(first.first())).filter(|range| range.cidrs().services() == [first])
}

/// The other ranges.
fn other_ranges(cidrs: &ClusterCidrs) -> impl Iterator<Item = Subnet> + '_ {
    cidrs.services().iter().copied().skip(usize::from(default_range(cidrs).is_some()))
}

/// Whether a Service may have the address.
pub(super) fn is_assignable(cidrs: &ClusterCidrs, address: Ipv4Addr) -> bool {
    default_range(cidrs).is_some_and(|range| range.is_service_address(address))
        || other_ranges(cidrs).any(|range| range.first() < address && address < range.last())
}

/// The address of the Service `kubernetes` in a chosen range: the first one, as in Kubernetes.
pub(super) fn api_address(cidrs: &ClusterCidrs) -> Option<Ipv4Addr> {
    let address = Ipv4Addr::from_bits(cidrs.services()[0].first().to_bits() | 1);
    Some(address).filter(|it| default_range(cidrs).is_none() && is_assignable(cidrs, *it))
}

/// All addresses, each once and range by range. The seed determines where in a range they start.
pub(super) fn addresses(cidrs: &ClusterCidrs, seed: u64) -> impl Iterator<Item = Ipv4Addr> + '_ {
    let default = default_range(cidrs).into_iter().flat_map(move |it| it.service_addresses(seed));
    default.chain(other_ranges(cidrs).flat_map(move |range| addresses_in(range, seed)))
}

/// As in Kubernetes, the lowest sixteenth of a range comes last, so that users can name addresses
/// there without a conflict. It has between 16 and 256 addresses.
fn addresses_in(range: Subnet, seed: u64) -> impl Iterator<Item = Ipv4Addr> {
    let first = u64::from(range.first().to_bits());
    let size = u64::from(range.last().to_bits()) - first + 1;
    let low = if size <= 16 { 0 } else { (size / 16).clamp(16, 256) };
    let high = size.saturating_sub(2 + low);
    let offsets = (0..high).map(move |step| 1 + low + (seed % high + step) % high);
    let offsets = offsets.chain((1..=low).rev());
    offsets.filter_map(move |offset| u32::try_from(first + offset).ok().map(Ipv4Addr::from_bits))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_address_but_the_first_and_the_last_comes_once() {
        for (range, count) in [("/32", 0), ("/30", 2), ("/28", 14), ("/27", 30), ("/20", 4094)] {
            let services = format!("10.96.0.0{range}").parse().unwrap();
            let cidrs = ClusterCidrs::new("10.64.0.0/16".parse().unwrap(), services).unwrap();
            let all: Vec<_> = addresses(&cidrs, u64::MAX).collect();
            assert_eq!((all.len(), BTreeSet::from_iter(&all).len()), (count, count), "{range}");
            assert!(all.iter().all(|address| is_assignable(&cidrs, *address)), "{range}");
            if count == 4094 {
                let low = Ipv4Addr::new(10, 96, 1, 0);
                assert!(all[..count - 256].iter().all(|address| *address > low));
            }
        }
    }
}
