//! Elapsed time, and when to report progress.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The interval between two reports, in seconds.
const INTERVAL_SECONDS: u64 = 10;

/// Decides when progress is reported.
pub(crate) struct Progress {
    begun: Instant,
    /// The number of reports so far.
    said: AtomicU64,
}

impl Progress {
    #[allow(clippy::disallowed_methods, reason = "the machine's time, outside of any world")]
    pub(crate) fn begin() -> Self {
        Self { begun: Instant::now(), said: AtomicU64::new(0) }
    }

    pub(crate) fn seconds(&self) -> f64 {
        self.begun.elapsed().as_secs_f64()
    }

    /// Whether a report is due; true for only one of several threads that ask.
    pub(crate) fn is_due(&self) -> bool {
        let times = self.begun.elapsed().as_secs() / INTERVAL_SECONDS;
        self.said.fetch_max(times, Ordering::Relaxed) < times
    }
}
