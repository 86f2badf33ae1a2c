//! Counts the commands that are refused because of an overload, and logs the cause now and then.

use quorate_seams::Monotonic;
use quorate_store::Error;
use std::time::Duration;

const WARNING_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct Refusals {
    total: u64,
    /// The total at the last warning.
    logged: u64,
    quiet_until: Monotonic,
}

impl Refusals {
    pub(crate) fn record(&mut self, error: &Error, now: Monotonic) {
        self.total += 1;
        if now >= self.quiet_until {
            tracing::warn!(refused = self.total - self.logged, "requests are refused: {error}");
            self.logged = self.total;
            self.quiet_until = now + WARNING_INTERVAL;
        }
    }

    pub(crate) fn total(&self) -> u64 {
        self.total
    }
}
