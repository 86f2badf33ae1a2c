//! IP addresses and ranges as Kubernetes reads them: IPv4 addresses may have leading zeros, or be
//! mapped to IPv6.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub(crate) fn parse_ip(text: &str) -> Option<IpAddr> {
    if text.contains(':') {
        return text.parse::<Ipv6Addr>().ok().map(|ip| ip.to_canonical());
    }
    let octets: Vec<u8> = text.split('.').map(decimal).collect::<Option<_>>()?;
    <[u8; 4]>::try_from(octets).ok().map(IpAddr::from)
}

fn decimal(text: &str) -> Option<u8> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}

/// An address with a prefix length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cidr {
    pub(crate) address: IpAddr,
    pub(crate) length: u8,
}

impl Cidr {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (written, length) = text.split_once('/')?;
        let address = parse_ip(written)?;
        let mapped = if address.is_ipv4() && written.contains(':') { 96 } else { 0 };
        let length = decimal(length)?.saturating_sub(mapped);
        (length <= Self::single(address).length).then_some(Self { address, length })
    }

    /// The range of one address.
    pub(crate) fn single(address: IpAddr) -> Self {
        Self { address, length: if address.is_ipv4() { 32 } else { 128 } }
    }

    /// The same range without the bits beyond the prefix.
    pub(crate) fn network(self) -> Self {
        let rest = u32::from(Self::single(self.address).length.saturating_sub(self.length));
        let address = match self.address {
            IpAddr::V4(ip) => {
                Ipv4Addr::from_bits(ip.to_bits() & u32::MAX.checked_shl(rest).unwrap_or(0)).into()
            }
            IpAddr::V6(ip) => {
                Ipv6Addr::from_bits(ip.to_bits() & u128::MAX.checked_shl(rest).unwrap_or(0)).into()
            }
        };
        Self { address, ..self }
    }

    /// Whether another range is a part of this one, and not all of it.
    pub(crate) fn surrounds(self, other: Self) -> bool {
        self.length < other.length
            && Self { length: self.length, ..other }.network() == self.network()
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_read_as_in_kubernetes() {
        for (text, network) in [
            ("010.1.2.3/8", Some("10.0.0.0/8")),
            ("::ffff:1.2.3.4/120", Some("1.2.3.0/24")),
            ("2001:DB8::1/64", Some("2001:db8::/64")),
            ("1.2.3.4/0", Some("0.0.0.0/0")),
            ("1.2.3.4/33", None),
            ("1.2.3/8", None),
            ("+1.2.3.4/8", None),
            ("1.2.3.4", None),
        ] {
            let read = Cidr::parse(text).map(|cidr| cidr.network().to_string());
            assert_eq!(read.as_deref(), network, "{text}");
        }
    }
}
