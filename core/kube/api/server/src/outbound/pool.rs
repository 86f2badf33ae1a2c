//! Idle connections to webhooks. A TLS handshake costs both sides many times as much as a review.
//!
//! Invariant: a connection is used again only for the same endpoint, server name and trusted certificates.

use super::service::Endpoint;
use bytes::Bytes;
use http_body_util::Full;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Task, spawn};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long an unused connection stays open, as in Kubernetes.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// The most idle connections of all webhooks. Those that were used longest ago are closed first.
const MAX_IDLE: usize = 256;

pub(super) type Connection = quorate_http::Connection<Full<Bytes>>;

/// The other end of a connection.
#[derive(PartialEq, Eq)]
pub(super) struct Peer {
    pub(super) endpoint: Endpoint,
    /// The gate checks the addresses behind a Service, but not that of a URL.
    pub(super) is_service: bool,
    pub(super) name: String,
    pub(super) bundle: Arc<[u8]>,
}

#[derive(Default)]
pub(super) struct Pool(Mutex<State>);

#[derive(Default)]
struct State {
    last_id: u64,
    idle: BTreeMap<u64, Idle>,
}

struct Idle {
    peer: Peer,
    connection: Connection,
    _expiry: Task<()>,
}

impl Pool {
    /// The open connection to a peer that was used last.
    pub(super) fn take(&self, peer: &Peer) -> Option<Connection> {
        let mut state = self.0.lock();
        let fits = |idle: &Idle| idle.peer == *peer && !idle.connection.task.is_finished();
        let id = *state.idle.iter().rfind(|(_, idle)| fits(idle))?.0;
        state.idle.remove(&id).map(|idle| idle.connection)
    }

    /// Closes the idle connections to a server that may have vanished, so that not each of them costs a timeout.
    pub(super) fn close_all(&self, name: &str) {
        self.0.lock().idle.retain(|_, idle| idle.peer.name != name);
    }

    /// Keeps a connection whose last response was read to its end.
    pub(super) fn put(self: &Arc<Self>, peer: Peer, connection: Connection, clock: &dyn Clock) {
        let mut state = self.0.lock();
        state.last_id += 1;
        let id = state.last_id;
        let pool = Arc::downgrade(self);
        let timeout = clock.sleep(IDLE_TIMEOUT);
        let expiry = spawn(async move {
            timeout.await;
            if let Some(pool) = pool.upgrade() {
                pool.0.lock().idle.remove(&id);
            }
        });
        state.idle.insert(id, Idle { peer, connection, _expiry: expiry });
        if state.idle.len() > MAX_IDLE {
            state.idle.pop_first();
        }
    }
}
