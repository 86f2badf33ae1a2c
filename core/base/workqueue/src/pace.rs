//! How soon a key may be processed again, so that a key that is expensive or loops does not starve
//! the others. Pure.
//!
//! A key pauses for as long as its last call has computed: changes that arrive meanwhile are handled
//! together, and a key never takes more than half of a worker's time. Waiting for the store does not count.
//! A key that is processed again and again, because a reconciler reacts to its own writes, is slowed down.

use quorate_seams::Monotonic;
use std::collections::BTreeMap;
use std::time::Duration;

/// Calls that compute for less than this need no pause.
const MIN_THROTTLED: Duration = Duration::from_millis(2);
/// No key pauses for longer.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// The time over which calls are counted.
const WINDOW: Duration = Duration::from_secs(10);
/// More calls for one key within that time are a loop.
const HOT_LOOP_CALLS: u32 = 2_000;
/// The pause between the calls of a loop.
const HOT_LOOP_DELAY: Duration = Duration::from_millis(50);
/// Keys that are remembered at most. Among more, a loop is noticed later.
const MAX_KEYS: usize = 10_000;

/// The calls of one reconciler.
#[derive(Debug)]
pub(crate) struct Pace<K> {
    since: Monotonic,
    calls: BTreeMap<K, u32>,
}

/// The pause of a key before it is processed again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pause {
    pub(crate) time: Duration,
    /// Whether the key has started to loop with this call.
    pub(crate) loops: bool,
}

impl<K: Ord + Clone> Pace<K> {
    pub(crate) fn new() -> Self {
        Self { since: Monotonic::default(), calls: BTreeMap::new() }
    }

    /// The pause after a call that has computed for this long.
    pub(crate) fn pause(&mut self, key: &K, now: Monotonic, spent: Duration) -> Pause {
        if now - self.since > WINDOW || self.calls.len() >= MAX_KEYS {
            *self = Self { since: now, calls: BTreeMap::new() };
        }
        let calls = self.calls.entry(key.clone()).or_default();
        *calls = calls.saturating_add(1);
        let own = if spent < MIN_THROTTLED { Duration::ZERO } else { spent.min(MAX_DELAY) };
        let time = if *calls > HOT_LOOP_CALLS { own.max(HOT_LOOP_DELAY) } else { own };
        Pause { time, loops: *calls == HOT_LOOP_CALLS + 1 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Monotonic {
        Monotonic(Duration::from_millis(millis))
    }

    #[test]
    fn a_key_is_delayed_by_its_compute_time() {
        let mut pace = Pace::new();
        let key = "a";
        for (spent, pause) in [(0, 0), (1, 0), (40, 40), (9_000, 1_000)] {
            let spent = Duration::from_millis(spent);
            assert_eq!(pace.pause(&key, at(0), spent).time, Duration::from_millis(pause));
        }
    }

    #[test]
    fn only_the_key_that_loops_is_slowed_down_until_it_stops() {
        let mut pace = Pace::new();
        let busy = "busy";
        let pauses: Vec<Pause> =
            (0..=HOT_LOOP_CALLS + 1).map(|_| pace.pause(&busy, at(5), Duration::ZERO)).collect();
        assert_eq!(pauses.iter().filter(|pause| pause.loops).count(), 1, "it is told once");
        assert_eq!(pauses.iter().filter(|pause| pause.time == HOT_LOOP_DELAY).count(), 2);
        let other = pace.pause(&"other", at(5), Duration::ZERO);
        assert_eq!(other, Pause { time: Duration::ZERO, loops: false });
        assert_eq!(pace.pause(&busy, at(20_000), Duration::ZERO).time, Duration::ZERO);
    }
}
