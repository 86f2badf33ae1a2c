//! One forwarder for each list of servers, so that each has health checks of its own.

use crate::dns::upstream::Forwarder;
use quorate_seams::sync::Mutex;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

/// The forwarders of a DNS server.
#[derive(Debug)]
pub(super) struct Forwarders {
    default: Arc<Forwarder>,
    domains: Mutex<Vec<OfDomain>>,
}

/// A forwarder that is kept for as long as the zone has its servers.
#[derive(Debug)]
struct OfDomain {
    servers: Weak<[SocketAddr]>,
    forwarder: Arc<Forwarder>,
}

impl Forwarders {
    pub(super) fn new(default: Forwarder) -> Self {
        Self { default: Arc::new(default), domains: Mutex::default() }
    }

    /// The forwarder to the servers of a domain, or else to the node's upstream servers.
    pub(super) fn get(&self, servers: Option<&Arc<[SocketAddr]>>) -> Arc<Forwarder> {
        let mut domains = self.domains.lock();
        domains.retain(|domain| domain.servers.strong_count() > 0);
        let Some(servers) = servers else { return Arc::clone(&self.default) };
        let weak = Arc::downgrade(servers);
        if let Some(known) = domains.iter().find(|domain| domain.servers.ptr_eq(&weak)) {
            return Arc::clone(&known.forwarder);
        }
        let forwarder = Arc::new(self.default.with_servers(servers.to_vec()));
        domains.push(OfDomain { servers: weak, forwarder: Arc::clone(&forwarder) });
        forwarder
    }
}
