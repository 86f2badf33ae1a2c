//! TCP segments that do not belong to the current state of a connection.

use rustix::net::{
    AddressFamily, Protocol, SendFlags, SocketFlags, SocketType, sendto, socket_with,
};
use std::fs;
use std::net::SocketAddrV4;
use std::num::NonZeroU32;

/// The IP protocol number of TCP.
const TCP: u8 = 6;

/// Sends an ACK with this sequence number from the current network namespace, which has the first
/// address.
pub(crate) fn send(from: SocketAddrV4, to: SocketAddrV4, number: u32) {
    let mut segment = [0; 20];
    segment[..2].copy_from_slice(&from.port().to_be_bytes());
    segment[2..4].copy_from_slice(&to.port().to_be_bytes());
    segment[4..8].copy_from_slice(&number.to_be_bytes());
    // A header of five words with the flag ACK, and a small receive window.
    (segment[12], segment[13], segment[14]) = (5 << 4, 0x10, 0x10);
    let sum = checksum(&from, &to, &segment);
    segment[16..18].copy_from_slice(&sum.to_be_bytes());
    let protocol = Protocol::from_raw(NonZeroU32::new(TCP.into()).unwrap());
    let (family, flags) = (AddressFamily::INET, SocketFlags::CLOEXEC);
    let socket = socket_with(family, SocketType::RAW, flags, Some(protocol)).unwrap();
    sendto(&socket, &segment, SendFlags::empty(), &SocketAddrV4::new(*to.ip(), 0)).unwrap();
}

/// The checksum over the segment and the pseudo-header of IP.
fn checksum(from: &SocketAddrV4, to: &SocketAddrV4, segment: &[u8; 20]) -> u16 {
    let header = [&from.ip().octets()[..], &to.ip().octets(), &[0, TCP, 0, 20], segment].concat();
    let words = header.chunks_exact(2).map(|word| u16::from_be_bytes([word[0], word[1]]));
    let sum: u32 = words.map(u32::from).sum();
    let sum = (sum & 0xffff) + (sum >> 16);
    !u16::try_from((sum & 0xffff) + (sum >> 16)).unwrap()
}

/// The number of resets that the current network namespace has sent.
pub(crate) fn resets() -> u64 {
    let counted = fs::read_to_string("/proc/thread-self/net/snmp").unwrap();
    let mut lines = counted.lines().filter(|line| line.starts_with("Tcp:"));
    let [names, values] = [(); 2].map(|()| lines.next().unwrap().split_whitespace());
    let mut both = names.zip(values);
    both.find(|(name, _)| *name == "OutRsts").unwrap().1.parse().unwrap()
}
