//! The addresses and the host name at which other machines reach this one.

use quorate_network::own_address;
use quorate_seams::spawn_blocking;
use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use tokio::sync::watch;

/// The address of this server's nodes, if other machines reach them.
pub(crate) type NodeAddress = watch::Receiver<Option<IpAddr>>;

/// The network configuration of the kernel.
#[derive(Debug, Default)]
pub(crate) struct Machine {
    /// The addresses of all interfaces except loopback; those in the network of the default gateway come first.
    addresses: Vec<IpAddr>,
    has_gateway: bool,
    name: Option<String>,
}

impl Machine {
    pub(crate) fn read() -> Self {
        let read = |file| fs::read_to_string(file).unwrap_or_default();
        let gateway = gateway(&read("/proc/net/route"));
        let mut addresses = v4(&read("/proc/net/fib_trie"), gateway);
        // A floating address may be closer to the gateway than the card's own.
        let primary = gateway.and_then(|gateway| own_address::source(gateway.into()));
        addresses.sort_by_key(|address| Some(*address) != primary);
        addresses.extend(v6(&read("/proc/net/if_inet6")));
        let name = read("/proc/sys/kernel/hostname").trim().to_owned();
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.');
        let name = Some(name).filter(|name| !name.is_empty() && name.bytes().all(plain));
        Self { addresses, has_gateway: gateway.is_some(), name }
    }

    /// All addresses, and the host name.
    pub(crate) fn hosts(self) -> impl Iterator<Item = String> {
        self.addresses.into_iter().map(|address| address.to_string()).chain(self.name)
    }
}

/// The address at which other machines reach a listener: the address itself, unless it is a wildcard.
#[derive(Clone, Debug)]
pub(crate) struct AdvertiseAddress {
    address: IpAddr,
    is_wildcard: bool,
    /// Whether the address was chosen without a default route, as before DHCP has answered.
    is_provisional: bool,
    preferred: Option<NodeAddress>,
}

impl AdvertiseAddress {
    pub(crate) fn new(listening: IpAddr) -> Self {
        Self::preferring(listening, None)
    }

    /// A wildcard stands for the address of the nodes, for as long as the machine has that.
    pub(crate) fn preferring(listening: IpAddr, preferred: Option<NodeAddress>) -> Self {
        let preferred =
            preferred.filter(|it| listening.is_ipv6() || it.borrow().is_none_or(|it| it.is_ipv4()));
        let is_wildcard = listening.is_unspecified();
        let mut reachable =
            Self { address: listening, is_wildcard, is_provisional: true, preferred };
        reachable.current();
        reachable
    }

    /// The address that was found last.
    pub(crate) fn last(&self) -> IpAddr {
        self.address
    }

    /// The address now. It stays the same for as long as the machine has it.
    pub(crate) fn current(&mut self) -> IpAddr {
        if self.is_wildcard {
            self.follow(&Machine::read());
        }
        self.address
    }

    fn follow(&mut self, machine: &Machine) {
        let is_outdated = self.is_provisional && machine.has_gateway;
        let preferred = self.preferred.as_ref().and_then(|it| *it.borrow());
        if let Some(address) = preferred.filter(|it| machine.addresses.contains(it)) {
            self.address = address;
        } else if is_outdated || !machine.addresses.contains(&self.address) {
            self.address = machine.addresses.first().copied().unwrap_or(Ipv4Addr::LOCALHOST.into());
            self.is_provisional = !machine.has_gateway;
        }
    }
}

/// The address by which this machine reaches its default gateway; a loopback address if it has no other outside of
/// pod networks.
pub fn default_address() -> IpAddr {
    let mut addresses = Machine::read().addresses.into_iter();
    addresses.find(|address| !is_of_pod_network(*address)).unwrap_or(Ipv4Addr::LOCALHOST.into())
}

/// Whether a cluster has given this address to the machine, on a pod bridge or a tunnel.
#[cfg(target_os = "linux")]
fn is_of_pod_network(address: IpAddr) -> bool {
    let IpAddr::V4(v4) = address else { return false };
    quorate_network::is_local(address)
        && quorate_network::host_addresses().is_some_and(|all| !all.contains(&v4))
}

#[cfg(not(target_os = "linux"))]
fn is_of_pod_network(_: IpAddr) -> bool {
    false
}

/// The address for the nodes of a server that others reach at this host; `None` if only this machine does.
pub async fn node_address(host: &str) -> Option<IpAddr> {
    if host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback()) {
        return None;
    }
    let host = host.to_owned();
    let guess = move || {
        let file = fs::read_to_string("/etc/hosts").unwrap_or_default();
        own_address::named(&host).or_else(|| own_address::towards(&neighbours(&file, &host)))
    };
    Some(spawn_blocking(guess).await.flatten().unwrap_or_else(default_address))
}

