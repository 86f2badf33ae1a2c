//! The time of a machine, also while it is ahead of the leader's clock.
//!
//! A clock that was wrong or has been set back leaves the stored time ahead. The time then goes on by
//! the monotonic clock, a little slower than that, until the wall clock has caught up.
//!
//! Invariant: [`Pace::next`] never returns a time before the stored one. Nothing else is needed for
//! safety, so a [`Pace`] may be lost at any moment.

use crate::time::Timestamp;
use bytes::{Buf, BufMut, Bytes};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, WallTime};
use quorate_types::Revision;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A time that is ahead by no more than this stands still, which ends the difference soonest.
pub(crate) const TOLERANCE: Duration = Duration::from_secs(60);
/// A time that is ahead loses one part in this many.
const SLOWDOWN: u32 = 20;
/// The most that a new leader adds for the time since the last write. It has only the wall clocks of
/// two machines to go by, and either may be wrong.
const MAX_GAP: Duration = Duration::from_secs(120);

/// The value of a machine's key `time`. Release 0.4.0 has stored only its first field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MachineTime {
    pub(crate) time: Timestamp,
    pub(crate) ahead: Option<Ahead>,
}

/// What is known about a time that goes on ahead of the leader's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ahead {
    /// The clock when the difference was noticed.
    pub(crate) since: Timestamp,
    /// The clock at [`MachineTime::time`].
    pub(crate) wall: Timestamp,
    /// When the time was last stored before the difference was noticed. From then on it was wrong.
    pub(crate) revision: Revision,
}

/// A time that goes on from one moment, slower than the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlowClock {
    pub(crate) time: Timestamp,
    pub(crate) at: Monotonic,
}

/// Gives the commands of one machine in one process their time.
#[derive(Debug, Default)]
pub(crate) struct Pace(Mutex<Option<Running>>);

/// A slow clock, which holds as long as nobody else has stored a time.
#[derive(Clone, Copy, Debug)]
struct Running {
    clock: SlowClock,
    /// What the last command found, and so what is stored if it had no effect.
    found: MachineTime,
    /// What the last command got.
    given: MachineTime,
}

impl MachineTime {
    pub(crate) fn decode(mut bytes: Bytes) -> Self {
        let time = Timestamp::take(&mut bytes).unwrap_or_default();
        Self { time, ahead: Ahead::decode(bytes) }
    }

    pub(crate) fn encode(self) -> Bytes {
        let Some(Ahead { since, wall, revision }) = self.ahead else { return self.time.to_bytes() };
        let mut bytes = [self.time, since, wall].map(Timestamp::to_bytes).concat();
        bytes.put_i64(revision.0);
        bytes.into()
    }

    /// Where a slow clock takes over from this stored time; `None` if none is needed.
    fn resumed(self, wall: Timestamp) -> Option<Timestamp> {
        let is_far_ahead = self.time - wall > TOLERANCE;
        match self.ahead {
            Some(last) if is_far_ahead => Some(self.time + slowed((wall - last.wall).min(MAX_GAP))),
            // This may be the first right clock after one that was behind, so the gap is not added.
            Some(_) => (self.time > wall).then_some(self.time),
            None => is_far_ahead.then_some(self.time),
        }
    }
}

impl Ahead {
    fn decode(mut bytes: Bytes) -> Option<Self> {
        let since = Timestamp::take(&mut bytes)?;
        let wall = Timestamp::take(&mut bytes)?;
        Some(Self { since, wall, revision: Revision(bytes.try_get_i64().ok()?) })
    }
}

impl SlowClock {
    pub(crate) fn read(self, now: Monotonic) -> Timestamp {
        let millis = u64::try_from(slowed(now - self.at).as_millis()).unwrap_or(u64::MAX);
        self.time + Duration::from_millis(millis)
    }

    /// When it shows a time.
    pub(crate) fn reaches(self, time: Timestamp) -> Monotonic {
        let left = time - self.time;
        self.at + left + left / (SLOWDOWN - 1)
    }
}

impl Pace {
    /// The time of a command that finds `stored`, which was written at the revision `written`.
    pub(crate) fn next(
        &self,
        stored: MachineTime,
        written: impl FnOnce() -> Revision,
        wall: WallTime,
        now: Monotonic,
    ) -> MachineTime {
        let wall = Timestamp::from(wall);
        let mut running = self.0.lock();
        let own = running.take().filter(|it| stored == it.found || stored == it.given);
        let resumed = || stored.resumed(wall).map(|time| SlowClock { time, at: now });
        let clock = own.map(|it| it.clock).or_else(resumed);
        let Some(clock) = clock.filter(|clock| clock.read(now) > wall) else {
            return MachineTime { time: wall.max(stored.time), ahead: None };
        };
        let ahead =
            stored.ahead.unwrap_or_else(|| Ahead { since: wall, wall, revision: written() });
        let time = clock.read(now).max(stored.time);
        let given = MachineTime { time, ahead: Some(Ahead { wall, ..ahead }) };
        *running = Some(Running { clock, found: stored, given });
        given
    }
}

fn slowed(real: Duration) -> Duration {
    real.saturating_sub(real / SLOWDOWN)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::EPOCH + Duration::from_secs(seconds)
    }

    fn next(pace: &Pace, stored: MachineTime, wall: u64, now: u64) -> MachineTime {
        let wall = WallTime(Duration::from_secs(wall));
        let next = pace.next(stored, || Revision(7), wall, Monotonic(Duration::from_secs(now)));
        MachineTime::decode(next.encode())
    }

    /// As release 0.4.0 stores a time.
    fn plain(seconds: u64) -> MachineTime {
        MachineTime::decode(at(seconds).to_bytes())
    }

    #[test]
    fn jumps_of_the_wall_clock_and_commands_without_effect_do_not_disturb_the_slow_clock() {
        let pace = Pace::default();
        let stored = next(&pace, plain(300 * DAY), DAY, 0);
        assert_eq!(Timestamp::read(&stored.encode()), Some(at(300 * DAY)));
        for (step, wall) in (1..).zip([DAY, 200 * DAY, 0, DAY]) {
            assert_eq!(next(&pace, stored, wall, 20 * step).time, at(300 * DAY + 19 * step));
        }
    }

    #[test]
    fn frequent_commands_lose_no_fractions_of_a_millisecond() {
        let pace = Pace::default();
        let mut stored = plain(DAY);
        for step in 0..=50_000 {
            let now = step * Duration::from_micros(400);
            stored = pace.next(stored, || Revision(7), WallTime(now), Monotonic(now));
        }
        assert_eq!(stored.time, at(DAY + 19));
    }

    #[test]
    fn a_new_leader_adds_a_bounded_gap() {
        let stored = next(&Pace::default(), plain(300 * DAY), DAY, 0);
        for (wall, added) in [(DAY + 20, 19), (0, 0), (200 * DAY, 114)] {
            assert_eq!(next(&Pace::default(), stored, wall, 7).time, at(300 * DAY + added));
        }
    }

    #[test]
    fn a_leader_whose_clock_was_behind_leaves_no_difference() {
        let stored = next(&Pace::default(), plain(2 * DAY), DAY, 0);
        assert_eq!(next(&Pace::default(), stored, 2 * DAY - 1, 0).time, at(2 * DAY));
        assert_eq!(next(&Pace::default(), stored, 2 * DAY + 1, 0), plain(2 * DAY + 1));
    }
}
