//! WireGuard in the kernel: an interface that encrypts packets to other machines. The constants are those of
//! `linux/wireguard.h` and `linux/genetlink.h`.
//!
//! The whole state is in the kernel, including the private key: the interface keeps working without an agent, and the
//! next agent finds it. [`WireGuard`] remembers the key, too, so that an interface that somebody deletes comes back
//! with the same identity.

use crate::kernel::{AF_INET, NLM_F_ACK, NLM_F_DUMP};
use crate::message::{Attributes, Batch, Fill, array, attributes, part};
use crate::socket::{Socket, unless};
use crate::{Error, Subnet, link, route};
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The family that finds all others, its command for that, and the attributes of the request and the response.
const CONTROL: u16 = 0x10;
const GET_FAMILY: u8 = 3;
const FAMILY_ID: u16 = 1;
const FAMILY_NAME: u16 = 2;

const GET_DEVICE: u8 = 0;
const SET_DEVICE: u8 = 1;
const DEVICE_NAME: u16 = 2;
const DEVICE_PRIVATE_KEY: u16 = 3;
const DEVICE_PUBLIC_KEY: u16 = 4;
const DEVICE_PORT: u16 = 6;
const DEVICE_PEERS: u16 = 8;
const PEER_KEY: u16 = 1;
const PEER_FLAGS: u16 = 3;
const PEER_ENDPOINT: u16 = 4;
const PEER_KEEPALIVE: u16 = 5;
const PEER_HANDSHAKE: u16 = 6;
const PEER_ADDRESSES: u16 = 9;
const REMOVE: u32 = 1;
const REPLACE_ADDRESSES: u32 = 2;
const ADDRESS_FAMILY: u16 = 1;
const ADDRESS: u16 = 2;
const ADDRESS_PREFIX: u16 = 3;
/// An entry of a list.
const ENTRY: u16 = 0;

/// The prefix of the names of these interfaces.
pub(crate) const PREFIX: &str = "qwg-";
/// The usual port of WireGuard.
const PORT: u16 = 51820;
/// Seconds between keepalive packets. They also keep the mapping in a NAT router alive.
const KEEPALIVE: u16 = 25;
/// The most that encryption adds to a packet, in bytes.
const OVERHEAD: u32 = 80;
/// The MTU of most networks.
const DEFAULT_MTU: u32 = 1500;
/// The packet size that every IPv4 host has to accept.
const MIN_MTU: u32 = 576;

type Key = [u8; 32];

/// A peer: another machine that has WireGuard.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WireGuardPeer {
    /// Its first address. WireGuard follows a peer that moves.
    pub endpoint: SocketAddrV4,
    /// The ranges whose packets are sent to this peer, and accepted from it.
    pub allowed_ips: BTreeSet<Subnet>,
}

/// The WireGuard interface of a cluster on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WireGuard {
    name: String,
    /// This machine's address, at which peers reach it.
    address: Ipv4Addr,
    private_key: Secret,
    public_key: Key,
    port: u16,
}

/// A private key, which `Debug` does not print.
#[derive(Clone, PartialEq, Eq)]
struct Secret(Key);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// The state of an interface in the kernel.
#[derive(Debug, Default, PartialEq, Eq)]
struct Device {
    private_key: Option<Secret>,
    public_key: Option<Key>,
    port: u16,
    peers: BTreeMap<Key, BTreeSet<Subnet>>,
    handshakes: BTreeMap<Key, i64>,
}

/// The name of the interface of a cluster whose pods have these addresses.
fn name(pods: Subnet) -> String {
    let [first, second, ..] = pods.first().octets();
    format!("{PREFIX}{first}-{second}")
}

/// The addresses for which the interface of this name is; `None` for other interfaces.
pub(crate) fn range_of(name: &str) -> Option<Subnet> {
    let (first, second) = name.strip_prefix(PREFIX)?.split_once('-')?;
    Some(Subnet::new(Ipv4Addr::new(first.parse().ok()?, second.parse().ok()?, 0, 0), 16))
}

