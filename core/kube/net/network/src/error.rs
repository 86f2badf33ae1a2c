//! Errors of the service network.

use std::net::SocketAddr;
use std::path::PathBuf;
use thiserror::Error;

/// Failure of the service network.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// Another cluster on this machine uses the range.
    #[error(
        "loopback range 127.{octet}.0.0/16 is in use by another cluster on this machine: stop it first ({address}: {source})"
    )]
    RangeInUse {
        /// Second octet of the range.
        octet: u8,
        /// The address that marks the range as used.
        address: SocketAddr,
        /// What the operating system said.
        source: std::io::Error,
    },
    /// Every range is taken. No longer returned: see [`Error::AllRangesInUse`].
    #[error(
        "no free loopback range: all of 127.16.0.0/16 to 127.250.0.0/16 are in use by clusters on this machine"
    )]
    NoFreeRange,
    /// Every range is in use on this machine.
    #[error(
        "no free range of loopback addresses: all of 127.16.0.0/16 to 127.250.0.0/16 are in use on this machine; \
         stop a cluster and delete its pods. Ranges by data directory (from {}): {}", registry.display(), listed(holders)
    )]
    AllRangesInUse {
        /// The data directories that own ranges, each with its range.
        holders: Vec<String>,
        /// Directory of the [`RangeRegistry`](crate::RangeRegistry).
        registry: PathBuf,
    },
    /// A process may not use the loopback addresses of this machine.
    #[error(
        "loopback address {address} cannot be used: {source}; clusters need the addresses 127.16.0.0 to 127.250.255.255, which Linux provides by default"
    )]
    Loopback {
        /// The address that was tried.
        address: SocketAddr,
        /// What the operating system said.
        source: std::io::Error,
    },
}

/// Lists only as many as can be read at a glance.
fn listed(holders: &[String]) -> String {
    const SHOWN: usize = 10;
    let mut text = holders.iter().take(SHOWN).cloned().collect::<Vec<_>>().join(", ");
    match holders.len() {
        0 => text.push_str("none"),
        1..=SHOWN => {}
        count => text.push_str(&format!(" and {} more", count - SHOWN)),
    }
    text
}
