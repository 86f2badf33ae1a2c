//! When recent series of events have begun, for a writer that cannot look them up in a current snapshot.

use crate::EventBuilder;
use quorate_seams::WallTime;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How many series are remembered. A repetition of an older one becomes a new Event.
const CAPACITY: usize = 4096;

/// Gives each series of events its time for [`EventBuilder::first_at`].
#[derive(Debug, Default)]
pub struct EventSeries {
    begun: BTreeMap<u64, WallTime>,
    oldest_first: VecDeque<u64>,
    latest: Duration,
}

impl EventSeries {
    /// When the series of this event has begun. A new one is later than all others, even if the clock stands still.
    pub fn begun(&mut self, event: &EventBuilder<'_>, now: WallTime) -> WallTime {
        let series = event.series();
        if let Some(begun) = self.begun.get(&series) {
            return *begun;
        }
        if self.oldest_first.len() == CAPACITY
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            self.begun.remove(&oldest);
        }
        self.latest = now.0.max(self.latest + Duration::from_nanos(1));
        self.begun.insert(series, WallTime(self.latest));
        self.oldest_first.push_back(series);
        WallTime(self.latest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EventType;
    use crate::testing::parent;

    #[test]
    fn names_of_events_are_in_order_and_stay_while_they_are_remembered() {
        let regarding = parent(&"a".repeat(253), 1);
        let mut series = EventSeries::default();
        let mut name = |number: usize| {
            let event = EventBuilder {
                regarding: &regarding,
                part: "",
                kind: EventType::Normal,
                reason: "Scaled",
                message: number.to_string(),
                reporter: "test",
                host: "",
                time: String::new(),
            };
            event.key_at(series.begun(&event, WallTime(Duration::ZERO))).name
        };
        let names: Vec<String> = (0..=CAPACITY).map(&mut name).collect();
        assert!(names.is_sorted());
        assert_eq!(names[0].len(), 253);
        assert_eq!(name(1), names[1]);
        assert_ne!(name(0), names[0]);
    }
}