impl WireGuard {
    /// Creates the interface of a cluster whose pods have these addresses, or finds it. Peers reach this machine at
    /// `address`. `secret` becomes the private key if the interface has none yet.
    ///
    /// # Errors
    /// The kernel refuses, or has no WireGuard.
    pub fn open(pods: Subnet, address: Ipv4Addr, secret: &[u8; 32]) -> Result<Self, Error> {
        Self::open_on(pods, address, secret, &[PORT, 0])
    }

    /// Like [`Self::open`], on the first of these UDP ports that is free; 0 stands for any. An interface that has one
    /// of them keeps it.
    ///
    /// # Errors
    /// The same, or all ports are in use.
    pub fn open_on(
        pods: Subnet,
        address: Ipv4Addr,
        secret: &[u8; 32],
        ports: &[u16],
    ) -> Result<Self, Error> {
        let name = name(pods);
        let opened = open(&name, address, secret, ports);
        let device = opened.map_err(|error| match error.raw_os_error() {
            Some(errno) if errno == Errno::OPNOTSUPP.raw_os_error() => {
                let reason = "this kernel has no WireGuard (its module wireguard is missing)";
                Error::doing(format!("creating {name}"))(io::Error::other(reason))
            }
            _ => Error::doing(format!("creating {name}"))(error),
        })?;
        let Device { private_key, public_key, port, .. } = device;
        let (Some(private_key), Some(public_key)) = (private_key, public_key) else {
            let reason = io::Error::other("the interface has no key");
            return Err(Error::doing(format!("creating {name}"))(reason));
        };
        Ok(Self { name, address, private_key, public_key, port })
    }

    /// The interface's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The public key, by which peers identify this machine.
    #[must_use]
    pub fn public_key(&self) -> &[u8; 32] {
        &self.public_key
    }

    /// The UDP port on which peers reach this machine.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// When each peer last completed a handshake, in seconds since the Unix epoch; 0 for never. A peer that is reached
    /// does so every two to three minutes.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn handshakes(&self) -> Result<BTreeMap<[u8; 32], i64>, Error> {
        let device = socket().and_then(|(socket, family)| read(&socket, family, &self.name));
        Ok(device.map_err(Error::doing(format!("reading the peers of {}", self.name)))?.handshakes)
    }

    /// Replaces all peers, given by their public keys. Sessions with peers that stay are not interrupted. If somebody
    /// has deleted the interface, it is created again with the same key and port.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn set_peers(&self, peers: &BTreeMap<[u8; 32], WireGuardPeer>) -> Result<(), Error> {
        let set = || -> io::Result<()> {
            let (socket, family) = socket()?;
            let links = Socket::route()?;
            match links.index(&self.name)? {
                Some(index) => follow_mtu(&links, index, self.address)?,
                None => drop(open(&self.name, self.address, &self.private_key.0, &[self.port])?),
            }
            let present = read(&socket, family, &self.name)?.peers;
            let gone = present.keys().filter(|key| !peers.contains_key(*key));
            let batch = gone.fold(Batch::default(), |batch, key| {
                with_peer(batch, family, &self.name, key, |of| of.number(PEER_FLAGS, REMOVE))
            });
            let changed =
                peers.iter().filter(|(key, peer)| present.get(*key) != Some(&peer.allowed_ips));
            let batch = changed.fold(batch, |batch, (key, peer)| {
                with_peer(batch, family, &self.name, key, |of| {
                    peer.write(of, !present.contains_key(key));
                })
            });
            if batch.bytes().is_empty() { Ok(()) } else { socket.execute(&batch) }
        };
        set().map_err(Error::doing(format!("setting the peers of {}", self.name)))
    }
}

impl WireGuardPeer {
    /// A peer at this address, for these ranges.
    #[must_use]
    pub fn new(endpoint: SocketAddrV4, allowed_ips: BTreeSet<Subnet>) -> Self {
        Self { endpoint, allowed_ips }
    }

