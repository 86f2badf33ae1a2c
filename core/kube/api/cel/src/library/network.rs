//! IP addresses and CIDRs. Addresses with a zone, and IPv4 addresses that are mapped to IPv6, are not allowed.

use super::Table;
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};
use crate::value::Extension;
use ipnet::IpNet;
use std::net::{IpAddr, Ipv4Addr};

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("ip(string) -> IP", Cost::Scan(1), |a| Ok(Extension::Ip(ip(&a[0])?).into())),
    ("isIP(string) -> bool", Cost::Scan(1), |a| Ok(ip(&a[0]).is_ok().into())),
    ("ip::isCanonical(string) -> bool", Cost::Scan(2), |a| Ok((ip(&a[0])?.to_string() == a[0].text()?).into())),
    ("IP.family() -> int", Cost::Unit, |a| Ok(Value::Int(if ip(&a[0])?.is_ipv4() { 4 } else { 6 }))),
    ("IP.isUnspecified() -> bool", Cost::Unit, |a| Ok(ip(&a[0])?.is_unspecified().into())),
    ("IP.isLoopback() -> bool", Cost::Unit, |a| Ok(ip(&a[0])?.is_loopback().into())),
    ("IP.isLinkLocalMulticast() -> bool", Cost::Unit, |a| Ok(is_link_local_multicast(ip(&a[0])?).into())),
    ("IP.isLinkLocalUnicast() -> bool", Cost::Unit, |a| Ok(is_link_local_unicast(ip(&a[0])?).into())),
    ("IP.isGlobalUnicast() -> bool", Cost::Unit, |a| Ok(is_global_unicast(ip(&a[0])?).into())),
    ("cidr(string) -> CIDR", Cost::Scan(1), |a| Ok(Extension::Cidr(cidr(&a[0])?).into())),
    ("isCIDR(string) -> bool", Cost::Scan(1), |a| Ok(cidr(&a[0]).is_ok().into())),
    ("CIDR.containsIP(IP) -> bool", Cost::Fixed(4), contains_ip),
    ("CIDR.containsIP(string) -> bool", Cost::Address(4), contains_ip),
    ("CIDR.containsCIDR(CIDR) -> bool", Cost::Fixed(7), contains_cidr),
    ("CIDR.containsCIDR(string) -> bool", Cost::Address(7), contains_cidr),
    ("CIDR.ip() -> IP", Cost::Unit, |a| Ok(Extension::Ip(cidr(&a[0])?.addr()).into())),
    ("CIDR.masked() -> CIDR", Cost::Unit, |a| Ok(Extension::Cidr(cidr(&a[0])?.trunc()).into())),
    ("CIDR.prefixLength() -> int", Cost::Unit, |a| Ok(Value::Int(cidr(&a[0])?.prefix_len().into()))),
];

fn parse_cidr(text: &str) -> Option<IpNet> {
    let (address, length) = text.split_once('/')?;
    let prefix = length.parse::<u8>().ok().filter(|prefix| prefix.to_string() == length)?;
    IpNet::new(parse_ip(address)?, prefix).ok()
}

fn parse_ip(text: &str) -> Option<IpAddr> {
    text.parse().ok().filter(|address: &IpAddr| address.to_canonical() == *address)
}

/// An address, or a string that is one.
pub(super) fn ip(value: &Value) -> Result<IpAddr> {
    if let Some(Extension::Ip(address)) = value.extension() {
        return Ok(*address);
    }
    let text = value.text()?;
    parse_ip(text).ok_or_else(|| {
        Error::failed(format!(
            "IP Address \"{text:.64}\" parse error during conversion from string"
        ))
    })
}

/// A CIDR, or a string that is one.
pub(super) fn cidr(value: &Value) -> Result<IpNet> {
    if let Some(Extension::Cidr(network)) = value.extension() {
        return Ok(*network);
    }
    let text = value.text()?;
    parse_cidr(text).ok_or_else(|| {
        Error::failed(format!(
            "network address parse error during conversion from string: \"{text:.64}\""
        ))
    })
}

fn contains_ip(operands: &[Value]) -> Result<Value> {
    Ok(cidr(&operands[0])?.contains(&ip(&operands[1])?).into())
}

fn contains_cidr(operands: &[Value]) -> Result<Value> {
    Ok(cidr(&operands[0])?.contains(&cidr(&operands[1])?).into())
}

fn is_link_local_multicast(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(it) => it.octets().starts_with(&[224, 0, 0]),
        IpAddr::V6(it) => it.segments()[0] & 0xff0f == 0xff02,
    }
}

fn is_link_local_unicast(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(it) => it.is_link_local(),
        IpAddr::V6(it) => it.is_unicast_link_local(),
    }
}

fn is_global_unicast(address: IpAddr) -> bool {
    let is_special = address.is_unspecified() || address.is_loopback() || address.is_multicast();
    !is_special && address != Ipv4Addr::BROADCAST && !is_link_local_unicast(address)
}
