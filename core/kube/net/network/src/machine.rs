//! Finds out which addresses and paths processes on this machine use, from what the kernel shows
//! to every user. What is not visible counts as unused.

pub(crate) mod files;
pub(crate) mod keep_alive;
pub(crate) mod listen;
pub(crate) mod sockets;

use crate::frontend::Protocol;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, TcpListener, UdpSocket};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

/// Whether this machine has an address. Sends nothing.
#[must_use]
pub fn is_local(address: IpAddr) -> bool {
    // With `ip_nonlocal_bind` every address can be bound, but only a local one can be a source.
    let socket = UdpSocket::bind((address, 0));
    socket.and_then(|socket| socket.connect(socket.local_addr()?)).is_ok()
}

/// The IPv4 addresses of this machine, without those that clusters have given it; `None` if they cannot be read.
#[cfg(target_os = "linux")]
#[must_use]
pub fn host_addresses() -> Option<BTreeSet<Ipv4Addr>> {
    let all = quorate_pod_network::HostAddress::all().ok()?;
    Some(all.iter().map(|it| it.address).collect())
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
