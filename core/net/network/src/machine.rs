//! Finds out which addresses and paths processes on this machine use, from what the kernel shows
//! to every user. What is not visible counts as unused.

use crate::table::Protocol;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, TcpListener, UdpSocket};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

/// TCP state of a closed connection that no process owns any more.
const TIME_WAIT: &str = "06";

/// Whether this machine has an address. Sends nothing.
#[must_use]
pub fn is_local(address: IpAddr) -> bool {
    // With `ip_nonlocal_bind` every address can be bound, but only a local one can be a source.
    let socket = UdpSocket::bind((address, 0));
    socket.and_then(|socket| socket.connect(socket.local_addr()?)).is_ok()
}

/// Whether a program listens on a port of all addresses: then it is in use even on a random
/// loopback address outside the ranges of clusters.
pub(crate) fn is_taken_everywhere(protocol: Protocol, port: u16, random: u64) -> bool {
    let [.., third, fourth] = random.to_be_bytes();
    let address = (Ipv4Addr::new(127, 255, third & 0x7f, fourth), port);
    let bound = match protocol {
        Protocol::Tcp => TcpListener::bind(address).map(drop),
        Protocol::Udp => UdpSocket::bind(address).map(drop),
    };
    bound.is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// The second octets of all addresses in 127.0.0.0/8 on which a process has a socket.
pub(crate) fn octets_in_use() -> BTreeSet<u8> {
    let tables = ["tcp", "tcp6", "udp", "udp6"].map(|name| format!("/proc/net/{name}"));
    let texts = tables.map(|path| fs::read_to_string(path).unwrap_or_default());
    let addresses = texts.iter().flat_map(|text| text.lines().filter_map(local_address));
    addresses.filter(Ipv4Addr::is_loopback).map(|address| address.octets()[1]).collect()
}

/// The local IPv4 address in a line such as `0: 0100007F:1F90 00000000:0000 0A …`. For an IPv6
/// socket it is the last of four words, after the prefix of IPv4-mapped addresses.
fn local_address(line: &str) -> Option<Ipv4Addr> {
    let mut fields = line.split_whitespace().skip(1);
    let (address, _port) = fields.next()?.split_once(':')?;
    let state = fields.nth(1)?;
    let word = match address.len() {
        8 => address,
        32 => address.strip_prefix("0000000000000000FFFF0000")?,
        _ => return None,
    };
    // The kernel prints the address, which is in network byte order, as a number in native byte
    // order.
    let word = u32::from_str_radix(word, 16).ok()?;
    (state != TIME_WAIT).then(|| Ipv4Addr::from(word.to_ne_bytes()))
}

/// All absolute paths in the command lines of processes.
pub(crate) fn arguments() -> Vec<PathBuf> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let lines = processes.filter_map(|process| fs::read(process.path().join("cmdline")).ok());
    let paths = |line: Vec<u8>| -> Vec<PathBuf> {
        let arguments = line.split(|byte| *byte == 0).filter(|argument| argument.starts_with(b"/"));
        arguments.map(|argument| PathBuf::from(OsStr::from_bytes(argument))).collect()
    };
    lines.flat_map(paths).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_on_loopback_addresses_are_seen_while_they_are_open() {
        // Outside of the ranges for clusters.
        let tcp = TcpListener::bind("127.251.3.4:0").unwrap();
        let udp = UdpSocket::bind("127.252.3.4:0").unwrap();
        assert!(octets_in_use().is_superset(&BTreeSet::from([251, 252])));
        drop((tcp, udp));
        assert!(octets_in_use().is_disjoint(&BTreeSet::from([251, 252])));
    }

    #[test]
    fn a_closed_connection_uses_no_address() {
        let line = |state| format!(" 3: 0203107F:1F90 00000000:0000 {state} 00000000:00000000");
        if cfg!(target_endian = "little") {
            let address = Some(Ipv4Addr::new(127, 16, 3, 2));
            assert_eq!(local_address(&line("0A")), address);
            let mapped = line("0A").replace("0203107F", "0000000000000000FFFF00000203107F");
            assert_eq!(local_address(&mapped), address);
        }
        assert_eq!(local_address(&line("06")), None);
        assert_eq!(local_address("  sl  local_address rem_address   st tx_queue"), None);
    }
}
