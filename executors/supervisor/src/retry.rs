//! The back-off for failed steps.
//!
//! Unstable: only for Quorate's own crates.

use quorate_seams::{Backoff, Monotonic};
use std::time::Duration;

/// 50 ms after the first failure, doubling to 5 s.
const BACKOFF: Backoff = Backoff { base: Duration::from_millis(50), limit: Duration::from_secs(5) };

/// Number of consecutive failures after which an event is recorded.
const EVENT_THRESHOLD: u32 = 5;

/// Schedules retries with an increasing wait after each consecutive failure.
#[derive(Debug, Default)]
pub struct RetryBackoff {
    failures: u32,
    at: Option<Monotonic>,
}

impl RetryBackoff {
    /// Schedules a retry.
    pub fn failed(&mut self, now: Monotonic) {
        self.failures = self.failures.saturating_add(1);
        self.at = Some(now + BACKOFF.ceiling(self.failures));
    }

    /// Resets the back-off. A scheduled retry stays scheduled.
    pub fn succeeded(&mut self) {
        self.failures = 0;
    }

    /// Whether the latest failure is the one after which the problem counts as lasting.
    pub fn is_lasting(&self) -> bool {
        self.failures == EVENT_THRESHOLD
    }

    /// When the next retry is due, if one is scheduled.
    pub fn at(&self) -> Option<Monotonic> {
        self.at
    }

    /// Whether a retry is due; it is then no longer scheduled.
    pub fn take_due(&mut self, now: Monotonic) -> bool {
        self.at.take_if(|at| *at <= now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_doubles_up_to_its_limit_and_starts_over_after_a_success() {
        let now = Monotonic::default();
        let mut backoff = RetryBackoff::default();
        assert!(!backoff.take_due(now));
        let mut wait = || {
            backoff.failed(now);
            let at = backoff.at().unwrap();
            assert!(!backoff.take_due(now) && backoff.take_due(at) && backoff.at().is_none());
            (at - now).as_millis()
        };
        let waits: Vec<u128> = (0..9).map(|_| wait()).collect();
        assert_eq!(waits, [50, 100, 200, 400, 800, 1600, 3200, 5000, 5000]);
        backoff.succeeded();
        backoff.failed(now);
        assert_eq!(backoff.at(), Some(now + Duration::from_millis(50)));
    }
}
