//! Rules that send connections for a port of this machine to another port of the same address, as netlink messages.
//!
//! A program that listens behind them leaves the first port to others, who never get these connections.

use super::ServicePort;
use super::chains::{POD, SERVICE, destination_nat, load_service};
use super::sets::{self, REDIRECTS, element, end, key};
use crate::message::Batch;
use crate::nftables::{OUTPUT, PREROUTING, TableId, look_up};
use std::net::SocketAddrV4;

/// Adds an empty map of redirections to a table, and the chains of this priority that apply it.
pub(super) fn create(batch: Batch, table: TableId<'_>, priority: i32) -> Batch {
    let chains = [("redirect-others", PREROUTING), ("redirect-machine", OUTPUT)];
    chains.into_iter().fold(sets::create_redirects(batch, table), |batch, (chain, hook)| {
        table.rule(table.base(batch, chain, ("nat", hook, priority)), chain, |of| {
            load_service(of, SERVICE);
            look_up(of, REDIRECTS, SERVICE, Some(POD));
            destination_nat(of);
        })
    })
}

/// Adds or removes a redirection.
pub(super) fn write(
    batch: Batch,
    table: TableId<'_>,
    (from, to): (ServicePort, u16),
    there: bool,
) -> Batch {
    let to = end(SocketAddrV4::new(from.address, to));
    element(batch, table, there, (REDIRECTS, &key(from)), |of| of.put(1, &to))
}