/// If a hosts file gives a name a loopback address, as Debian's does: the IPv4 addresses of others in its domain.
fn neighbours(file: &str, host: &str) -> Vec<String> {
    let (mut found, mut is_loopback) = (Vec::new(), false);
    for line in file.lines() {
        let mut words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
        let Some(Ok(address)) = words.next().map(str::parse::<Ipv4Addr>) else { continue };
        if address.is_loopback() {
            is_loopback |= words.any(|name| name.eq_ignore_ascii_case(host));
        } else if words.any(|name| name.split('.').skip(1).eq(host.split('.').skip(1))) {
            found.push(address.to_string());
        }
    }
    if is_loopback { found } else { Vec::new() }
}

/// The gateway of the default route.
fn gateway(routes: &str) -> Option<Ipv4Addr> {
    routes.lines().find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [_, "00000000", gateway, ..] = words[..] else { return None };
        // The kernel prints the bytes in memory order.
        let bits = u32::from_str_radix(gateway, 16).ok()?;
        Some(Ipv4Addr::from(bits.to_ne_bytes()))
    })
}

/// The machine's own IPv4 addresses in the kernel's routing table.
fn v4(table: &str, gateway: Option<Ipv4Addr>) -> Vec<IpAddr> {
    let (mut own, mut last) = (BTreeSet::new(), None);
    for line in table.lines() {
        if let Some((_, address)) = line.split_once("|-- ") {
            last = address.trim().parse::<Ipv4Addr>().ok();
        } else if line.trim() == "/32 host LOCAL" {
            own.extend(last.filter(|address| !address.is_loopback()));
        }
    }
    let mut own: Vec<Ipv4Addr> = own.into_iter().collect();
    // The more leading bits are equal, the closer the addresses are.
    let distance =
        |address: &Ipv4Addr| gateway.map(|gateway| address.to_bits() ^ gateway.to_bits());
    own.sort_by_key(distance);
    own.into_iter().map(IpAddr::from).collect()
}

/// The machine's IPv6 addresses with global scope.
fn v6(table: &str) -> impl Iterator<Item = IpAddr> {
    table.lines().filter_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [address, _, _, "00", ..] = words[..] else { return None };
        u128::from_str_radix(address, 16).ok().map(|bits| Ipv6Addr::from(bits).into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_in_the_network_of_the_gateway_comes_first() {
        let host = |address: &str| format!("     |-- {address}\n        /32 host LOCAL\n");
        let network = "     |-- 192.168.7.0\n        /24 link UNICAST\n";
        let own = ["10.0.0.9", "127.0.0.1", "172.17.0.1", "192.168.7.20", "10.0.0.9"].map(host);
        let table = format!("Main:\n{network}{}", own.concat());
        let routes = "Iface\tDestination\tGateway\tFlags\neth0\t00000000\t0107A8C0\t3\n";
        let found: Vec<String> =
            v4(&table, gateway(routes)).iter().map(ToString::to_string).collect();
        assert_eq!(found[0], "192.168.7.20");
        assert_eq!(found.len(), 3, "{found:?}");
        assert!(v4("", None).is_empty());
    }

    #[test]
    fn a_listener_moves_to_another_address_only_if_it_has_to() {
        let address = Ipv4Addr::UNSPECIFIED.into();
        let mut reachable =
            AdvertiseAddress { address, is_wildcard: true, is_provisional: true, preferred: None };
        for (addresses, has_gateway, expected) in [
            (vec![], false, "127.0.0.1"),
            (vec!["10.20.1.1"], false, "10.20.1.1"),
            (vec!["192.168.7.20", "10.20.1.1"], true, "192.168.7.20"),
            (vec!["192.168.7.2", "192.168.7.20"], true, "192.168.7.20"),
            (vec!["10.20.1.1", "192.168.7.20"], false, "192.168.7.20"),
            (vec!["192.168.7.21", "10.20.1.1"], true, "192.168.7.21"),
        ] {
            let addresses = addresses.iter().map(|address: &&str| address.parse().unwrap());
            reachable.follow(&Machine { addresses: addresses.collect(), has_gateway, name: None });
            assert_eq!(reachable.last().to_string(), expected);
        }
    }

    #[test]
    fn a_name_on_loopback_has_the_hosts_of_its_domain_as_neighbours() {
        let file = "127.0.1.1 a.test\n10.0.0.1 nas.example # c.test\n192.168.7.2 b b.test\n";
        assert_eq!(neighbours(file, "a.test"), ["192.168.7.2"]);
        assert!(neighbours(file, "nat.test").is_empty());
    }

    #[test]
    fn link_local_addresses_are_left_out() {
        let table = "00000000000000000000000000000001 01 80 10 80 lo\n\
                     fe80000000000000021122fffe334455 02 40 20 80 eth0\n\
                     20010db8000000000000000000000007 02 40 00 80 eth0\n";
        let found: Vec<IpAddr> = v6(table).collect();
        assert_eq!(found, ["2001:db8::7".parse::<IpAddr>().unwrap()]);
    }
}
