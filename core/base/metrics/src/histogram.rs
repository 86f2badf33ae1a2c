//! Histograms of durations.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Counts durations by bucket. Threads can share it; counting never blocks.
#[derive(Debug)]
pub struct Histogram {
    bounds_micros: &'static [u64],
    /// One count for each bucket, not cumulative; the last is for durations above every bound.
    counts: Box<[AtomicU64]>,
    sum_micros: AtomicU64,
}

/// The counts of a histogram.
#[derive(Clone, Debug, PartialEq)]
pub struct Buckets {
    /// The upper bound of each bucket in seconds, and the number of durations that do not exceed it.
    pub below: Vec<(f64, u64)>,
    /// The sum of all durations.
    pub sum_seconds: f64,
    /// The number of durations.
    pub count: u64,
}

impl Histogram {
    /// A histogram with these upper bounds in microseconds, in ascending order.
    #[must_use]
    pub fn new(bounds_micros: &'static [u64]) -> Self {
        let counts = (0..=bounds_micros.len()).map(|_| AtomicU64::new(0)).collect();
        Self { bounds_micros, counts, sum_micros: AtomicU64::new(0) }
    }

    /// Counts a duration.
    pub fn observe(&self, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let at = self.bounds_micros.partition_point(|bound| *bound < micros);
        self.counts[at].fetch_add(1, Ordering::Relaxed);
        self.sum_micros.fetch_add(micros, Ordering::Relaxed);
    }

    /// The counts so far.
    #[must_use]
    pub fn read(&self) -> Buckets {
        let mut count = 0;
        let mut below = Vec::with_capacity(self.bounds_micros.len());
        for (at, own) in self.counts.iter().enumerate() {
            count += own.load(Ordering::Relaxed);
            if let Some(bound) = self.bounds_micros.get(at) {
                below.push((Duration::from_micros(*bound).as_secs_f64(), count));
            }
        }
        let sum = Duration::from_micros(self.sum_micros.load(Ordering::Relaxed));
        Buckets { below, sum_seconds: sum.as_secs_f64(), count }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_fall_into_the_first_matching_bucket() {
        let histogram = Histogram::new(&[1_000, 2_000, 8_192_000]);
        for micros in [10, 1_000, 1_001, 9_000_000] {
            histogram.observe(Duration::from_micros(micros));
        }
        let read = histogram.read();
        assert_eq!(read.below, [(0.001, 2), (0.002, 3), (8.192, 3)]);
        assert_eq!((read.count, read.sum_seconds), (4, 9.002_011));
    }
}
