//! Logs why a node has to wait for its servers.

use quorate_api_client::{CertificateFault, Client};
use quorate_resources::Error;
use quorate_seams::{Monotonic, SharedClock};
use std::time::Duration;

/// The interval at which the message is repeated.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Logs failed attempts: at once the first one and any with another remedy, and others only from time to time.
pub(crate) struct RetryLog {
    clock: SharedClock,
    last: Option<Monotonic>,
    remedy: Option<&'static str>,
}

impl RetryLog {
    pub(crate) fn new(clock: &SharedClock) -> Self {
        Self { clock: clock.clone(), last: None, remedy: None }
    }

    /// Logs the error of a request of this client.
    pub(crate) fn warn(&mut self, client: &Client, error: &Error) {
        let now = self.clock.now();
        let found = remedy(client);
        let is_news = found.is_some() && found != self.remedy;
        if is_news || self.last.is_none_or(|last| now - last >= LOG_INTERVAL) {
            self.remedy = found;
            let advice = found.map(|it| format!(" ({it})")).unwrap_or_default();
            tracing::warn!("no server accepts this node, retrying: {error}{advice}");
            self.last = Some(now);
        }
    }
}

/// What to do if the client has refused the certificate of a server: TLS errors do not explain themselves.
pub(crate) fn remedy(client: &Client) -> Option<&'static str> {
    match client.channel().certificate_fault()? {
        CertificateFault::UnknownIssuer => Some(
            "the server has another authority than the join token, so it belongs to another cluster or was reset: \
             start this node with a join token of this cluster",
        ),
        CertificateFault::WrongName => {
            Some("start every server with --host and this name or address, as for a load balancer")
        }
        CertificateFault::OutOfDate => Some("check the clocks of this machine and of the server"),
        _ => None,
    }
}
