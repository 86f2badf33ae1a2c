//! The machine's firewalls: ufw, firewalld, both kinds of iptables, and plain nftables.
//!
//! Any chain can drop a packet that another one has accepted, so rules in a table of one's own open nothing. This
//! module reads the rules of others, follows typical packets through them, and adds rules where those of pods would
//! end. It opens no port for other machines: [`inspect`] says which ones are closed, and how to open them.
//!
//! Invariants: only rules that refuse everything else are overruled, never one that names an address or a port. Nothing
//! is written to a firewall's configuration.

mod firewalld;
mod legacy;
mod netlink;
mod opening;
mod pods;
mod ports;
mod program;
mod report;
mod ruleset;
mod xtables;

pub(crate) use pods::{admit, withdraw};
pub use ports::{Port, Protocol, inspect, inspect_at};
pub use report::{Firewall, Missing, Report};

use ruleset::Table;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;

/// The tables of others that filter IPv4 packets. The second value says why those of iptables-legacy are left out.
fn tables() -> io::Result<(Vec<Table>, Option<Missing>)> {
    let mut tables = netlink::tables()?;
    let unread = legacy::table().map(|table| tables.extend(table)).err();
    Ok((tables, unread.map(|error| legacy::unreadable(&error))))
}

/// A number that changes with the rules of others in nftables, and when a table of this crate is removed.
pub(crate) fn nftables_fingerprint() -> u64 {
    fingerprint((netlink::tables().ok(), netlink::own_chains().ok()))
}

/// A number that changes with the rules of iptables-legacy.
pub(crate) fn legacy_fingerprint() -> u64 {
    fingerprint(legacy::table().ok())
}

fn fingerprint(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
