//! The addresses that this machine would have without any cluster.

use crate::network::BRIDGE;
use crate::socket::Socket;
use crate::{Error, Subnet, link, route, tunnel, wireguard};
use std::io;
use std::net::Ipv4Addr;

/// An address of an interface that this crate has not created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostAddress {
    /// The address itself.
    pub address: Ipv4Addr,
    /// The network that the interface has with it.
    pub network: Subnet,
    device: u32,
}

impl HostAddress {
    /// All of them.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn all() -> Result<Vec<Self>, Error> {
        let read = || -> io::Result<Vec<Self>> {
            let socket = Socket::route()?;
            let mut all = Vec::new();
            for (device, address, prefix) in route::with_prefixes(&socket)? {
                let name = socket.name(device);
                if ![BRIDGE, tunnel::PREFIX, wireguard::PREFIX]
                    .iter()
                    .any(|own| name.starts_with(own))
                {
                    all.push(Self { address, network: Subnet::new(address, prefix), device });
                }
            }
            Ok(all)
        };
        read().map_err(Error::doing("reading the addresses"))
    }

    /// The address among `all` that its interface has in place of this one, as after a new lease from DHCP. `None`
    /// while the machine has this one. Link-local addresses do not count, nor floating ones, which have no network.
    #[must_use]
    pub fn successor(&self, all: &[Self]) -> Option<Ipv4Addr> {
        if all.iter().any(|it| it.address == self.address) {
            return None;
        }
        let is_floating = |it: &Self| it.network.prefix() == 32 && self.network.prefix() < 32;
        let fits = |it: &&Self| {
            it.device == self.device && !it.address.is_link_local() && !is_floating(it)
        };
        all.iter().find(fits).map(|it| it.address)
    }

    /// The MAC address of its interface, if that has one.
    #[must_use]
    pub fn hardware(&self) -> Option<[u8; 6]> {
        link::hardware_of(&Socket::route().ok()?, self.device).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(device: u32, address: [u8; 4], prefix: u8) -> HostAddress {
        let address = Ipv4Addr::from(address);
        HostAddress { address, network: Subnet::new(address, prefix), device }
    }

    #[test]
    fn only_an_ordinary_address_of_the_same_interface_succeeds_a_lost_one() {
        let old = on(2, [192, 168, 7, 1], 24);
        let mut all = vec![
            on(3, [10, 0, 2, 15], 24),
            on(2, [169, 254, 0, 7], 16),
            on(2, [192, 168, 7, 100], 32),
        ];
        assert_eq!(old.successor(&all), None);
        all.push(on(2, [192, 168, 8, 9], 24));
        assert_eq!(old.successor(&all), Some(Ipv4Addr::new(192, 168, 8, 9)));
        all.push(old);
        assert_eq!(old.successor(&all), None);
    }
}
