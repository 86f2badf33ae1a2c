//! Reports Services on whose addresses this process cannot listen, or of which it leaves a part out,
//! as events; otherwise only the log shows it.

use crate::table::{Omission, service_at};
use quorate_kinds::Service;
use quorate_reconcile::Cache;
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// The most causes in the queue for events; any others are only logged.
const QUEUE: usize = 1024;

/// Why this process does not serve a Service as it asks.
#[derive(Clone, Debug)]
pub(crate) enum Cause {
    /// It lacks the right to bind the port.
    Privileged(SocketAddr),
    /// Another program listens on the port of all addresses.
    Taken(SocketAddr),
    /// Another program has listened on the port; with the way to release it.
    Reserved(SocketAddr, String),
    /// The table has left something out.
    Omitted(ObjectKey, Omission),
}

/// The causes that are still to be reported.
#[derive(Debug)]
pub(crate) struct Refusals {
    refused: Sender<Cause>,
    receiver: Mutex<Option<Receiver<Cause>>>,
}

impl Default for Refusals {
    fn default() -> Self {
        let (refused, receiver) = channel(QUEUE);
        Self { refused, receiver: Mutex::new(Some(receiver)) }
    }
}

impl Refusals {
    pub(crate) fn record(&self, cause: Cause) {
        if let Err(error) = self.refused.try_send(cause) {
            tracing::debug!(cause = ?error.into_inner(), "too many pending events: none for this Service");
        }
    }

    /// The queue, including earlier causes; `None` if it was already taken.
    pub(crate) fn take(&self) -> Option<Receiver<Cause>> {
        self.receiver.lock().take()
    }
}

/// Calls `tell` for the Service of each cause, with the reason and the message of an event.
pub(crate) async fn report(
    mut refused: Receiver<Cause>,
    cache: Arc<Cache>,
    tell: impl Fn(Arc<Object>, &'static str, String),
) {
    while let Some(cause) = refused.recv().await {
        let snapshot = cache.snapshot();
        let unavailable = |address: SocketAddr, why: &str| {
            let message = format!("Cannot listen on {address}: {why}");
            (service_at(&snapshot, address), "AddressUnavailable", message)
        };
        let (service, reason, message) = match cause {
            Cause::Privileged(address) => {
                unavailable(address, "ports below 1024 need root or CAP_NET_BIND_SERVICE")
            }
            Cause::Taken(address) => unavailable(
                address,
                "another program on the machine listens on this port of all addresses. Make it \
                 listen on one address, or give the Service another port",
            ),
            Cause::Reserved(address, remedy) => {
                let why = "another program on the machine has listened on this port, and keeps it";
                unavailable(address, &format!("{why}. If it no longer needs the port, {remedy}"))
            }
            Cause::Omitted(key, omission) => {
                (snapshot.get::<Service>(&key), omission.reason(), omission.to_string())
            }
        };
        // The Service may have been deleted.
        if let Some(service) = service {
            tell(service.object, reason, message);
        }
    }
}
