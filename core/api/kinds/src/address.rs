//! IP addresses and ranges as Kubernetes reads them: IPv4 addresses may have leading zeros, or be
//! mapped to IPv6.

use ipnet::IpNet;
use std::net::{IpAddr, Ipv6Addr};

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

/// Keeps the bits beyond the prefix.
pub(crate) fn parse_cidr(text: &str) -> Option<IpNet> {
    let (written, length) = text.split_once('/')?;
    let address = parse_ip(written)?;
    let mapped = if address.is_ipv4() && written.contains(':') { 96 } else { 0 };
    IpNet::new(address, decimal(length)?.saturating_sub(mapped)).ok()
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
            let read = parse_cidr(text).map(|cidr| cidr.trunc().to_string());
            assert_eq!(read.as_deref(), network, "{text}");
        }
    }
}
