//! The phases of every load: warm-up, measurement, end.

use crate::Outcome;
use crate::figure::quantile;
use quorate_seams::SharedClock;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};
use std::time::Duration;

const MEASURED: u8 = 1;
const FINISHED: u8 = 2;

/// Number of calls that may fail before a load is aborted. A single failure says little about the
/// other calls.
const REFUSED: usize = 1000;

/// The current phase of a load, shared by all its drivers.
#[derive(Debug, Default)]
pub(crate) struct Phase {
    at: AtomicU8,
    refused: AtomicUsize,
}

impl Phase {
    pub(crate) fn is_measured(&self) -> bool {
        self.at.load(Ordering::Relaxed) == MEASURED
    }

    pub(crate) fn is_over(&self) -> bool {
        self.at.load(Ordering::Relaxed) >= FINISHED
    }

    /// Ends the load immediately.
    pub(crate) fn fail(&self) {
        self.at.store(FINISHED, Ordering::Relaxed);
    }

    /// Counts a failed call.
    pub(crate) fn refuse(&self) -> Outcome<()> {
        let before = self.refused.fetch_add(1, Ordering::Relaxed);
        if before < REFUSED { Ok(()) } else { Err(format!("{before} calls were refused").into()) }
    }

    pub(crate) fn refused(&self) -> usize {
        self.refused.load(Ordering::Relaxed)
    }
}

/// The duration of each phase.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Phases {
    pub(crate) warm: Duration,
    pub(crate) measured: Duration,
}

impl Phases {
    /// Runs through the phases. `mark` is called at the start and the end of the measured phase,
    /// whose duration is returned.
    pub(crate) async fn pass(
        &self,
        clock: &SharedClock,
        phase: &Phase,
        mut mark: impl FnMut() -> Outcome<()>,
    ) -> Outcome<Duration> {
        clock.sleep(self.warm).await;
        if phase.is_over() {
            return Err("the load ended before it was measured".into());
        }
        let first = mark();
        let began = clock.now();
        phase.at.store(MEASURED, Ordering::Relaxed);
        clock.sleep(self.measured).await;
        let early = phase.is_over();
        phase.at.store(FINISHED, Ordering::Relaxed);
        let lasted = clock.now() - began;
        first.and(mark())?;
        if early { Err("the load ended while it was measured".into()) } else { Ok(lasted) }
    }
}

/// The measurements of a load.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    /// The duration of the measured phase.
    lasted: Duration,
    /// The latency of each request in microseconds, sorted, by class.
    latencies: BTreeMap<usize, Vec<u32>>,
    /// Number of calls that failed, in all phases.
    pub(crate) refused: usize,
}

impl Samples {
    /// Merges the reports of all drivers, which consist of classes and latencies in microseconds.
    pub(crate) fn new(reports: Vec<Vec<(usize, u32)>>, lasted: Duration) -> Self {
        let mut latencies: BTreeMap<usize, Vec<u32>> = BTreeMap::new();
        for (class, micros) in reports.into_iter().flatten() {
            latencies.entry(class).or_default().push(micros);
        }
        latencies.values_mut().for_each(|list| list.sort_unstable());
        Self { lasted, latencies, refused: 0 }
    }

    /// The number of requests that were answered during the measured phase.
    #[allow(clippy::cast_precision_loss, reason = "a figure to print")]
    pub(crate) fn operations(&self) -> f64 {
        self.latencies.values().map(Vec::len).sum::<usize>() as f64
    }

    /// Requests per second.
    pub(crate) fn rate(&self) -> f64 {
        self.operations() / self.lasted.as_secs_f64()
    }

    /// A quantile of the latencies of a class in microseconds.
    pub(crate) fn quantile(&self, class: usize, share: f64) -> f64 {
        self.latencies.get(&class).map_or(f64::NAN, |sorted| quantile(sorted, share))
    }
}
