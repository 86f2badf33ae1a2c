//! Limits the connections of a node's server, so that they exhaust neither its memory nor its open files.
//!
//! API servers share a node's streams among their users. These limits hold for all servers together, and for anybody
//! else who can reach the port.
//!
//! Invariants: no connection waits for another; those that are not authenticated displace only each other; users never
//! take the room of webhooks and aggregated servers; of the first three quarters of the streams, a namespace gets half
//! of what others leave, and the last quarter is for those that have only a few.

use quorate_seams::sync::Mutex;
use quorate_types::ContextError;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::Notify;

/// The bounds of the limit of streams, however many files the process may open.
const MIN_STREAMS: usize = 1024;
const MAX_STREAMS: usize = 16_384;
/// How many streams a namespace gets from the last quarter of the limit.
const FEW: usize = 4;
/// The most connections that are not authenticated yet. Servers may open very many at once.
const MAX_UNAUTHENTICATED: usize = 2048;

/// The limits of a server.
#[derive(Debug)]
pub(crate) struct Limits {
    pub(crate) unauthenticated: Arc<Unauthenticated>,
    /// Logs, sessions and connections of users.
    pub(crate) users: Arc<Streams>,
    /// Connections to webhooks and aggregated servers.
    pub(crate) extensions: Arc<Streams>,
}

impl Limits {
    /// As many streams as the open files of the process allow: a session needs up to six.
    pub(crate) fn of_process() -> Self {
        Self::new((quorate_network::open_files() / 8).clamp(MIN_STREAMS, MAX_STREAMS))
    }

    pub(crate) fn new(limit: usize) -> Self {
        let streams = || Arc::new(Streams { limit, open: Mutex::default() });
        let unauthenticated =
            Unauthenticated { limit: limit.min(MAX_UNAUTHENTICATED), open: Mutex::default() };
        Self { unauthenticated: Arc::new(unauthenticated), users: streams(), extensions: streams() }
    }
}

/// The streams of one class.
#[derive(Debug)]
pub(crate) struct Streams {
    limit: usize,
    /// Their number, and that of each namespace.
    open: Mutex<(usize, BTreeMap<String, usize>)>,
}

/// The permit for a stream, released on drop.
#[derive(Debug)]
pub(crate) struct StreamPermit(Arc<Streams>, String);

impl Streams {
    /// A permit for a stream to a pod of a namespace; the error is the message for the user.
    pub(crate) fn acquire(self: &Arc<Self>, namespace: &str) -> Result<StreamPermit, ContextError> {
        let (total, namespaces) = &mut *self.open.lock();
        let held = namespaces.get(namespace).copied().unwrap_or(0);
        if *total >= self.limit || (held >= FEW && *total + held >= self.limit - self.limit / 4) {
            return Err(format!(
                "too many open streams: namespace {namespace:?} has {held}, which is its share of the node's limit of {}",
                self.limit
            ).into());
        }
        *total += 1;
        namespaces.insert(namespace.to_owned(), held + 1);
        Ok(StreamPermit(Arc::clone(self), namespace.to_owned()))
    }

    #[cfg(test)]
    pub(crate) fn count(&self) -> usize {
        self.open.lock().0
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let (total, namespaces) = &mut *self.0.open.lock();
        *total -= 1;
        if let Some(held @ 2..) = namespaces.remove(&self.1) {
            namespaces.insert(std::mem::take(&mut self.1), held - 1);
        }
    }
}

/// The connections that have not shown yet that they come from a server.
#[derive(Debug)]
pub(crate) struct Unauthenticated {
    limit: usize,
    open: Mutex<PendingConnections>,
}

#[derive(Debug, Default)]
struct PendingConnections {
    next: u64,
    total: usize,
    /// What closes each connection, by the address of its client and in the order of arrival.
    by_address: BTreeMap<IpAddr, BTreeMap<u64, Arc<Notify>>>,
}

/// A connection's entry among those that are not authenticated, removed on drop.
#[derive(Debug)]
pub(crate) struct PendingConnection {
    table: Arc<Unauthenticated>,
    key: (IpAddr, u64),
    displaced: Arc<Notify>,
}

impl PendingConnections {
    fn remove(&mut self, (address, number): (IpAddr, u64)) -> Option<Arc<Notify>> {
        let own = self.by_address.get_mut(&address)?;
        let removed = own.remove(&number)?;
        self.total -= 1;
        if own.is_empty() {
            self.by_address.remove(&address);
        }
        Some(removed)
    }

    /// The oldest connection of the address that has most.
    fn first_to_go(&self) -> Option<(IpAddr, u64)> {
        let ranked = self.by_address.iter().filter_map(|(address, own)| {
            Some((own.len(), Reverse(*own.first_key_value()?.0), *address))
        });
        ranked.max().map(|(_, Reverse(number), address)| (address, number))
    }
}

impl Unauthenticated {
    /// Adds a connection. At the limit, it displaces another one.
    pub(crate) fn add(self: &Arc<Self>, from: IpAddr) -> PendingConnection {
        let mut open = self.open.lock();
        if open.total >= self.limit
            && let Some(key) = open.first_to_go()
            && let Some(displaced) = open.remove(key)
        {
            displaced.notify_one();
        }
        let (number, displaced) = (open.next, Arc::new(Notify::new()));
        open.next += 1;
        open.total += 1;
        open.by_address.entry(from).or_default().insert(number, Arc::clone(&displaced));
        PendingConnection { table: Arc::clone(self), key: (from, number), displaced }
    }
}

impl PendingConnection {
    /// Waits until the connection has to make room.
    pub(crate) async fn displaced(&self) {
        self.displaced.notified().await;
    }

    /// From now on the connection is not displaced.
    pub(crate) fn leave(&self) {
        self.table.open.lock().remove(self.key);
    }
}

impl Drop for PendingConnection {
    fn drop(&mut self) {
        self.leave();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn a_newcomer_gets_streams_after_many_namespaces_have_taken_all_they_can() {
        let streams = Limits::new(MIN_STREAMS).users;
        let fill = |namespace: usize| -> Vec<StreamPermit> {
            (0..MIN_STREAMS).map_while(|_| streams.acquire(&namespace.to_string()).ok()).collect()
        };
        let open: Vec<_> = (0..50).map(fill).collect();
        assert_eq!((open[0].len(), open[49].len()), (384, FEW));
    }

    #[test]
    fn a_flood_from_one_address_displaces_only_its_own_connections() {
        let table = Limits::new(4).unauthenticated;
        let is_displaced =
            |pending: &PendingConnection| pending.displaced().now_or_never().is_some();
        let server = table.add([192, 0, 2, 1].into());
        let flood = [(); 5].map(|()| table.add([192, 0, 2, 2].into()));
        assert!(!is_displaced(&server));
        assert_eq!(flood.each_ref().map(is_displaced), [true, true, false, false, false]);
        drop((server, flood));
        let open = table.open.lock();
        assert!(open.total == 0 && open.by_address.is_empty());
    }
}
