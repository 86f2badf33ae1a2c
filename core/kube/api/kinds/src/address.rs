//! IP addresses and ranges as Kubernetes reads them: IPv4 addresses may have leading zeros, or be
//! mapped to IPv6. Stored objects may have such forms; validation refuses them in new values.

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

/// The rule that an address violates if programs read it in different ways. `None` also for what is no address.
pub(crate) fn ip_ambiguity(text: &str) -> Option<&'static str> {
    match text.parse::<IpAddr>() {
        Ok(ip) => (ip != ip.to_canonical()).then_some("must not be an IPv4-mapped IPv6 address"),
        Err(_) => parse_ip(text).map(|_| "must not have leading 0s"),
    }
}

/// The same for a range.
pub(crate) fn cidr_ambiguity(text: &str) -> Option<&'static str> {
    let cidr = parse_cidr(text)?;
    let (written, length) = text.split_once('/')?;
    if written.parse::<IpAddr>().is_err() || length != "0" && length.starts_with('0') {
        Some("must not have leading 0s in IP or prefix length")
    } else if cidr.addr().is_ipv4() && written.contains(':') {
        Some("must not have an IPv4-mapped IPv6 address")
    } else {
        (cidr != cidr.trunc()).then_some("must not have bits set beyond the prefix length")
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
            let read = parse_cidr(text).map(|cidr| cidr.trunc().to_string());
            assert_eq!(read.as_deref(), network, "{text}");
        }
    }
}
