//! The node's DNS server, with which its pods find Services.
//!
//! It listens at the first address of the node's range. A file in the agent's directory records
//! that it exists, so that containers that start together with a restarted agent get the same DNS
//! settings. If the node may not use the port, there is no server, and pods use the DNS settings of
//! the machine.

use super::{NetworkManager, dns_checkpoint};
use crate::context::NodeContext;
use crate::error::ignore_not_found;
use quorate_dns::{DnsOptions, DnsServer, LiveZone};
use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// The DNS port.
const PORT: u16 = 53;
/// Time between attempts to listen.
const RETRY: Duration = Duration::from_secs(10);
/// This file exists while the node has a DNS server.
const FILE: &str = "has-dns";

/// The DNS server for the node's pods, if there is one. Blocks.
pub(crate) fn nameserver(node: &NodeContext, network: &NetworkManager) -> Option<IpAddr> {
    node.options.dir.join(FILE).exists().then(|| host(network))
}

fn host(network: &NetworkManager) -> IpAddr {
    network.pod_addresses().host().into()
}

/// Serves until the future is dropped.
pub(crate) async fn serve(node: &NodeContext, network: &NetworkManager) {
    let last_known = match node.cache.get() {
        Some(_) => None,
        None => dns_checkpoint::load(node).await,
    };
    let zone = LiveZone::follow_syncing(node.cache.clone(), last_known);
    let mut range = network.range_changes();
    loop {
        let address = SocketAddr::new(host(network), PORT);
        let options = DnsOptions::default();
        let bound = DnsServer::bind(address, zone.clone(), options, node.seams.clone()).await;
        if let Err(error) = &bound {
            tracing::info!(%address, %error, "cannot start the DNS server, pods cannot resolve the names of Services");
        }
        note(node, bound.is_ok());
        if bound.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            return;
        }
        let moved = async {
            // The network manager holds the sender, so this never fails.
            while host(network) == address.ip() && range.changed().await.is_ok() {}
        };
        match bound {
            Ok(_server) => moved.await,
            Err(_) => node.seams.clock.sleep(RETRY).await,
        }
    }
}

fn note(node: &NodeContext, has_dns: bool) {
    let file = node.options.dir.join(FILE);
    let noted = match has_dns {
        true => fs::write(&file, ""),
        false => fs::remove_file(&file),
    };
    if let Err(error) = ignore_not_found(noted) {
        tracing::warn!(file = %file.display(), %error, "cannot record whether the node has a DNS server");
    }
}
