//! Finds out which addresses and paths processes on this machine use, from what the kernel shows
//! to every user. What is not visible counts as unused.

pub(crate) mod files;
pub(crate) mod keep_alive;
pub(crate) mod listen;

use crate::frontend::{Frontend, Protocol};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::io::{BufRead, BufReader, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

/// TCP state of a closed connection that no process owns any more.
const TIME_WAIT: &str = "06";
/// The states of sockets that wait for clients, in TCP and in UDP.
const LISTEN: &str = "0A";
const UNCONNECTED: &str = "07";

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

/// The sockets that wait for clients, by inode.
pub(crate) fn listening() -> BTreeMap<u64, Frontend> {
    let (tcp, udp, mut found) =
        ((Protocol::Tcp, LISTEN), (Protocol::Udp, UNCONNECTED), BTreeMap::new());
    for (name, (protocol, waiting)) in [("tcp", tcp), ("tcp6", tcp), ("udp", udp), ("udp6", udp)] {
        let Ok(table) = fs::File::open(format!("/proc/thread-self/net/{name}")) else { continue };
        for line in BufReader::new(table).lines().map_while(Result::ok) {
            let inode = line.split_whitespace().nth(9).and_then(|inode| inode.parse().ok());
            let Some(((address, state), inode)) = socket(&line).zip(inode) else { continue };
            if state == waiting {
                found.insert(inode, Frontend { protocol, address });
            } else if protocol == Protocol::Tcp {
                // Listeners come before connections, of which there may be very many.
                break;
            }
        }
    }
    found
}

/// The inodes of the sockets of all processes of this program, such as other nodes on this machine.
pub(crate) fn own_sockets() -> BTreeSet<u64> {
    let list = |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path());
    let name = fs::read("/proc/self/comm").ok();
    let own = list("/proc".into()).filter(|process| fs::read(process.join("comm")).ok() == name);
    let links = own.flat_map(|process| list(process.join("fd"))).flat_map(fs::read_link);
    links
        .filter_map(|it| it.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok())
        .collect()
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
