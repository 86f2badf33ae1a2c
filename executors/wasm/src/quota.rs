//! CPU limits, as a token bucket of CPU time: a guest runs while its bucket is not empty, and
//! pauses otherwise.
//!
//! [`Metered`] wraps the future of a guest. It measures the thread's CPU time for each poll,
//! charges it to the [`Bucket`], and pauses if necessary. Epochs end the poll of a guest that
//! computes. Work that the host does for a guest on other threads, such as file access, is not
//! charged, but the number of these threads is limited.
//!
//! Invariant: over any time much longer than [`PERIOD`], a task is charged at most its share, plus
//! one poll per guest. If a poll takes too long, the bucket becomes negative and the guest pauses
//! for longer.

use crate::ticker::Ticker;
use futures::future::BoxFuture;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// How much unused CPU time a guest can save up: the same as with the kernel's quota periods.
const PERIOD: Duration = Duration::from_millis(100);

/// The CPU time that a guest may use.
#[derive(Debug)]
pub(crate) struct Bucket {
    /// The share in thousandths of a core.
    milli: i128,
    /// The content, in thousandths of a nanosecond. Negative if the guest has used too much.
    level: i128,
    filled: Monotonic,
}

impl Bucket {
    /// A full bucket; `None` if this many threads cannot exceed the share anyway.
    pub(crate) fn new(milli: u64, threads: usize, now: Monotonic) -> Option<Self> {
        let milli = i128::from(milli.max(1));
        let full = milli * nanos(PERIOD);
        let most = 1000 * i128::try_from(threads).unwrap_or(i128::MAX / 1000);
        (milli < most).then_some(Self { milli, level: full, filled: now })
    }

    /// Charges a poll that has just ended. Returns how long to pause before the next one.
    pub(crate) fn charge(&mut self, now: Monotonic, used: Duration) -> Duration {
        let gained = self.milli * nanos(now - self.filled);
        self.filled = now;
        self.level = (self.level + gained).min(self.milli * nanos(PERIOD)) - 1000 * nanos(used);
        let rest = (-self.level).max(0) / self.milli;
        Duration::from_nanos(u64::try_from(rest).unwrap_or(u64::MAX))
    }
}

fn nanos(duration: Duration) -> i128 {
    i128::try_from(duration.as_nanos()).unwrap_or(i128::MAX)
}

/// The CPU time that a guest has used.
#[derive(Debug, Default)]
pub(crate) struct CpuUsage(AtomicU64);

impl CpuUsage {
    fn add(&self, used: Duration) {
        self.0.fetch_add(u64::try_from(used.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The total in microseconds.
    pub(crate) fn micros(&self) -> u64 {
        self.0.load(Ordering::Relaxed) / 1000
    }
}

/// Measures and limits the CPU time of one task's guests.
pub(crate) struct Meter {
    pub(crate) bucket: Option<Mutex<Bucket>>,
    /// `None` in a worker, whose usage the kernel counts.
    pub(crate) spent: Option<Arc<CpuUsage>>,
    pub(crate) clock: SharedClock,
    pub(crate) ticker: Arc<Ticker>,
}

impl Meter {
    /// Measures and limits this guest.
    pub(crate) fn around<'f, T>(self: &Arc<Self>, inner: BoxFuture<'f, T>) -> Metered<'f, T> {
        Metered { inner, meter: Arc::clone(self), rest: None }
    }

    /// Charges a poll. Returns how long to pause before the next one.
    fn charge(&self, used: Duration) -> Duration {
        let Some(bucket) = &self.bucket else { return Duration::ZERO };
        bucket.lock().charge(self.clock.now(), used)
    }
}

/// A future whose CPU time is measured and, if there is a bucket, limited.
pub(crate) struct Metered<'f, T> {
    inner: BoxFuture<'f, T>,
    meter: Arc<Meter>,
    rest: Option<BoxFuture<'static, ()>>,
}

impl<T> Metered<'_, T> {
    fn turn(&mut self, cx: &mut Context<'_>) -> Poll<T> {
        let _ticking = self.meter.ticker.enter();
        self.inner.as_mut().poll(cx)
    }
}

impl<T> Future for Metered<'_, T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        // Each reading of the thread's time is a system call.
        if self.meter.bucket.is_none() && self.meter.spent.is_none() {
            return self.turn(cx);
        }
        // Check again after each pause, because other guests of the task may have emptied the
        // bucket.
        loop {
            if let Some(rest) = &mut self.rest {
                ready!(rest.as_mut().poll(cx));
                self.rest = None;
            }
            let owed = self.meter.charge(Duration::ZERO);
            if owed.is_zero() {
                break;
            }
            self.rest = Some(self.meter.clock.sleep(owed));
        }
        let begin = thread_time();
        let polled = self.turn(cx);
        let used = thread_time().saturating_sub(begin);
        if let Some(spent) = &self.meter.spent {
            spent.add(used);
        }
        self.meter.charge(used);
        polled
    }
}

/// The CPU time of this thread.
fn thread_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    let nanos = u32::try_from(time.tv_nsec).unwrap_or(0);
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Monotonic {
        Monotonic(Duration::from_millis(millis))
    }

    const MILLI: Duration = Duration::from_millis(1);

    #[test]
    fn a_busy_guest_gets_its_share_whatever_its_turns_take() {
        for (milli, turn_us) in [(100_u64, 1000_u64), (200, 37), (500, 9000), (900, 1300)] {
            let turn = Duration::from_micros(turn_us);
            let mut bucket = Bucket::new(milli, 1, at(0)).unwrap();
            let (mut now, mut used) = (at(0), Duration::ZERO);
            while now < at(60_000) {
                used += turn;
                now = now + turn;
                now = now + bucket.charge(now, turn);
            }
            let share = used.as_secs_f64() / now.0.as_secs_f64() * 1000.0;
            let wanted = milli as f64;
            assert!((share - wanted).abs() < wanted * 0.02, "{share} instead of {wanted}");
        }
    }

    #[test]
    fn an_idle_guest_saves_up_no_more_than_a_period() {
        let mut bucket = Bucket::new(200, 1, at(0)).unwrap();
        assert_eq!(bucket.charge(at(3_600_000), 20 * MILLI), Duration::ZERO);
        assert_eq!(bucket.charge(at(3_600_000), MILLI), 5 * MILLI);
    }

    #[test]
    fn a_quota_that_covers_all_threads_needs_no_bucket() {
        assert!(Bucket::new(1000, 1, at(0)).is_none());
        assert!(Bucket::new(999, 1, at(0)).is_some());
        assert!(Bucket::new(0, 1, at(0)).is_some());
        assert!(Bucket::new(1000, 2, at(0)).is_some());
        assert!(Bucket::new(2000, 2, at(0)).is_none());
    }
}
