//! Waiting in real time. A condition returns a `bool`, an `Option` or a `Result`; the wait returns
//! what the condition has found, or panics after two minutes with its last error.
//!
//! The limit only ends a test that would hang. A test of how long something takes measures that itself.

use crate::Found;
use quorate_seams::{SystemClock, timeout};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(120);

/// Blocks the thread until a condition holds.
#[track_caller]
#[allow(clippy::disallowed_methods, reason = "a pause between two polls, outside of a runtime")]
pub fn until<F: Found>(what: &str, mut condition: impl FnMut() -> F) -> F::Item {
    let start = std::time::Instant::now();
    loop {
        match condition().found() {
            Ok(item) => return item,
            Err(reason) => assert!(start.elapsed() < TIMEOUT, "timed out: {what}{reason}"),
        }
        std::thread::sleep(poll_interval(start.elapsed()));
    }
}

/// Waits until an asynchronous condition holds. The limit also ends a poll that hangs.
pub async fn eventually<F: Found>(what: &str, mut condition: impl AsyncFnMut() -> F) -> F::Item {
    let clock = SystemClock::shared();
    let (mut waited, mut reason) = (Duration::ZERO, String::new());
    let polls = async {
        loop {
            match condition().await.found() {
                Ok(item) => return item,
                Err(latest) => reason = latest,
            }
            let interval = poll_interval(waited);
            clock.sleep(interval).await;
            waited += interval;
        }
    };
    let found = timeout(&*clock, TIMEOUT, polls).await;
    found.unwrap_or_else(|| panic!("timed out: {what}{reason}"))
}

/// Awaits a future that must not hang.
pub async fn soon<F: Future>(future: F) -> F::Output {
    timeout(&*SystemClock::shared(), TIMEOUT, future).await.expect("timed out")
}

/// Grows with the wait, so that short waits end early and long ones cost little.
fn poll_interval(waited: Duration) -> Duration {
    (waited / 10).clamp(Duration::from_millis(5), Duration::from_millis(50))
}
