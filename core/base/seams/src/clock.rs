//! Time: monotonic time for durations and deadlines, wall time only for timestamps that people
//! read.

use crate::sync::Mutex;
use futures::future::BoxFuture;
use std::fmt;
use std::future::{Future, poll_fn};
use std::ops::{Add, Sub};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::oneshot;

/// A point on a clock that never jumps, as time since that clock's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Monotonic(pub Duration);

impl Add<Duration> for Monotonic {
    type Output = Self;
    fn add(self, rhs: Duration) -> Self {
        Self(self.0.saturating_add(rhs))
    }
}

impl Sub for Monotonic {
    type Output = Duration;
    fn sub(self, rhs: Self) -> Duration {
        self.0.saturating_sub(rhs.0)
    }
}

/// Wall time as the duration since the Unix epoch. For timestamps in objects, never for deadlines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WallTime(pub Duration);

impl WallTime {
    /// Whole milliseconds since the Unix epoch.
    #[must_use]
    pub fn as_millis(self) -> i64 {
        i64::try_from(self.0.as_millis()).unwrap_or(i64::MAX)
    }

    /// Whole seconds since the Unix epoch.
    #[must_use]
    pub fn as_secs(self) -> i64 {
        i64::try_from(self.0.as_secs()).unwrap_or(i64::MAX)
    }
}

/// Reads time and waits for it.
pub trait Clock: Send + Sync + fmt::Debug + 'static {
    /// The monotonic time now.
    fn now(&self) -> Monotonic;
    /// The wall time now.
    fn wall(&self) -> WallTime;
    /// Monotonic time that also advances while the machine is suspended, where the platform has
    /// such a clock. [`Clock::now`] and all waits may stand still meanwhile. For deadlines that
    /// others enforce, such as the end of a lease. Compare it only with other values of this
    /// function.
    fn boot_time(&self) -> Monotonic {
        self.now()
    }
    /// Resolves once [`Clock::now`] has reached the deadline.
    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()>;
    /// Resolves after the duration.
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.sleep_until(self.now() + duration)
    }

    /// Resolves at the next multiple of the period. Periodic checks that wait this way are due
    /// together, so an idle process wakes up once for all of them.
    fn tick(&self, period: Duration) -> BoxFuture<'static, ()> {
        let now = self.now();
        let passed = now.0.as_nanos().checked_rem(period.as_nanos()).unwrap_or_default();
        let passed = Duration::from_nanos(u64::try_from(passed).unwrap_or_default());
        self.sleep_until(now + period.saturating_sub(passed))
    }
}

/// A clock that components share.
pub type SharedClock = Arc<dyn Clock>;

/// Runs a future with a time limit: `None` if the limit passed first, and then the future is
/// dropped.
pub async fn timeout<F: Future>(
    clock: &dyn Clock,
    limit: Duration,
    future: F,
) -> Option<F::Output> {
    // Not `select!`, whose code would be compiled for each caller.
    let (deadline, mut sleep, mut future) = (clock.now() + limit, None, pin!(future));
    poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        // Most futures are ready at once, and need no timer.
        Poll::Pending => sleep
            .get_or_insert_with(|| clock.sleep_until(deadline))
            .as_mut()
            .poll(cx)
            .map(|()| None),
    })
    .await
}

/// The machine's clock, with tokio's timers.
#[derive(Debug)]
pub struct SystemClock {
    start: Instant,
}

impl SystemClock {
    /// A clock that starts now.
    #[must_use]
    #[allow(clippy::disallowed_methods, reason = "this is the seam")]
    pub fn shared() -> SharedClock {
        Arc::new(Self { start: Instant::now() })
    }
}

#[allow(clippy::disallowed_methods, reason = "this is the seam")]
impl Clock for SystemClock {
    fn now(&self) -> Monotonic {
        Monotonic(self.start.elapsed())
    }

    fn wall(&self) -> WallTime {
        WallTime(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
    }

    #[cfg(any(target_os = "linux", target_os = "macos"))]
    fn boot_time(&self) -> Monotonic {
        #[cfg(target_os = "linux")]
        let clock = rustix::time::ClockId::Boottime;
        // Unlike the clock behind `Instant`, this one advances while a Mac sleeps.
        #[cfg(target_os = "macos")]
        let clock = rustix::time::ClockId::Monotonic;
        let time = rustix::time::clock_gettime(clock);
        let seconds = Duration::from_secs(u64::try_from(time.tv_sec).unwrap_or_default());
        Monotonic(seconds + Duration::from_nanos(u64::try_from(time.tv_nsec).unwrap_or_default()))
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        sleep_since(self.start.into(), deadline.0)
    }
}

/// Resolves once `passed` has elapsed since `start`; never if the machine cannot represent that
/// time.
pub(crate) fn sleep_since(start: tokio::time::Instant, passed: Duration) -> BoxFuture<'static, ()> {
    // Tokio rounds deadlines up to whole milliseconds.
    match start.checked_add(passed.saturating_add(Duration::from_millis(1))) {
        Some(_) => Box::pin(tokio::time::sleep_until(start + passed)),
        None => Box::pin(std::future::pending()),
    }
}

