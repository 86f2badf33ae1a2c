//! A clock that runs faster than real time, so that an autoscaler reads its metrics every few seconds of the test.

use futures::future::BoxFuture;
use quorate::seams::{Clock, Monotonic, SharedClock, SystemClock, WallTime};
use std::sync::Arc;
use std::time::Duration;

/// Seconds of this clock in one real second.
const SPEED: u32 = 5;

/// The machine's clock, accelerated.
#[derive(Debug)]
pub(crate) struct FastClock {
    real: SharedClock,
    began: WallTime,
}

impl FastClock {
    pub(crate) fn shared() -> SharedClock {
        let real = SystemClock::shared();
        Arc::new(Self { began: real.wall(), real })
    }
}

impl Clock for FastClock {
    fn now(&self) -> Monotonic {
        Monotonic(self.real.now().0 * SPEED)
    }

    fn wall(&self) -> WallTime {
        WallTime(self.began.0 + self.now().0)
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        // Rounded up: the division could end the sleep too early.
        self.real.sleep_until(Monotonic(deadline.0 / SPEED + Duration::from_nanos(1)))
    }
}
