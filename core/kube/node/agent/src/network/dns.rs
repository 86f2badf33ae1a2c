//! The node's DNS server, with which its pods find Services.
//!
//! It answers on port 53 of the first address of the node's range. Where pods have their own
//! networks, it listens on another port to which the kernel redirects queries, so that it does not
//! conflict with a DNS server of the machine. Otherwise it needs port 53 itself; without that there
//! is no server, and pods use the DNS settings of the machine.
//!
//! A file in the agent's directory records that the server exists, so that containers that start
//! together with a restarted agent get the same DNS settings.

use super::{NetworkManager, NetworkMode, dns_checkpoint, dns_warnings};
use crate::base::error::ignore_not_found;
use crate::context::NodeContext;
use crate::dns::{DnsOptions, DnsServer, LiveZone};
use crate::lifecycle::status::ContainerEvent;
use quorate_pod_network::{DnsRedirect, PodNetwork};
use quorate_seams::{Monotonic, OsDisk, spawn_blocking};
use std::fs;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

/// The DNS port.
const PORT: u16 = 53;
/// Time between attempts to listen.
const RETRY: Duration = Duration::from_secs(10);
/// Time between checks of the redirection.
const CHECK_PERIOD: Duration = Duration::from_secs(2);
/// Time between two reports that there is no server; events expire.
const REPORT_PERIOD: Duration = Duration::from_secs(300);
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
    tokio::join!(answer(node, network), dns_warnings::report(node));
}

async fn answer(node: &NodeContext, network: &NetworkManager) {
    let last_known = match node.cache.get() {
        Some(_) => None,
        None => dns_checkpoint::load(node).await,
    };
    let zone = LiveZone::follow_syncing(node.cache.clone(), last_known);
    let mut range = network.range_changes();
    loop {
        let (address, mode) =
            (SocketAddrV4::new(network.pod_addresses().host(), PORT), network.mode());
        let mut server = NodeDns { node, zone: &zone, address, next_report: Monotonic::default() };
        let serving = async {
            match mode {
                NetworkMode::Own(pods) => server.serve_redirected(pods).await,
                _ => server.serve_directly().await,
            }
        };
        let moved = async {
            // The network manager holds the sender, so this never fails.
            while host(network) == *address.ip() && range.changed().await.is_ok() {}
        };
        tokio::select! {
            biased;
            () = moved => {}
            () = serving => return,
        }
    }
}

/// The DNS server at one address.
struct NodeDns<'n> {
    node: &'n NodeContext,
    zone: &'n LiveZone,
    /// Where pods send their queries.
    address: SocketAddrV4,
    next_report: Monotonic,
}

impl NodeDns<'_> {
    /// Serves on port 53 itself. Returns if this process may not use that port.
    async fn serve_directly(&mut self) {
        loop {
            match self.listen(PORT).await {
                Ok(_server) => return std::future::pending().await,
                Err(error) if error.kind() == ErrorKind::PermissionDenied => return,
                Err(_) => self.node.seams.clock.sleep(RETRY).await,
            }
        }
    }

    /// Serves on another port, and on port 53 only while the kernel does not redirect that.
    async fn serve_redirected(&mut self, pods: Arc<PodNetwork>) {
        let clock = Arc::clone(&self.node.seams.clock);
        let server = loop {
            match self.listen(0).await {
                Ok(server) => break server,
                Err(_) => clock.sleep(RETRY).await,
            }
        };
        let to = SocketAddrV4::new(*self.address.ip(), server.address().port());
        let (mut redirect, mut direct, mut has_failed) = (None::<DnsRedirect>, None, false);
        loop {
            let (former, pods) = (redirect.take(), Arc::clone(&pods));
            let keep = move || {
                let kept = former.filter(DnsRedirect::is_in_force);
                kept.map_or_else(|| DnsRedirect::open(pods.bridge(), to), Ok)
            };
            let kept = spawn_blocking(keep).await.transpose();
            if let (Err(error), false) = (&kept, has_failed) {
                tracing::warn!(%error, "cannot redirect DNS queries, listening on port 53, which other programs then cannot bind on all addresses");
            }
            redirect = kept.ok().flatten();
            if redirect.is_none() && direct.is_none() {
                direct = self.listen(PORT).await.ok();
            } else if redirect.is_some() && has_failed {
                direct = None;
                note(self.node, true);
            }
            has_failed = redirect.is_none();
            clock.tick(if has_failed { RETRY } else { CHECK_PERIOD }).await;
        }
    }

    /// Starts a server on a port, and records whether pods have one.
    async fn listen(&mut self, port: u16) -> io::Result<DnsServer> {
        let address = SocketAddr::from((*self.address.ip(), port));
        let (options, seams) = (DnsOptions::default().public_port(PORT), self.node.seams.clone());
        let bound = DnsServer::bind(address, self.zone.clone(), options, seams).await;
        note(self.node, bound.is_ok());
        match &bound {
            Err(error) if error.kind() == ErrorKind::AddrInUse => self.report_taken(),
            Err(error) => {
                tracing::info!(%address, %error, "cannot start the DNS server, pods cannot resolve the names of Services");
            }
            Ok(_) => {}
        }
        bound
    }

    /// Says in the log, and in an event of the node, that another program has the port.
    fn report_taken(&mut self) {
        let now = self.node.seams.clock.now();
        if now < self.next_report {
            return;
        }
        self.next_report = now + REPORT_PERIOD;
        let message = format!(
            "Cannot listen on {}, so pods cannot resolve the names of Services: another program \
             listens on this port. Make it listen on one address only (dnsmasq: bind-interfaces), \
             and restart the pods",
            self.address
        );
        tracing::warn!("{message}");
        let event = ContainerEvent::warning("", "AddressUnavailable", message);
        self.node.events.record_of_node(&self.node.options.node_name, event);
    }
}

fn note(node: &NodeContext, has_dns: bool) {
    let file = node.options.dir.join(FILE);
    let noted = match has_dns {
        true => OsDisk::write_private(&file, b""),
        false => fs::remove_file(&file),
    };
    if let Err(error) = ignore_not_found(noted) {
        tracing::warn!(file = %file.display(), %error, "cannot record whether the node has a DNS server");
    }
}
