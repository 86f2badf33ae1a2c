//! Sets of IPv4 addresses.

use std::net::Ipv4Addr;

/// Addresses as sorted, disjoint ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ranges(Vec<(u32, u32)>);

impl Ranges {
    /// All addresses in any of these ranges, each given by its first and last address.
    pub(crate) fn of(ranges: impl IntoIterator<Item = (u32, u32)>) -> Self {
        let mut all: Vec<(u32, u32)> = ranges.into_iter().collect();
        all.sort_unstable();
        let mut merged: Vec<(u32, u32)> = Vec::with_capacity(all.len());
        for (first, last) in all {
            match merged.last_mut() {
                Some(before) if first <= before.1.saturating_add(1) => {
                    before.1 = before.1.max(last);
                }
                _ => merged.push((first, last)),
            }
        }
        Self(merged)
    }

    /// The first and last address of a CIDR block such as `10.0.0.0/8`; `None` for anything else,
    /// including IPv6.
    pub(crate) fn parse(block: &str) -> Option<(u32, u32)> {
        let (address, bits) = block.split_once('/')?;
        let (address, bits) = (address.parse::<Ipv4Addr>().ok()?, bits.parse::<u32>().ok()?);
        let rest = u32::MAX.checked_shr(bits).unwrap_or(0);
        (bits <= 32).then(|| (address.to_bits() & !rest, address.to_bits() | rest))
    }

    /// The addresses that are in either set.
    #[must_use]
    pub fn union(&self, others: &Self) -> Self {
        Self::of(self.bits().chain(others.bits()))
    }

    /// The difference of two sets.
    pub(crate) fn without(&self, others: &Self) -> Self {
        let mut left = Vec::new();
        for (first, last) in &self.0 {
            let mut next = Some(*first);
            // Both are sorted, so most of the others need not be compared.
            let begin = others.0.partition_point(|(_, to)| to < first);
            for (from, to) in others.0[begin..].iter().take_while(|(from, _)| from <= last) {
                if let Some(at) = next.filter(|at| at < from) {
                    left.push((at, from - 1));
                }
                next = to.checked_add(1).filter(|at| at <= last);
            }
            left.extend(next.map(|at| (at, *last)));
        }
        Self(left)
    }

    /// The ranges in the form that [`Self::of`] takes.
    pub(crate) fn bits(&self) -> impl Iterator<Item = (u32, u32)> + '_ {
        self.0.iter().copied()
    }

    /// The number of ranges.
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Whether the set contains an address.
    #[must_use]
    pub fn contains(&self, address: Ipv4Addr) -> bool {
        let bits = address.to_bits();
        let after = self.0.partition_point(|(first, _)| *first <= bits);
        after > 0 && bits <= self.0[after - 1].1
    }

    /// The first and the last address of each range.
    pub fn iter(&self) -> impl Iterator<Item = (Ipv4Addr, Ipv4Addr)> + '_ {
        self.0.iter().map(|(first, last)| (Ipv4Addr::from_bits(*first), Ipv4Addr::from_bits(*last)))
    }
}

impl FromIterator<Ipv4Addr> for Ranges {
    fn from_iter<I: IntoIterator<Item = Ipv4Addr>>(addresses: I) -> Self {
        Self::of(addresses.into_iter().map(|ip| (ip.to_bits(), ip.to_bits())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn ip_blocks_are_parsed_to_ranges() {
        let ends = |text| Ranges::parse(text).map(|ends| Ranges::of([ends]).iter().next().unwrap());
        let ip = |text: &str| text.parse::<Ipv4Addr>().unwrap();
        assert_eq!(ends("10.1.2.3/8"), Some((ip("10.0.0.0"), ip("10.255.255.255"))));
        assert_eq!(ends("0.0.0.0/0"), Some((ip("0.0.0.0"), ip("255.255.255.255"))));
        assert_eq!(ends("10.1.2.3/32"), Some((ip("10.1.2.3"), ip("10.1.2.3"))));
        for wrong in ["10.1.2.3", "10.1.2.3/33", "::/0", ""] {
            assert_eq!(ends(wrong), None, "{wrong}");
        }
    }

    fn some() -> impl Strategy<Value = Vec<(u32, u32)>> {
        // Near both ends of the address space.
        let end = (0..24_u32).prop_map(|at| if at < 12 { at } else { u32::MAX - (at - 12) });
        let range = (end.clone(), end).prop_map(|(a, b)| (a.min(b), a.max(b)));
        prop::collection::vec(range, 0..5)
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 1000,
            rng_seed: RngSeed::Fixed(20),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn subtracting_ranges_is_the_set_difference(a in some(), b in some()) {
            let is_in = |ranges: &[(u32, u32)], at: u32| ranges.iter().any(|(first, last)| (*first..=*last).contains(&at));
            let (one, other) = (Ranges::of(a.clone()), Ranges::of(b.clone()));
            let left = one.without(&other);
            for at in (0..14).chain(u32::MAX - 14..=u32::MAX) {
                let address = Ipv4Addr::from_bits(at);
                prop_assert_eq!(one.contains(address), is_in(&a, at), "{}", at);
                prop_assert_eq!(left.contains(address), is_in(&a, at) && !is_in(&b, at), "{}", at);
            }
            prop_assert!(left.0.windows(2).all(|pair| pair[0].1.checked_add(1).is_some_and(|next| next < pair[1].0)));
        }
    }
}