    fn write(&self, of: &mut Attributes<'_>, is_new: bool) {
        of.number(PEER_FLAGS, REPLACE_ADDRESSES);
        // WireGuard itself follows a peer that has moved since.
        if is_new {
            of.put(PEER_ENDPOINT, &socket_address(self.endpoint));
            of.put(PEER_KEEPALIVE, &KEEPALIVE.to_ne_bytes());
        }
        of.nest(PEER_ADDRESSES, |of| {
            for range in &self.allowed_ips {
                of.nest(ENTRY, |of| {
                    of.put(ADDRESS_FAMILY, &u16::from(AF_INET).to_ne_bytes());
                    of.put(ADDRESS, &range.first().octets());
                    of.put(ADDRESS_PREFIX, &[range.prefix()]);
                });
            }
        });
    }
}

/// `struct sockaddr_in`.
fn socket_address(address: SocketAddrV4) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes[..2].copy_from_slice(&u16::from(AF_INET).to_ne_bytes());
    bytes[2..4].copy_from_slice(&address.port().to_be_bytes());
    bytes[4..8].copy_from_slice(&address.ip().octets());
    bytes
}

/// Creates the interface if there is none, with this key and the first free one of these ports. Returns its state.
fn open(name: &str, address: Ipv4Addr, secret: &Key, ports: &[u16]) -> io::Result<Device> {
    let links = Socket::route()?;
    if links.index(name)?.is_none() {
        // Another node of this machine may be creating it at the same time.
        unless(
            Errno::EXIST,
            links.execute(&link::of_kind(name, "wireguard", DEFAULT_MTU - OVERHEAD)),
        )?;
    }
    let index = links.index(name)?.ok_or(Errno::NODEV)?;
    follow_mtu(&links, index, address)?;
    let (socket, family) = socket()?;
    let change = |kind, value: &[u8]| {
        socket.execute(&set(Batch::default(), family, name, |of| of.put(kind, value)))
    };
    let present = read(&socket, family, name)?;
    if present.public_key.is_none() {
        change(DEVICE_PRIVATE_KEY, secret)?;
    }
    let kept = Some(present.port)
        .filter(|port| *port != 0 && (ports.contains(port) || ports.contains(&0)));
    for port in kept.iter().chain(ports) {
        // An interface takes its port when it is brought up.
        let changed = change(DEVICE_PORT, &port.to_ne_bytes());
        match changed.and_then(|()| links.execute(&link::up(Batch::default(), index))) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            outcome => return outcome.and_then(|()| read(&socket, family, name)),
        }
    }
    let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
    let reason = format!("UDP port {} is in use, choose another one", ports.join(", "));
    Err(io::Error::new(io::ErrorKind::AddrInUse, reason))
}

/// Leaves room for the encryption within the MTU of the interface that has an address.
fn follow_mtu(links: &Socket, index: u32, address: Ipv4Addr) -> io::Result<()> {
    let Some(below) = route::holder(links, address)? else { return Ok(()) };
    let mtu = link::get(links, below)?.mtu.saturating_sub(OVERHEAD).max(MIN_MTU);
    // A node without an address of the machine has that of its bridge, and later this interface has it, too.
    if below == index || link::get(links, index)?.mtu == mtu {
        return Ok(());
    }
    links.execute(&link::set_mtu(index, mtu))
}

/// A socket, and the kernel's number for the WireGuard family.
fn socket() -> io::Result<(Socket, u16)> {
    let (socket, mut family) = (Socket::generic()?, None);
    let wanted = Batch::default().add(CONTROL, NLM_F_ACK, &head(GET_FAMILY), |of| {
        of.text(FAMILY_NAME, "wireguard");
    });
    socket.query(&wanted, |kind, body| {
        if kind == CONTROL {
            let id = part(body.get(4..).unwrap_or_default(), FAMILY_ID);
            family = id.and_then(|value| array(value, 0)).map(u16::from_ne_bytes);
        }
    })?;
    Ok((socket, family.ok_or(Errno::OPNOTSUPP)?))
}

/// `struct genlmsghdr`: a command of version 1.
fn head(command: u8) -> [u8; 4] {
    [command, 1, 0, 0]
}

fn set(batch: Batch, family: u16, name: &str, fill: impl Fill) -> Batch {
    batch.add(family, NLM_F_ACK, &head(SET_DEVICE), |of| {
        of.text(DEVICE_NAME, name);
        fill(of);
    })
}

