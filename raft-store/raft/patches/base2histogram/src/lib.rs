//! The part of the crate `base2histogram` that openraft uses without its feature `runtime-stats`.
//!
//! openraft always keeps histograms of its batch sizes. With the first of them, the published crate (0.2.4) fills
//! 26 MiB with tables for precisions that nobody uses, which is more than all the rest of an idle cluster. Here a
//! histogram has one bucket for each power of two, and there are no tables.

use std::fmt;
use std::marker::PhantomData;

/// How many values there were of each length in bits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Histogram<T = ()>([u64; 65], PhantomData<T>);

/// Percentiles, each rounded up to one less than a power of two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

/// Named histograms. Only `runtime-stats` draws them.
#[derive(Debug, Default)]
pub struct AsciiChart(Vec<(String, Histogram)>);

impl<T> Histogram<T> {
    pub fn new() -> Self {
        Self([0; 65], PhantomData)
    }

    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    pub fn record_n(&mut self, value: u64, times: u64) {
        self.0[(u64::BITS - value.leading_zeros()) as usize] += times;
    }

    pub fn percentile_stats(&self) -> PercentileStats {
        let samples: u64 = self.0.iter().sum();
        let [p50, p90, p99, p99_9] = [500, 900, 990, 999].map(|permille| {
            let (wanted, mut seen) = (samples.saturating_mul(permille).div_ceil(1000), 0);
            let lower = self.0.iter().take_while(|count| {
                seen += **count;
                seen < wanted
            });
            lower.fold(0, |limit, _| limit << 1 | 1)
        });
        PercentileStats { samples, p50, p90, p99, p99_9 }
    }
}

impl AsciiChart {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn add(mut self, name: &str, histogram: Histogram) -> Self {
        self.0.push((name.to_owned(), histogram));
        self
    }
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
