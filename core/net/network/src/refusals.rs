//! Reports Services on whose addresses this process cannot listen, as events; otherwise only the
//! log shows it.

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

/// Why this process cannot listen on an address.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cause {
    /// It lacks the right to bind the port.
    Privileged,
    /// Another program listens on the port of all addresses.
    Taken,
}

/// Addresses on which this process cannot listen.
#[derive(Debug)]
pub(crate) struct Refusals {
    refused: Sender<(SocketAddr, Cause)>,
    receiver: Mutex<Option<Receiver<(SocketAddr, Cause)>>>,
}

impl Default for Refusals {
    fn default() -> Self {
        let (refused, receiver) = channel(QUEUE);
        Self { refused, receiver: Mutex::new(Some(receiver)) }
    }
}

impl Refusals {
    pub(crate) fn record(&self, address: SocketAddr, cause: Cause) {
        if self.refused.try_send((address, cause)).is_err() {
            tracing::debug!(%address, "too many pending events: none for the Service at this address");
        }
    }

    /// The queue, including earlier addresses; `None` if it was already taken.
    pub(crate) fn take(&self) -> Option<Receiver<(SocketAddr, Cause)>> {
        self.receiver.lock().take()
    }
}

/// Calls `tell` for the Service of each address, with the reason and the message of an event.
pub(crate) async fn report(
    mut refused: Receiver<(SocketAddr, Cause)>,
    cache: Arc<Cache>,
    tell: impl Fn(Arc<Object>, &'static str, String),
) {
    while let Some((address, cause)) = refused.recv().await {
        // The Service may have been deleted.
        let Some(service) = service_at(&cache.snapshot(), address) else { continue };
        let why = match cause {
            Cause::Privileged => "ports below 1024 need root or CAP_NET_BIND_SERVICE",
            Cause::Taken => {
                "another program on the machine listens on this port of all addresses. Make it \
                 listen on one address, or give the Service another port"
            }
        };
        let message = format!("Cannot listen on {address}: {why}");
        tell(service.object, REASON, message);
    }
}
