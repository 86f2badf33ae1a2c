//! Time for code that cannot take a [`crate::Clock`], such as the async runtime of a consensus
//! library.
//!
//! Reads the machine's clock, or in a simulation that of the running host. Prefer a [`crate::Clock`].

use crate::world::{self, WorldSleep};
use std::future::Future;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// The value of a [`Moment`] at the start of the process (or of the world), so that earlier moments
/// can be represented.
const START_OFFSET: Duration = Duration::from_secs(1_000_000_000);

/// A point in monotonic time; comparable within one process, and in a world within one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(Duration);

#[allow(clippy::disallowed_methods, reason = "this is the seam")]
fn start() -> Instant {
    static START: OnceLock<Instant> = OnceLock::new();
    *START.get_or_init(Instant::now)
}

impl Moment {
    /// The moment now.
    #[must_use]
    pub fn now() -> Self {
        let since = match world::current() {
            Some(current) => Duration::from_nanos(current.scheduler.local_now(current.host)),
            None => start().elapsed(),
        };
        Self(START_OFFSET + since)
    }
}

impl Add<Duration> for Moment {
    type Output = Self;
    fn add(self, rhs: Duration) -> Self {
        Self(self.0.saturating_add(rhs))
    }
}

impl AddAssign<Duration> for Moment {
    fn add_assign(&mut self, rhs: Duration) {
        *self = *self + rhs;
    }
}

impl Sub<Duration> for Moment {
    type Output = Self;
    fn sub(self, rhs: Duration) -> Self {
        Self(self.0.saturating_sub(rhs))
    }
}

impl SubAssign<Duration> for Moment {
    fn sub_assign(&mut self, rhs: Duration) {
        *self = *self - rhs;
    }
}

impl Sub for Moment {
    type Output = Duration;
    fn sub(self, rhs: Self) -> Duration {
        self.0.saturating_sub(rhs.0)
    }
}

pin_project_lite::pin_project! {
    /// Resolves once a moment has been reached.
    pub struct Sleep {
        #[pin]
        runs: SleepKind,
    }
}

pin_project_lite::pin_project! {
    #[project = RunsProjection]
    enum SleepKind {
        Tokio { #[pin] sleep: tokio::time::Sleep },
        World { #[pin] sleep: WorldSleep },
    }
}

/// Waits until the deadline.
#[must_use]
#[allow(clippy::disallowed_methods, reason = "this is the seam")]
pub fn sleep_until(deadline: Moment) -> Sleep {
    let since = deadline.0.saturating_sub(START_OFFSET);
    let runs = match world::current() {
        Some(current) => {
            SleepKind::World { sleep: WorldSleep::new(&current.scheduler, current.host, since) }
        }
        None => {
            // A deadline that the machine cannot represent is as good as never.
            let at = start()
                .checked_add(since)
                .unwrap_or_else(|| start() + Duration::from_secs(86_400 * 365 * 30));
            SleepKind::Tokio { sleep: tokio::time::sleep_until(at.into()) }
        }
    };
    Sleep { runs }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        match self.project().runs.project() {
            RunsProjection::Tokio { sleep } => sleep.poll(cx),
            RunsProjection::World { sleep } => sleep.poll(cx),
        }
    }
}

impl std::fmt::Debug for Sleep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Sleep")
    }
}

/// A random number of the operating system, or in a world the next one of its seed.
#[must_use]
pub fn entropy() -> u64 {
    match world::current() {
        Some(current) => current.scheduler.draw(),
        None => crate::Random::next_u64(&crate::OsRandom),
    }
}
