//! Measures waits that may never end.

use quorate_seams::Moment;
use quorate_seams::sync::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// A member counts as slower than another only if it has waited this many times as long.
pub(crate) const SLOWER: u32 = 4;
/// The longest time for which a wait that has ended still counts.
const MEMORY: Duration = Duration::from_secs(30);

/// Tells for how long a piece of work has been under way. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stopwatch(Arc<Mutex<Option<Moment>>>);

/// Stops its [`Stopwatch`] when it is dropped.
#[must_use]
pub(crate) struct Running(Stopwatch);

impl Stopwatch {
    pub(crate) fn start(&self) -> Running {
        *self.0.lock() = Some(Moment::now());
        Running(self.clone())
    }

    /// Zero unless it runs.
    pub(crate) fn elapsed(&self) -> Duration {
        self.0.lock().map(|since| Moment::now() - since).unwrap_or_default()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        *self.0.0.lock() = None;
    }
}

/// The longest recent wait. Equally slow members end their waits at different moments, and the first to do so must not
/// look fast.
#[derive(Debug, Default)]
pub(crate) struct Peak(Option<(Moment, Duration)>);

impl Peak {
    pub(crate) fn observe(&mut self, now: Moment, wait: Duration) -> Duration {
        match self.0 {
            Some((at, peak)) if peak > wait && now - at < MEMORY.min(SLOWER * peak) => peak,
            _ => {
                self.0 = Some((now, wait));
                wait
            }
        }
    }
}

/// For how long an index has stood still although it should grow.
#[derive(Debug, Default)]
pub(crate) struct StallTimer(Option<(Moment, Option<u64>)>);

impl StallTimer {
    pub(crate) fn observe(
        &mut self,
        now: Moment,
        index: Option<u64>,
        due: Option<u64>,
    ) -> Duration {
        match self.0 {
            Some((since, stuck)) if stuck == index => now - since,
            _ => {
                self.0 = (index < due).then_some((now, index));
                Duration::ZERO
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_wait_counts_for_a_while_after_its_end() {
        let begin = Moment::now();
        let mut peak = Peak::default();
        let seen = [(0, 1), (1, 2), (2, 0), (8, 1), (9, 0), (10, 600), (39, 0), (40, 0)]
            .map(|(at, wait)| peak.observe(begin + at * SECOND, wait * SECOND).as_secs());
        assert_eq!(seen, [1, 2, 2, 2, 0, 600, 600, 0]);
    }

    #[test]
    fn an_index_stands_still_only_while_more_is_due() {
        let begin = Moment::now();
        let mut standstill = StallTimer::default();
        let seen =
            [(0, 5, 5), (9, 5, 7), (12, 5, 8), (13, 6, 8), (15, 6, 8), (16, 8, 8), (30, 8, 8)].map(
                |(at, index, due)| standstill.observe(begin + at * SECOND, Some(index), Some(due)),
            );
        assert_eq!(seen.map(|it| it.as_secs()), [0, 0, 3, 0, 2, 0, 0]);
    }
}
