//! How a start logs that it waits for other processes. They are rarely started at the same moment, so at first that is
//! no reason to warn.

use quorate_seams::{Clock, Monotonic};
use std::fmt::Display;
use std::time::Duration;

#[cfg(feature = "raft")]
const WARN_AFTER: Duration = quorate_member::unstable::WARN_AFTER;
/// In memory, there is nobody to wait for.
#[cfg(not(feature = "raft"))]
const WARN_AFTER: Duration = Duration::ZERO;

/// One wait for a majority.
#[doc(hidden)]
#[derive(Debug)]
pub struct Waiting {
    began: Monotonic,
}

impl Waiting {
    /// A wait that begins now.
    pub fn begin(clock: &dyn Clock) -> Self {
        Self { began: clock.now() }
    }

    /// Logs the error of the latest attempt.
    pub fn log(&self, clock: &dyn Clock, error: &dyn Display) {
        if clock.now() < self.began + WARN_AFTER {
            tracing::info!(%error, "waiting for a majority of the voters");
        } else {
            tracing::warn!(%error, "waiting for a majority of the voters");
        }
    }
}
