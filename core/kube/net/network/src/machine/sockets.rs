//! Reads the socket tables in `/proc/net`. Blocks briefly.

use crate::frontend::Protocol;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// TCP state of a closed connection that no process owns any more.
const TIME_WAIT: &str = "06";
/// The states of sockets that wait for clients, in TCP and in UDP.
const LISTEN: &str = "0A";
const UNCONNECTED: &str = "07";

/// The addresses of the sockets that wait for clients in this thread's network namespace, by inode.
#[must_use]
pub fn listening(protocol: Protocol) -> BTreeMap<u64, SocketAddr> {
    let (names, waiting) = match protocol {
        Protocol::Tcp => (["tcp", "tcp6"], LISTEN),
        Protocol::Udp => (["udp", "udp6"], UNCONNECTED),
    };
    let mut found = BTreeMap::new();
    for name in names {
        let Ok(table) = fs::File::open(format!("/proc/thread-self/net/{name}")) else { continue };
        for line in BufReader::new(table).lines().map_while(Result::ok) {
            let inode = line.split_whitespace().nth(9).and_then(|inode| inode.parse().ok());
            let Some(((address, state), inode)) = socket(&line).zip(inode) else { continue };
            if state == waiting {
                found.insert(inode, address);
            } else if protocol == Protocol::Tcp {
                // Listeners come before connections, of which there may be very many.
                break;
            }
        }
    }
    found
}

/// The second octets of all addresses in 127.0.0.0/8 on which a process has a socket.
pub(crate) fn octets_in_use() -> BTreeSet<u8> {
    let tables = ["tcp", "tcp6", "udp", "udp6"].map(|name| format!("/proc/net/{name}"));
    let texts = tables.map(|path| fs::read_to_string(path).unwrap_or_default());
    let addresses = texts.iter().flat_map(|text| text.lines().filter_map(local_address));
    addresses.filter(Ipv4Addr::is_loopback).map(|address| address.octets()[1]).collect()
}

/// The IPv4 address that the socket in a line uses.
fn local_address(line: &str) -> Option<Ipv4Addr> {
    match socket(line)? {
        (SocketAddr::V4(address), state) if state != TIME_WAIT => Some(*address.ip()),
        _ => None,
    }
}

/// The local address and the state in a line such as `0: 0100007F:1F90 00000000:0000 0A …`.
fn socket(line: &str) -> Option<(SocketAddr, &str)> {
    let mut fields = line.split_whitespace().skip(1);
    let (address, port) = fields.next()?.split_once(':')?;
    // The kernel prints the address, which is in network byte order, as words in native byte order.
    let word =
        |at: usize| Some(u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    let ip = match address.len() {
        8 => IpAddr::from(word(0)?),
        _ => <[u8; 16]>::try_from([word(0)?, word(8)?, word(16)?, word(24)?].concat()).ok()?.into(),
    };
    Some(((ip.to_canonical(), u16::from_str_radix(port, 16).ok()?).into(), fields.nth(1)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_test_support::until;
    use std::net::{TcpListener, UdpSocket};

    #[test]
    fn sockets_on_loopback_addresses_are_seen_while_they_are_open() {
        // Outside of the ranges for clusters.
        let tcp = TcpListener::bind("127.251.3.4:0").unwrap();
        let udp = UdpSocket::bind("127.252.3.4:0").unwrap();
        assert!(octets_in_use().is_superset(&BTreeSet::from([251, 252])));
        for (protocol, bound) in
            [(Protocol::Tcp, tcp.local_addr()), (Protocol::Udp, udp.local_addr())]
        {
            let bound = bound.unwrap();
            // A table that changes while it is read may lack a line.
            until("it is listed", || listening(protocol).into_values().any(|it| it == bound));
        }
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
