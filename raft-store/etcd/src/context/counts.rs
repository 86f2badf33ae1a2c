//! Counters that the services maintain themselves.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// Counters since the listener started to serve.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) health_successes: AtomicU64,
    pub(crate) health_failures: AtomicU64,
    pub(crate) leases_renewed: AtomicU64,
    pub(crate) events_sent: AtomicU64,
    /// Open streams of the Watch service.
    pub(crate) watch_streams: Gauge,
    /// Open watches.
    pub(crate) watchers: Gauge,
}

/// A number that can rise and fall.
#[derive(Debug, Default)]
pub(crate) struct Gauge(AtomicI64);

impl Gauge {
    pub(crate) fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn remove(&self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> u64 {
        u64::try_from(self.0.load(Ordering::Relaxed)).unwrap_or(0)
    }
}

/// Increments a counter.
pub(crate) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}
