//! What a machine's time will be, as far as one can tell between two steps, and so when the next is due.
//!
//! Invariant: a forecast only decides when a step is proposed. The step itself reads the time anew.

use crate::pace::{MachineTime, SlowClock, TOLERANCE};
use crate::time::Timestamp;
use quorate_seams::{Monotonic, WallTime};
use std::time::Duration;

/// A time that is ahead is stored this often, so that the next leader goes on from there.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// The least pause before a step that only finds out what the time is. The step may run under another
/// clock than the forecast, and then never agrees with it.
const INQUIRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Forecast {
    /// Runs from the last step, if the time was ahead then.
    slow: Option<SlowClock>,
    last_step: Monotonic,
    /// The latest time that is known to be stored.
    pub(super) stored: MachineTime,
}

impl Forecast {
    /// After a step that has reported a time.
    pub(crate) fn new(reported: MachineTime, now: Monotonic) -> Self {
        let slow = reported.ahead.map(|_| SlowClock { time: reported.time, at: now });
        Self { slow, last_step: now, stored: reported }
    }

    /// How long it takes until the machine's time reaches a deadline.
    pub(crate) fn until(&self, deadline: Timestamp, wall: WallTime, now: Monotonic) -> Duration {
        if deadline <= self.stored.time {
            return Duration::ZERO;
        }
        let by_wall = (deadline - Timestamp::EPOCH).saturating_sub(wall.0);
        self.slow.map_or(by_wall, |slow| by_wall.min(slow.reaches(deadline) - now))
    }

    /// How long it takes until the time itself needs a step; `None` while all is well.
    pub(super) fn until_check(&self, wall: WallTime, now: Monotonic) -> Option<Duration> {
        let is_outdated = self.stored.ahead.is_some() != self.slow.is_some()
            || self.stored.time - self.expected(wall, now) > TOLERANCE;
        if is_outdated {
            return Some(self.last_step + INQUIRY_PAUSE - now);
        }
        self.slow.map(|_| self.last_step + CHECKPOINT_INTERVAL - now)
    }

    /// By how much the machine's time is ahead of the wall clock.
    pub(super) fn difference(&self, wall: WallTime, now: Monotonic) -> Duration {
        // A stored time that is not marked as ahead may be the result of a reset.
        let running = self.stored.ahead.map(|_| self.expected(wall, now));
        running.unwrap_or_default().max(self.stored.time) - Timestamp::from(wall)
    }

    fn expected(&self, wall: WallTime, now: Monotonic) -> Timestamp {
        self.slow.map(|slow| slow.read(now)).unwrap_or_default().max(wall.into())
    }
}