/// Changes one peer. Each peer has a message of its own: together they could be too long for one.
fn with_peer(batch: Batch, family: u16, name: &str, key: &Key, fill: impl Fill) -> Batch {
    set(batch, family, name, |of| {
        of.nest(DEVICE_PEERS, |of| {
            of.nest(ENTRY, |of| {
                of.put(PEER_KEY, key);
                fill(of);
            });
        });
    })
}

fn read(socket: &Socket, family: u16, name: &str) -> io::Result<Device> {
    let mut device = Device::default();
    let wanted = Batch::default().add(family, NLM_F_DUMP, &head(GET_DEVICE), |of| {
        of.text(DEVICE_NAME, name);
    });
    socket.query(&wanted, |kind, body| {
        if kind == family {
            device.take(body.get(4..).unwrap_or_default());
        }
    })?;
    Ok(device)
}

impl Device {
    /// Adds the content of a message. An interface with many peers takes several.
    fn take(&mut self, message: &[u8]) {
        for (kind, value) in attributes(message) {
            match kind {
                DEVICE_PRIVATE_KEY => self.private_key = array(value, 0).map(Secret),
                DEVICE_PUBLIC_KEY => self.public_key = array(value, 0),
                DEVICE_PORT => self.port = array(value, 0).map_or(0, u16::from_ne_bytes),
                DEVICE_PEERS => attributes(value).for_each(|(_, peer)| self.take_peer(peer)),
                _ => {}
            }
        }
    }

    fn take_peer(&mut self, peer: &[u8]) {
        let Some(key) = part(peer, PEER_KEY).and_then(|value| array(value, 0)) else { return };
        // `struct __kernel_timespec`, which only the first message about a peer has.
        let seconds =
            part(peer, PEER_HANDSHAKE).and_then(|it| array(it, 0)).map(i64::from_ne_bytes);
        self.handshakes.extend(seconds.map(|seconds| (key, seconds)));
        let lists = attributes(peer).filter(|(kind, _)| *kind == PEER_ADDRESSES);
        let ranges = lists.flat_map(|(_, list)| attributes(list)).filter_map(|(_, entry)| {
            let first = Ipv4Addr::from(array::<4>(part(entry, ADDRESS)?, 0)?);
            Some(Subnet::new(first, *part(entry, ADDRESS_PREFIX)?.first()?))
        });
        self.peers.entry(key).or_default().extend(ranges);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::messages;

    #[test]
    fn a_peer_round_trips() {
        let range = |third| Subnet::new([10, 20, third, 0].into(), 24);
        let allowed_ips = BTreeSet::from([range(3), range(4)]);
        let endpoint = SocketAddrV4::new([192, 168, 7, 2].into(), PORT);
        let peer = WireGuardPeer { endpoint, allowed_ips: allowed_ips.clone() };
        let batch = with_peer(Batch::default(), 33, "qwg-10-20", &[7; 32], |of| {
            peer.write(of, true);
            of.put(PEER_HANDSHAKE, &[1234_i64, 5].map(i64::to_ne_bytes).concat());
        });
        let batch = set(batch, 33, "qwg-10-20", |of| {
            of.put(DEVICE_PRIVATE_KEY, &[8; 32]);
            of.put(DEVICE_PUBLIC_KEY, &[9; 32]);
            of.put(DEVICE_PORT, &PORT.to_ne_bytes());
        });
        let mut device = Device::default();
        for (kind, body) in messages(batch.bytes()) {
            assert_eq!((kind, &body[..4]), (33, &head(SET_DEVICE)[..]));
            device.take(&body[4..]);
        }
        let peers = BTreeMap::from([([7; 32], allowed_ips)]);
        let (private_key, public_key) = (Some(Secret([8; 32])), Some([9; 32]));
        assert_eq!(
            device,
            Device {
                private_key,
                public_key,
                port: PORT,
                peers,
                handshakes: [([7; 32], 1234)].into()
            }
        );
        assert!(!format!("{device:?}").contains("8, 8"), "the key is a secret");
        let address = socket_address(endpoint);
        assert_eq!(address[2..8], [0xca, 0x6c, 192, 168, 7, 2], "as the network writes it");
    }
}
