//! Counts how often the task of each item has failed lately.

use bytes::Bytes;
use quorate_seams::Monotonic;
use std::collections::BTreeMap;
use std::time::Duration;

/// A count is forgotten after one to two of these without a failure.
const PERIOD: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct FailureCounts {
    period: u64,
    current: BTreeMap<Bytes, u32>,
    previous: BTreeMap<Bytes, u32>,
}

impl FailureCounts {
    /// Adds a failure, and returns the item's count.
    pub(super) fn add(&mut self, key: &Bytes, now: Monotonic) -> u32 {
        let period = now.0.as_secs() / PERIOD.as_secs();
        for _ in (self.period..period).take(2) {
            self.previous = std::mem::take(&mut self.current);
        }
        self.period = period;
        let earlier = self.previous.remove(key).unwrap_or(0);
        let count = self.current.entry(key.clone()).or_insert(earlier);
        *count = count.saturating_add(1);
        *count
    }
}
