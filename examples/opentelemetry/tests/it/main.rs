//! The spans that `docs/operations/tracing.md` lists, and their way to a collector.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

mod export;
mod recorder;
mod spans;

use quorate::seams::{SystemClock, timeout};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(120);

/// Waits until something is found.
async fn until<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let clock = SystemClock::shared();
    let found = timeout(&*clock, LIMIT, async {
        loop {
            match find() {
                Some(found) => return found,
                None => clock.sleep(Duration::from_millis(20)).await,
            }
        }
    });
    found.await.unwrap_or_else(|| panic!("never: {what}"))
}
