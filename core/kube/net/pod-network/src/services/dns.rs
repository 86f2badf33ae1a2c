//! The rules by which a node's DNS server answers on port 53 without listening there.

use super::claim::{self, Claim};
use super::rules::{BEFORE_NAT, DESTINATION_NAT};
use super::{ServicePort, TCP, UDP, flows, redirects};
use crate::filter::is_in;
use crate::message::Batch;
use crate::nftables::{
    DESTINATION, INPUT_NAME, IS_NEW, Is, PREROUTING, PROTOCOL_OF_TRANSPORT, STATE, TRANSPORT,
    TableId, Verdict, compare, compare_meta, is_named, load, tracked, transaction, verdict,
};
use crate::socket::Socket;
use crate::{Error, Subnet, route};
use std::io;
use std::net::SocketAddrV4;

/// The port of DNS.
const PORT: u16 = 53;

/// Redirects port 53 of a node's address to the port on which its DNS server listens, for UDP and TCP. A DNS server of
/// the machine can listen on port 53 of all addresses, and gets none of these queries.
///
/// Dropping this leaves the rules in force for as long as the node has its address: queries are refused until the next
/// server takes over.
#[derive(Debug)]
pub struct DnsRedirect {
    socket: Socket,
    table: String,
    server: SocketAddrV4,
    _claim: Claim,
}

impl DnsRedirect {
    /// Creates the rules, or replaces those of a process that has ended. `server` is an address on `bridge`.
    ///
    /// # Errors
    /// The kernel refuses: it has no NAT by nftables, or another process owns the rules.
    pub fn open(bridge: &str, server: SocketAddrV4) -> Result<Self, Error> {
        let name = format!("{}{}", prefix(bridge), server.ip());
        let table = TableId::ipv4(&name);
        let open = || -> io::Result<Self> {
            let socket = Socket::filter()?;
            let claim = Claim::take(&socket, table)?;
            let ports = [TCP, UDP].map(|protocol| ServicePort {
                protocol,
                address: *server.ip(),
                port: PORT,
            });
            let batch = claim.renew(Batch::default(), table);
            // Before a Service or a host port that wants the same address.
            let batch = redirects::create(batch, table, DESTINATION_NAT - 1);
            let batch = ports.into_iter().fold(batch, |batch, port| {
                redirects::write(batch, table, (port, server.port()), true)
            });
            let batch = hide_port(batch, table, bridge, server);
            if let Err(error) = socket.execute(&transaction(|bounds| bounds.join(&batch))) {
                // Former rules would keep queries from a server that listens on the port itself.
                return table.remove(&socket).and(Err(error));
            }
            // A client that keeps its socket would go on sending to the former server.
            flows::forget(|(port, to)| ports.contains(port) && *to != server)?;
            Ok(Self { socket, table: name.clone(), server, _claim: claim })
        };
        open().map_err(Error::doing("creating nftables rules for DNS"))
    }

    /// Whether the rules still exist. Before Linux 6.9, any program can remove them.
    #[must_use]
    pub fn is_in_force(&self) -> bool {
        claim::tables(&self.socket).is_ok_and(|tables| tables.contains(&self.table))
    }
}

impl Drop for DnsRedirect {
    fn drop(&mut self) {
        // Whoever has removed the address could not remove the table, which this socket owns.
        let holder = Socket::route().and_then(|socket| route::holder(&socket, *self.server.ip()));
        if matches!(holder, Ok(None)) {
            // If this fails, the rules match nothing.
            let _ = TableId::ipv4(&self.table).remove(&self.socket);
        }
    }
}

/// Keeps pods from the port on which the server really listens, since their policies speak of port 53.
fn hide_port(batch: Batch, table: TableId<'_>, bridge: &str, server: SocketAddrV4) -> Batch {
    let batch = table.base(batch, "direct", ("filter", PREROUTING, BEFORE_NAT));
    [TCP, UDP].into_iter().filter(|_| server.port() != PORT).fold(batch, |batch, protocol| {
        table.rule(batch, "direct", |of| {
            tracked(of, STATE, IS_NEW);
            is_named(of, INPUT_NAME, Is::Equal, bridge);
            is_in(of, DESTINATION, Is::Equal, Subnet::new(*server.ip(), 32));
            compare_meta(of, PROTOCOL_OF_TRANSPORT, Is::Equal, &[protocol]);
            load(of, 1, TRANSPORT, (2, 2));
            compare(of, Is::Equal, &server.port().to_be_bytes());
            verdict(of, Verdict::Drop);
        })
    })
}

/// What the names of these tables begin with, for all nodes on a bridge.
pub(super) fn prefix(bridge: &str) -> String {
    format!("{bridge}-dns-")
}
