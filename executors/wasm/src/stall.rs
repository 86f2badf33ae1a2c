//! Ends the wait of requests whose queue stands still.
//!
//! Guests may hold all the room while they wait for requests that are in that queue. If these pass
//! through a Service, the deadlock looks the same as a slow server.

use crate::calls::Calls;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, timeout};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use thiserror::Error;

/// How long a queue may stand still while a guest waits for an HTTP response.
const DEADLOCK_TIMEOUT: Duration = Duration::from_secs(30);
/// How long it may stand still for any other reason, such as open responses.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(600);
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Why a request got no instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum Stalled {
    #[error(
        "no request was admitted for {} s while instances wait for HTTP responses, perhaps of this \
         container; raise its memory limit or QUORATE_MAX_REQUESTS",
        DEADLOCK_TIMEOUT.as_secs()
    )]
    Deadlock,
    #[error(
        "no request was admitted for {} s; raise the container's memory limit or QUORATE_MAX_REQUESTS",
        QUEUE_TIMEOUT.as_secs()
    )]
    Queue,
    #[error(
        "the pool of instances had no free slot for {0} s; spread the requests over more nodes"
    )]
    Pool(u64),
}

/// Watches the queue of one task.
pub(crate) struct Watchdog {
    last_admission: Mutex<Monotonic>,
    clock: SharedClock,
}

impl Watchdog {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self { last_admission: Mutex::new(clock.now()), clock }
    }

    pub(crate) fn record_admission(&self) {
        *self.last_admission.lock() = self.clock.now();
    }

    /// Waits for the admission of a request, as long as the queue moves.
    pub(crate) async fn bound<F: Future>(
        &self,
        calls: &Calls,
        admission: F,
    ) -> Result<F::Output, Stalled> {
        let mut admission = pin!(admission);
        if let Poll::Ready(output) = futures::poll!(admission.as_mut()) {
            return Ok(output);
        }
        let arrival = self.clock.now();
        loop {
            if let Some(output) = timeout(&*self.clock, CHECK_INTERVAL, admission.as_mut()).await {
                return Ok(output);
            }
            self.check(calls, arrival)?;
        }
    }

    fn check(&self, calls: &Calls, arrival: Monotonic) -> Result<(), Stalled> {
        let now = self.clock.now();
        let since = arrival.max(*self.last_admission.lock());
        if calls.oldest().is_some_and(|start| start.max(since) + DEADLOCK_TIMEOUT <= now) {
            Err(Stalled::Deadlock)
        } else if since + QUEUE_TIMEOUT <= now {
            Err(Stalled::Queue)
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use quorate_seams::{Clock, ManualClock};
    use std::future::pending;

    #[test]
    fn a_request_fails_once_its_queue_stands_still() {
        let address = "127.0.0.1:80".parse().unwrap();
        for (is_calling, limit, cause) in
            [(true, DEADLOCK_TIMEOUT, Stalled::Deadlock), (false, QUEUE_TIMEOUT, Stalled::Queue)]
        {
            let clock = ManualClock::new();
            let watchdog = Watchdog::new(clock.clone());
            let calls = Calls::default();
            let call = calls.begin((address, address), clock.now(), 0);
            if !is_calling {
                drop(call);
            }
            let mut waiting = pin!(watchdog.bound(&calls, pending::<()>()));
            assert_eq!(waiting.as_mut().now_or_never(), None);
            for _ in 0..3 {
                watchdog.record_admission();
                clock.advance(limit / 2);
                assert_eq!(waiting.as_mut().now_or_never(), None);
            }
            clock.advance(limit / 2);
            assert_eq!(waiting.now_or_never(), Some(Err(cause)));
        }
    }
}
