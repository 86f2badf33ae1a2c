//! Reports Services on whose addresses this process is not permitted to listen, as events;
//! otherwise only the log shows it.
//!
//! An address that is in use gets no event: usually another proxy on the machine serves it.

use crate::table::service_at;
use quorate_reconcile::Cache;
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// The most addresses in the queue for events; any others are only logged.
const QUEUE: usize = 1024;

/// The reason of the events.
const REASON: &str = "AddressUnavailable";

/// Addresses on which this process is not permitted to listen.
#[derive(Debug)]
pub(crate) struct Refusals {
    refused: Sender<SocketAddr>,
    receiver: Mutex<Option<Receiver<SocketAddr>>>,
}

impl Default for Refusals {
    fn default() -> Self {
        let (refused, receiver) = channel(QUEUE);
        Self { refused, receiver: Mutex::new(Some(receiver)) }
    }
}

impl Refusals {
    pub(crate) fn record(&self, address: SocketAddr) {
        if self.refused.try_send(address).is_err() {
            tracing::debug!(%address, "too many pending events: none for the Service at this address");
        }
    }

    /// The queue, including earlier addresses; `None` if it was already taken.
    pub(crate) fn take(&self) -> Option<Receiver<SocketAddr>> {
        self.receiver.lock().take()
    }
}

/// Calls `tell` for the Service of each address, with the reason and the message of an event.
pub(crate) async fn report(
    mut refused: Receiver<SocketAddr>,
    cache: Arc<Cache>,
    tell: impl Fn(Arc<Object>, &'static str, String),
) {
    while let Some(address) = refused.recv().await {
        // The Service may have been deleted.
        let Some(service) = service_at(&cache.snapshot(), address) else { continue };
        let message = format!(
            "Cannot listen on {address}: ports below 1024 need root or CAP_NET_BIND_SERVICE"
        );
        tell(service.object, REASON, message);
    }
}