/// A clock that stands still until it is advanced; sleepers wake in the order of their deadlines.
#[derive(Debug, Default)]
pub struct ManualClock {
    state: Mutex<ManualState>,
}

#[derive(Debug, Default)]
struct ManualState {
    now: Duration,
    wall_offset: Duration,
    sleepers: Vec<(Monotonic, oneshot::Sender<()>)>,
}

impl ManualClock {
    /// A clock at monotonic zero; its wall time starts in 2026 so that timestamps look plausible.
    #[must_use]
    pub fn new() -> Arc<Self> {
        let wall_offset = Duration::from_secs(1_767_225_600);
        Arc::new(Self { state: Mutex::new(ManualState { wall_offset, ..ManualState::default() }) })
    }

    /// Moves time forward and wakes every sleeper whose deadline has come.
    pub fn advance(&self, by: Duration) {
        let mut state = self.state.lock();
        state.now = state.now.saturating_add(by);
        let now = Monotonic(state.now);
        let (mut due, rest): (Vec<_>, Vec<_>) =
            state.sleepers.drain(..).partition(|(deadline, _)| *deadline <= now);
        state.sleepers = rest;
        drop(state);
        due.sort_by_key(|(deadline, _)| *deadline);
        for (_, wake) in due {
            // A sleeper that was dropped meanwhile needs no waking.
            let _ = wake.send(());
        }
    }

    /// The earliest deadline of all sleepers; a driver of virtual time can jump to it.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Monotonic> {
        let mut state = self.state.lock();
        state.sleepers.retain(|(_, wake)| !wake.is_closed());
        state.sleepers.iter().map(|(deadline, _)| *deadline).min()
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Monotonic {
        Monotonic(self.state.lock().now)
    }

    fn wall(&self) -> WallTime {
        let state = self.state.lock();
        WallTime(state.wall_offset.saturating_add(state.now))
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        let mut state = self.state.lock();
        if deadline.0 <= state.now {
            return Box::pin(std::future::ready(()));
        }
        if deadline.0 == Duration::MAX {
            // Not kept as a deadline, so that a driver of virtual time does not jump to the end of
            // time.
            return Box::pin(std::future::pending());
        }
        let (wake, woken) = oneshot::channel();
        state.sleepers.push((deadline, wake));
        Box::pin(async move {
            // An error means that the clock was dropped, which also ends the wait.
            let _ = woken.await;
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn manual_clock_wakes_only_due_sleepers() {
        let clock = ManualClock::new();
        let early = clock.sleep(Duration::from_secs(1));
        let mut late = clock.sleep(Duration::from_secs(3));
        assert_eq!(clock.next_deadline(), Some(Monotonic(Duration::from_secs(1))));
        clock.advance(Duration::from_secs(2));
        early.await;
        assert!(futures::poll!(&mut late).is_pending());
        clock.advance(Duration::from_secs(1));
        late.await;
    }

    #[test]
    fn ticks_are_multiples_of_their_period() {
        let (clock, second) = (ManualClock::new(), Duration::from_secs(1));
        for (millis, due) in [(300, 1), (699, 1), (1, 2)] {
            clock.advance(Duration::from_millis(millis));
            let _tick = clock.tick(second);
            assert_eq!(clock.next_deadline(), Some(Monotonic(due * second)));
        }
    }

    #[test]
    fn boot_time_advances() {
        let clock = SystemClock::shared();
        let (before, began) = (clock.boot_time(), clock.now());
        while clock.now() == began {
            std::hint::spin_loop();
        }
        let after = clock.boot_time();
        assert!(
            after > before && after - before < Duration::from_secs(3600),
            "{before:?} {after:?}"
        );
    }

    #[tokio::test]
    async fn an_overflowing_deadline_never_fires() {
        let manual = ManualClock::new();
        let clocks: [SharedClock; 3] =
            [SystemClock::shared(), crate::RuntimeClock::shared(), manual.clone()];
        for clock in clocks {
            // The last times that a machine can tell, and those after them.
            let last = Duration::from_secs(i64::MAX.unsigned_abs());
            for far in [last - Duration::from_secs(1), last, Duration::MAX] {
                let mut waiting = clock.sleep(far);
                assert!(futures::poll!(&mut waiting).is_pending(), "{clock:?} {far:?}");
            }
        }
        let mut waiting = manual.sleep(Duration::MAX);
        assert_eq!(manual.next_deadline(), None, "nobody waits for it");
        manual.advance(Duration::MAX);
        assert!(futures::poll!(&mut waiting).is_pending());
        assert_eq!(manual.wall(), WallTime(Duration::MAX));
    }

    #[tokio::test]
    async fn timeout_gives_none_once_time_has_passed() {
        let clock = ManualClock::new();
        let waiting = timeout(&*clock, Duration::from_secs(1), std::future::pending::<()>());
        let mut waiting = std::pin::pin!(waiting);
        assert!(futures::poll!(&mut waiting).is_pending());
        clock.advance(Duration::from_secs(1));
        assert_eq!(waiting.await, None);
        let ready = timeout(&*clock, Duration::from_secs(1), async { 7 }).await;
        assert_eq!(ready, Some(7));
    }
}
