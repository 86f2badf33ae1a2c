//! How packets reach the pods of another machine.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

/// How packets reach the pods of another machine.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NextHop {
    /// Through that machine as a gateway. The address has to be in a network of this machine.
    Gateway(Ipv4Addr),
    /// Through an interface of this machine, for example one that encrypts.
    Interface(String),
    /// Not at all: packets are rejected, so that they do not leave by the machine's default route.
    Nowhere,
    /// Like [`Self::Gateway`], for a machine without an IPv4 address. The packets stay IPv4. Needs Linux 5.2.
    Ipv6Gateway(Ipv6Addr),
}

impl fmt::Display for NextHop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gateway(address) => address.fmt(f),
            Self::Ipv6Gateway(address) => address.fmt(f),
            Self::Interface(name) => f.write_str(name),
            Self::Nowhere => f.write_str("no gateway"),
        }
    }
}
