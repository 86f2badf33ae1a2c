//! Stopping a running task: the decision as a pure function, and the requests that it depends on.

use quorate_executor::Stop;
use quorate_seams::{Clock, Monotonic};
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// The signals that are reported for forced exits.
pub(crate) const TERM: i32 = 15;
pub(crate) const KILL: i32 = 9;

/// The stop requests so far, combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopRequest {
    Run,
    /// Stop by this time.
    Leave(Monotonic),
    Die,
}

impl StopRequest {
    /// Combines this with another stop request. A later request can only bring the end forward.
    fn and(self, how: Stop, now: Monotonic) -> Self {
        match (self, how) {
            (Self::Die, _) | (_, Stop::Kill) => Self::Die,
            (Self::Run, Stop::Graceful { grace }) => Self::Leave(now + grace),
            (Self::Leave(end), Stop::Graceful { grace }) => Self::Leave(end.min(now + grace)),
        }
    }
}

/// What to do now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The task continues until the next request.
    Wait,
    /// The task continues until this time or the next request.
    Until(Monotonic),
    /// The task is ended, and this signal is reported.
    End(i32),
}

fn step(order: StopRequest, minds: bool, now: Monotonic) -> Step {
    match order {
        StopRequest::Run => Step::Wait,
        StopRequest::Die => Step::End(KILL),
        StopRequest::Leave(_) if !minds => Step::End(TERM),
        StopRequest::Leave(end) if end <= now => Step::End(KILL),
        StopRequest::Leave(end) => Step::Until(end),
    }
}

/// The stop requests to one task, and whether its guest checks for them.
#[derive(Debug)]
pub(crate) struct Control {
    orders: watch::Sender<StopRequest>,
    minds: AtomicBool,
}

impl Control {
    pub(crate) fn new() -> Self {
        Self { orders: watch::Sender::new(StopRequest::Run), minds: AtomicBool::new(false) }
    }

    /// Requests a stop.
    pub(crate) fn stop(&self, how: Stop, now: Monotonic) {
        self.orders.send_modify(|order| *order = order.and(how, now));
    }

    /// Called when the guest checks whether it should stop. From then on, it counts as handling
    /// stop requests.
    pub(crate) fn asked(&self) -> bool {
        self.minds.store(true, Ordering::SeqCst);
        *self.orders.borrow() != StopRequest::Run
    }

    /// Waits until a stop is requested.
    pub(crate) async fn left(&self) {
        // This fails only without a sender, and `self` holds one.
        let _ = self.orders.subscribe().wait_for(|order| *order != StopRequest::Run).await;
    }

    /// Waits until the task must be ended, and returns the signal to report.
    pub(crate) async fn ended(&self, clock: &dyn Clock) -> i32 {
        let mut orders = self.orders.subscribe();
        loop {
            let order = *orders.borrow_and_update();
            match step(order, self.minds.load(Ordering::SeqCst), clock.now()) {
                Step::End(signal) => return signal,
                Step::Wait => {
                    // This fails only without a sender, and `self` holds one.
                    let _ = orders.changed().await;
                }
                Step::Until(end) => {
                    tokio::select! {
                        _ = orders.changed() => {}
                        () = clock.sleep_until(end) => {}
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn at(secs: u64) -> Monotonic {
        Monotonic(Duration::from_secs(secs))
    }

    fn graceful(secs: u64) -> Stop {
        Stop::Graceful { grace: Duration::from_secs(secs) }
    }

    #[test]
    fn a_later_stop_can_only_shorten_the_grace_period() {
        let order = StopRequest::Run.and(graceful(10), at(0));
        assert_eq!(order, StopRequest::Leave(at(10)));
        assert_eq!(order.and(graceful(60), at(1)), StopRequest::Leave(at(10)));
        assert_eq!(order.and(graceful(2), at(1)), StopRequest::Leave(at(3)));
        assert_eq!(order.and(Stop::Kill, at(1)), StopRequest::Die);
        assert_eq!(StopRequest::Die.and(graceful(2), at(1)), StopRequest::Die);
    }

    #[test]
    fn only_a_guest_that_polls_for_stop_gets_its_grace_period() {
        assert_eq!(step(StopRequest::Run, true, at(0)), Step::Wait);
        assert_eq!(step(StopRequest::Leave(at(5)), true, at(0)), Step::Until(at(5)));
        assert_eq!(step(StopRequest::Leave(at(5)), true, at(5)), Step::End(KILL));
        assert_eq!(step(StopRequest::Leave(at(5)), false, at(0)), Step::End(TERM));
        assert_eq!(step(StopRequest::Die, true, at(0)), Step::End(KILL));
    }
}
