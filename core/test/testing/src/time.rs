//! Advances the clock of a control plane.
//!
//! The control plane and the controller under test use the clock of their tokio runtime. While that
//! clock is paused, it jumps to the next timer as soon as all tasks are idle: timers fire in order,
//! and everything that one of them causes is done before the clock moves on.

use crate::Error;
use quorate_seams::{SharedClock, SystemClock};
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};

/// A sleep of this length ends only when nothing else is left to do, including what is retried soon
/// after a conflict.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// Advances the clock of the current runtime, and waits until everything that has become due is done.
pub(crate) async fn pass(clock: &SharedClock, duration: Duration) -> Result<(), Error> {
    if Handle::current().runtime_flavor() != RuntimeFlavor::CurrentThread {
        return Err(Error::ManyThreads);
    }
    let _pause = (!stands_still(clock)).then(Pause::begin);
    clock.sleep(duration).await;
    clock.sleep(SETTLE_TIME).await;
    Ok(())
}

/// Whether the test itself has paused the runtime's clock. Tokio does not tell, so this compares it
/// with the real clock.
fn stands_still(clock: &SharedClock) -> bool {
    let real = SystemClock::shared();
    let (before, start) = (clock.now(), real.now());
    while real.now() == start {
        std::hint::spin_loop();
    }
    clock.now() == before
}

/// Pauses the runtime's clock until it is dropped.
struct Pause;

impl Pause {
    fn begin() -> Self {
        tokio::time::pause();
        Self
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        // If this is dropped together with the runtime, there is no clock left to resume.
        if Handle::try_current().is_ok() {
            tokio::time::resume();
        }
    }
}
