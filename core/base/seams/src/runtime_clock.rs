//! The time of the tokio runtime, which tests can pause and advance.

use crate::clock::sleep_since;
use crate::{Clock, Monotonic, SharedClock, WallTime};
use futures::future::BoxFuture;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::Instant;

/// The clock of the current tokio runtime.
///
/// Normally this is the machine's time. When a test pauses the runtime's time, this clock (wall
/// time included) and all other timers of the runtime share one virtual time.
#[derive(Debug)]
pub struct RuntimeClock {
    start: Instant,
    /// Wall time at the start; it advances with the monotonic time.
    wall: Duration,
}

#[allow(clippy::disallowed_methods, reason = "this is the seam")]
impl RuntimeClock {
    /// A clock that starts now.
    #[must_use]
    pub fn shared() -> SharedClock {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        std::sync::Arc::new(Self { start: Instant::now(), wall })
    }
}

#[allow(clippy::disallowed_methods, reason = "this is the seam")]
impl Clock for RuntimeClock {
    fn now(&self) -> Monotonic {
        Monotonic(self.start.elapsed())
    }

    fn wall(&self) -> WallTime {
        WallTime(self.wall + self.start.elapsed())
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        sleep_since(self.start, deadline.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn paused_time_advances_to_the_next_sleeper() {
        let clock = RuntimeClock::shared();
        let (start, wall) = (clock.now(), clock.wall());
        let day = Duration::from_secs(86_400);
        clock.sleep(day).await;
        assert!(clock.now() - start >= day && clock.wall().0 - wall.0 >= day);
        assert!(clock.now() - start < day + Duration::from_secs(1));
    }
}
