//! Limits the number of the proxy's connections, so that a flood of them exhausts neither memory
//! nor the process's open files.
//!
//! Invariant: one address never gets more connections than are still free. So a flood at one
//! address leaves half of them to others.

use crate::machine::files::open_files;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The upper bound of the limit, however many files the process may open.
const MAX_LIMIT: usize = 65_536;
/// The lower bound of the limit.
const MIN_LIMIT: usize = 64;

/// The limit of connections to all Services together.
#[derive(Debug)]
pub(crate) struct ConnectionLimit {
    all: usize,
    taken: Arc<AtomicUsize>,
    /// Whether the current shortage has been logged.
    is_logged: AtomicBool,
}

/// The number of open connections to one address.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddressShare(Arc<AtomicUsize>);

/// The permit for a connection; dropping it releases the permit.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    taken: Arc<AtomicUsize>,
    share: AddressShare,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.taken.fetch_sub(1, Ordering::Relaxed);
        self.share.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl ConnectionLimit {
    /// As many connections as the process's open files allow: a connection needs two files, and a
    /// quarter of all files is reserved for other uses.
    pub(crate) fn of_process() -> Self {
        Self::new((open_files() / 8 * 3).clamp(MIN_LIMIT, MAX_LIMIT))
    }

    pub(crate) fn new(all: usize) -> Self {
        Self { all, taken: Arc::default(), is_logged: AtomicBool::new(false) }
    }

    /// The most connections at the same time.
    pub(crate) fn all(&self) -> usize {
        self.all
    }

    /// Acquires a permit for a connection; `None` if the address has used up its share.
    pub(crate) fn acquire(
        &self,
        share: &AddressShare,
        address: SocketAddr,
    ) -> Option<ConnectionPermit> {
        let (taken, own) = (self.taken.load(Ordering::Relaxed), share.0.load(Ordering::Relaxed));
        if taken + own >= self.all {
            if !self.is_logged.swap(true, Ordering::Relaxed) {
                tracing::warn!(%address, connections = own, all = taken, limit = self.all,
                    "too many connections to Services, closing new ones: raise the limit of open files (ulimit -Hn)");
            }
            return None;
        }
        if taken < self.all / 4 {
            self.is_logged.store(false, Ordering::Relaxed);
        }
        self.taken.fetch_add(1, Ordering::Relaxed);
        share.0.fetch_add(1, Ordering::Relaxed);
        Some(ConnectionPermit { taken: Arc::clone(&self.taken), share: share.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_at_one_address_leaves_half_of_the_connections_to_others() {
        let (limit, flooded, quiet) =
            (ConnectionLimit::new(100), AddressShare::default(), AddressShare::default());
        let address = SocketAddr::from(([10, 20, 130, 1], 80));
        let take = |share: &AddressShare| -> Vec<ConnectionPermit> {
            std::iter::from_fn(|| limit.acquire(share, address)).collect()
        };
        let flood = take(&flooded);
        assert_eq!(flood.len(), 50);
        assert_eq!(take(&quiet).len(), 25, "they are given back at once");
        drop(flood);
        assert_eq!(take(&quiet).len(), 50);
        assert!(ConnectionLimit::of_process().all() >= MIN_LIMIT);
    }
}
