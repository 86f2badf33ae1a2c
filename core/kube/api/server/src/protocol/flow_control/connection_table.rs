//! Decides which connection to close when the limit of connections is reached. Otherwise one user with very many
//! connections, such as watches, would keep everybody else out.
//!
//! Invariants: no user loses its only connection, or any while it has at most a tenth of the limit; the user with the
//! most connections loses the one that has been idle for longest.

use super::backlog::Client;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// All open connections. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionTable {
    taken: Arc<Mutex<TableState>>,
    permits: Arc<Semaphore>,
    limit: usize,
}

#[derive(Debug, Default)]
struct TableState {
    /// The number of the next response.
    next: u64,
    /// By user, and by the number of the connection's latest response. The user is empty until the first request is
    /// authenticated.
    users: BTreeMap<Arc<str>, BTreeMap<u64, Client>>,
}

/// The key of a connection in this table.
type Row = (Arc<str>, u64);

/// A connection with its permit, until the last use of it.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    table: ConnectionTable,
    client: Client,
    row: Mutex<Row>,
    _permit: OwnedSemaphorePermit,
}

impl TableState {
    fn add(&mut self, client: Client) -> Row {
        let (user, number) = (Arc::clone(client.user()), self.next);
        self.next += 1;
        self.users.entry(Arc::clone(&user)).or_default().insert(number, client);
        (user, number)
    }

    fn remove(&mut self, (user, number): &Row) {
        let Some(own) = self.users.get_mut(user) else { return };
        own.remove(number);
        if own.is_empty() {
            self.users.remove(user);
        }
    }
}

impl ConnectionTable {
    pub(crate) fn new(limit: usize) -> Self {
        let limit = limit.min(Semaphore::MAX_PERMITS);
        Self { taken: Arc::default(), permits: Arc::new(Semaphore::new(limit)), limit }
    }

    /// Waits until there is room for another connection, and makes room if a user has too many.
    pub(crate) async fn acquire(&self) -> OwnedSemaphorePermit {
        if let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() {
            return permit;
        }
        self.disconnect_one();
        Arc::clone(&self.permits).acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Adds a new connection.
    pub(crate) fn insert(&self, client: Client, permit: OwnedSemaphorePermit) -> ConnectionPermit {
        let row = Mutex::new(self.taken.lock().add(client.clone()));
        ConnectionPermit { table: self.clone(), client, row, _permit: permit }
    }

    /// Closes one connection if a user has too many.
    fn disconnect_one(&self) {
        let mut taken = self.taken.lock();
        let Some(own) = taken.users.values_mut().max_by_key(|own| own.len()) else { return };
        if own.len() > (self.limit / 10).max(1)
            && let Some((_, client)) = own.pop_first()
        {
            client.disconnect();
        }
    }
}

impl ConnectionPermit {
    /// Records a response on the connection; its user is known by now.
    pub(crate) fn touch(&self, client: &Client) {
        let mut row = self.row.lock();
        let mut taken = self.table.taken.lock();
        // In this order, the table of a user with one connection is not freed in between.
        let former = std::mem::replace(&mut *row, taken.add(client.clone()));
        taken.remove(&former);
    }

    /// Waits until the connection is to be closed.
    pub(crate) async fn disconnected(&self) {
        self.client.disconnected().await;
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let row = self.row.get_mut();
        self.table.taken.lock().remove(row);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::flow_control::backlog::Backlog;
    use futures::FutureExt;
    use quorate_seams::ManualClock;

    fn is_cut(client: &Client) -> bool {
        client.disconnected().now_or_never().is_some()
    }

    #[test]
    fn the_user_with_most_connections_loses_the_least_recently_used() {
        let table = ConnectionTable::new(5);
        let backlog = Backlog::new(ManualClock::new());
        let connect = |user: &str| {
            let permit = table.acquire().now_or_never().expect("a free permit");
            let client = backlog.client();
            let permit = table.insert(client.clone(), permit);
            let client = client.named(user);
            permit.touch(&client);
            (client, permit)
        };
        let alice = connect("alice");
        let many = [(); 4].map(|()| connect("mallory"));
        // The first connection is in use.
        many[0].1.touch(&many[0].0);
        table.disconnect_one();
        assert_eq!(many.each_ref().map(|(client, _)| is_cut(client)), [false, true, false, false]);
        table.disconnect_one();
        table.disconnect_one();
        assert_eq!(many.each_ref().map(|(client, _)| is_cut(client)), [false, true, true, true]);
        // Every user has one connection left and keeps it.
        table.disconnect_one();
        assert!(!is_cut(&many[0].0) && !is_cut(&alice.0));
        drop((alice, many));
        assert!(table.taken.lock().users.is_empty());
        assert_eq!(table.permits.available_permits(), 5);
    }
}
