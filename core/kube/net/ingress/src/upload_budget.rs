//! Limits the memory of the request bodies that arrive over HTTP/2.
//!
//! A connection may have a window of unread bytes for each of its streams, and anybody may open connections.
//!
//! Invariant: a client gets further bytes only if as many stay free as it then holds.

use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

/// The limit for all clients together. One of them can fill the streams of five connections.
pub(crate) const MAX_UPLOAD_BYTES: u64 = 512 << 20;

/// The bytes that bodies may hold on their way to pods.
#[derive(Debug)]
pub(crate) struct UploadBudget {
    limit: u64,
    held: Mutex<Held>,
}

#[derive(Debug, Default)]
struct Held {
    bytes: u64,
    clients: BTreeMap<IpAddr, u64>,
}

/// Counts one body until it is dropped.
#[derive(Debug)]
pub(crate) struct UploadPermit {
    budget: Arc<UploadBudget>,
    client: IpAddr,
    bytes: u64,
}

impl UploadBudget {
    pub(crate) fn new(limit: u64) -> Arc<Self> {
        Arc::new(Self { limit, held: Mutex::default() })
    }

    /// A permit for no bytes yet. The addresses of an IPv6 /64 are one client, because a host can use all of them.
    pub(crate) fn permit(self: &Arc<Self>, from: IpAddr) -> UploadPermit {
        let client = match from {
            IpAddr::V4(_) => from,
            IpAddr::V6(it) => IpAddr::V6(Ipv6Addr::from_bits(it.to_bits() & (u128::MAX << 64))),
        };
        UploadPermit { budget: Arc::clone(self), client, bytes: 0 }
    }
}

impl UploadPermit {
    /// Counts this many bytes from now on. Returns `false` if there is no room for them; fewer than before always fit.
    pub(crate) fn resize(&mut self, bytes: u64) -> bool {
        if bytes == self.bytes {
            return true;
        }
        let mut held = self.budget.held.lock();
        let own = held.clients.get(&self.client).copied().unwrap_or(0) - self.bytes + bytes;
        let total = held.bytes - self.bytes + bytes;
        if bytes > self.bytes && own + total > self.budget.limit {
            return false;
        }
        held.bytes = total;
        if own == 0 {
            held.clients.remove(&self.client);
        } else {
            held.clients.insert(self.client, own);
        }
        self.bytes = bytes;
        true
    }
}

impl Drop for UploadPermit {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_gets_half_of_what_the_others_leave() {
        let budget = UploadBudget::new(100);
        let permit = |from: &str| budget.permit(from.parse().unwrap());
        let mut first = permit("2001:db8::1");
        assert!(!first.resize(51));
        assert!(first.resize(50));
        assert!(!permit("2001:db8::2").resize(1));
        let mut second = permit("192.0.2.1");
        assert!(!second.resize(26));
        assert!(second.resize(25));
        assert!(first.resize(49));
        drop(first);
        assert!(second.resize(50));
        drop(second);
        assert!(budget.held.lock().clients.is_empty());
    }
}
