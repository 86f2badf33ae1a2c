//! Logs why a node has to wait for its servers.

use quorate_api_client::{CertificateFault, Client};
use quorate_resources::Error;
use quorate_seams::{Monotonic, SharedClock};
use std::time::Duration;

/// The interval at which the message is repeated.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Logs failed attempts: the first one at once, and later ones only from time to time.
pub(crate) struct RetryLog {
    clock: SharedClock,
    last: Option<Monotonic>,
}

impl RetryLog {
    pub(crate) fn new(clock: &SharedClock) -> Self {
        Self { clock: clock.clone(), last: None }
    }

    /// Logs the error of a request of this client.
    pub(crate) fn warn(&mut self, client: &Client, error: &Error) {
        let now = self.clock.now();
        if self.last.is_none_or(|last| now - last >= LOG_INTERVAL) {
            let reason = explain(error, client.channel().certificate_fault());
            tracing::warn!("no server accepts this node, retrying: {reason}");
            self.last = Some(now);
        }
    }
}

/// Adds a remedy to TLS errors that do not explain themselves.
fn explain(error: &Error, fault: Option<CertificateFault>) -> String {
    match fault {
        Some(CertificateFault::UnknownIssuer) => format!(
            "{error} (the server has another authority than the join token: use a join token of this cluster)"
        ),
        Some(CertificateFault::OutOfDate) => {
            format!("{error} (check the clocks of this machine and of the server)")
        }
        _ => error.to_string(),
    }
}
