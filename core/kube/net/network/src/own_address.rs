//! Chooses the address by which other machines reach this one. Lookups of names block; nothing is sent to any host.

use crate::is_local;
use quorate_seams::disk::{self, OsDisk};
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs, UdpSocket};
use std::path::{Path, PathBuf};

/// The flag of IPv6 addresses that change daily (`IFA_F_TEMPORARY`).
const TEMPORARY: u8 = 1;

/// A file with the addresses that were chosen so far, one on each line. The first that the machine has counts, so a
/// start while a card is down changes nothing for good.
#[derive(Clone, Debug)]
pub struct SavedAddress(PathBuf);

impl SavedAddress {
    /// What a server advertises unless it is told.
    pub fn of_server(data_dir: &Path) -> Self {
        Self(data_dir.join("advertise-address"))
    }

    /// That of the nodes of a server, or of an agent.
    pub fn of_nodes(data_dir: &Path) -> Self {
        Self(data_dir.join("node-address"))
    }

    /// The saved address, if the machine still has it.
    pub fn read(&self) -> Option<IpAddr> {
        fs::read_to_string(&self.0).ok()?.lines().flat_map(str::parse).find(|it| is_local(*it))
    }

    /// Whether an address was ever saved.
    pub fn exists(&self) -> bool {
        self.0.exists()
    }

    /// Adds an address, unless it is a loopback address.
    pub fn save(&self, address: IpAddr) {
        let saved = fs::read_to_string(&self.0).unwrap_or_default();
        if !address.is_loopback()
            && !saved.lines().any(|line| line.parse() == Ok(address))
            && let Err(error) =
                disk::replace(&OsDisk, &self.0, format!("{saved}{address}\n").as_bytes())
        {
            tracing::warn!(%error, %address, "cannot save this machine's address: the next start chooses again");
        }
    }
}

/// The address of a node: the one that its host stands for, or the saved one, or the one towards the other servers.
pub fn of_node(host: Option<&str>, saved: &SavedAddress, servers: &[String]) -> Option<IpAddr> {
    let new = || towards(servers).map(prefer_ipv4).inspect(|address| saved.save(*address));
    host.and_then(named).or_else(|| saved.read()).or_else(new)
}

/// The addresses of a host, which may have a port or be in a URL; IPv4 first.
pub fn lookup(text: &str) -> Vec<IpAddr> {
    let host = text.trim().trim_end_matches('/').rsplit('/').next().unwrap_or_default();
    if let Ok(address) = host.trim_matches(['[', ']']).parse() {
        return vec![address];
    }
    let found =
        if host.contains(':') { host.to_socket_addrs() } else { (host, 0).to_socket_addrs() };
    let mut found: Vec<_> = found.into_iter().flatten().map(|it| it.ip()).collect();
    found.sort_by_key(IpAddr::is_ipv6);
    found
}

/// The address for a node at this host. `None` for a NAT, and for a name with a loopback address in `/etc/hosts`.
pub fn named(host: &str) -> Option<IpAddr> {
    lookup(host).into_iter().find(|it| !it.is_loopback() && is_local(*it)).map(prefer_ipv4)
}

/// The address of a host that leads to this machine through a NAT; `None` if the machine has it itself.
pub fn behind_nat(host: &str) -> Option<IpAddr> {
    let all = lookup(host);
    if all.iter().any(|it| it.is_loopback() || is_local(*it)) {
        return None;
    }
    all.first().copied()
}

/// The address by which this machine reaches the first of these hosts that is another machine.
pub fn towards(hosts: &[String]) -> Option<IpAddr> {
    hosts.iter().flat_map(|host| lookup(host)).filter(|it| !is_local(*it)).find_map(source)
}

/// The source address of the route to a target. The kernel takes a card's primary address, so no floating one.
pub fn source(target: IpAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((target, 9)).ok()?;
    match socket.local_addr().ok()?.ip() {
        IpAddr::V6(chosen) => {
            let lasting = ipv6().into_iter().filter(|(_, flags, _)| flags & TEMPORARY == 0);
            lasting.map(|it| it.0).min_by_key(|it| it.to_bits() ^ chosen.to_bits()).map(IpAddr::V6)
        }
        chosen => Some(chosen).filter(|it| !it.is_loopback()),
    }
}

/// The IPv4 address of the same card, if it has one: routes to pods need that.
fn prefer_ipv4(address: IpAddr) -> IpAddr {
    let Some((.., card)) = ipv6().into_iter().find(|it| address == it.0) else { return address };
    let on_link = |line: &str| {
        let words: Vec<_> = line.split_whitespace().collect();
        let [device, network, "00000000", ..] = words[..] else { return None };
        let network = Ipv4Addr::from(u32::from_str_radix(network, 16).ok()?.to_ne_bytes());
        let fits = device == card && !network.is_link_local();
        fits.then(|| source((network | Ipv4Addr::from(1)).into()))?
    };
    table("route").lines().find_map(on_link).unwrap_or(address)
}

/// The IPv6 addresses with global scope, with their flags and cards.
fn ipv6() -> Vec<(Ipv6Addr, u8, String)> {
    let parse = |line: &str| {
        let words: Vec<_> = line.split_whitespace().collect();
        let [address, _, _, "00", flags, card] = words[..] else { return None };
        let address = u128::from_str_radix(address, 16).ok()?.into();
        Some((address, u8::from_str_radix(flags, 16).ok()?, card.to_owned()))
    };
    table("if_inet6").lines().filter_map(parse).collect()
}

fn table(name: &str) -> String {
    fs::read_to_string(format!("/proc/thread-self/net/{name}")).unwrap_or_default()
}
