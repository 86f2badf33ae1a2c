//! Timeouts of requests. A connection needs one after another and hardly any expires, so a timer for each would be
//! registered just to be removed again. Here one timer serves all timeouts of a connection.

use hyper::rt::{Sleep, Timer};
use hyper_util::rt::TokioTimer;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic, SharedClock};
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

/// Becomes ready at a deadline. A deadline later than the one before leaves the registered timer as it is: if that
/// fires too early, the alarm registers a new one.
#[derive(Default)]
pub(crate) struct Alarm(Option<Set>);

struct Set {
    at: Monotonic,
    timer: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl Alarm {
    /// Ready once the deadline `due` has passed.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        clock: &dyn Clock,
        due: Monotonic,
    ) -> Poll<()> {
        loop {
            // A timer for a later deadline would fire too late: replace it.
            self.0 = self.0.take().filter(|set| set.at <= due);
            let set = self.0.get_or_insert_with(|| Set { at: due, timer: clock.sleep_until(due) });
            ready!(set.timer.as_mut().poll(cx));
            let fired_at = set.at;
            self.0 = None;
            if fired_at >= due {
                return Poll::Ready(());
            }
        }
    }
}

impl fmt::Debug for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Alarm").field(&self.0.as_ref().map(|set| set.at)).finish()
    }
}

/// hyper's timer for the timeout of a request's head. A connection waits for one head at a time, so one [`Alarm`] is
/// enough.
#[derive(Clone, Debug)]
pub(crate) struct HeadTimer(Arc<Heads>);

#[derive(Debug)]
struct Heads {
    clock: SharedClock,
    /// The clock's zero as an `Instant`, the type that hyper uses.
    zero: Instant,
    alarm: Mutex<Alarm>,
}

impl HeadTimer {
    pub(crate) fn new(clock: &SharedClock) -> Self {
        // Any instant does: hyper only compares them.
        let (clock, zero) = (Arc::clone(clock), TokioTimer::new().now());
        Self(Arc::new(Heads { clock, zero, alarm: Mutex::default() }))
    }
}

impl Timer for HeadTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(self.now() + duration)
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        let due = Monotonic(deadline.saturating_duration_since(self.0.zero));
        Box::pin(HeadLimit { heads: Arc::clone(&self.0), due })
    }

    fn now(&self) -> Instant {
        self.0.zero + self.0.clock.now().0
    }
}

/// Ends at the deadline of one head.
struct HeadLimit {
    heads: Arc<Heads>,
    due: Monotonic,
}

impl Future for HeadLimit {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Heads { clock, alarm, .. } = &*self.heads;
        alarm.lock().poll(cx, &**clock, self.due)
    }
}

impl Sleep for HeadLimit {}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::ManualClock;
    use std::future::poll_fn;

    async fn rings(alarm: &mut Alarm, clock: &ManualClock, at: u64) -> bool {
        let due = Monotonic(Duration::from_secs(at));
        poll_fn(|cx| Poll::Ready(alarm.poll(cx, clock, due).is_ready())).await
    }

    #[tokio::test]
    async fn one_timer_serves_consecutive_deadlines() {
        let (clock, mut alarm) = (ManualClock::new(), Alarm::default());
        let five = Duration::from_secs(5);
        assert!(!rings(&mut alarm, &clock, 10).await);
        clock.advance(five);
        assert!(!rings(&mut alarm, &clock, 15).await);
        assert_eq!(clock.next_deadline(), Some(Monotonic(2 * five)), "the timer is left as it is");
        clock.advance(five);
        assert!(!rings(&mut alarm, &clock, 15).await, "the limit before is over, not this one");
        clock.advance(five);
        assert!(rings(&mut alarm, &clock, 15).await);
        assert!(!rings(&mut alarm, &clock, 30).await);
        assert!(!rings(&mut alarm, &clock, 20).await);
        clock.advance(five);
        assert!(rings(&mut alarm, &clock, 20).await, "a shorter limit counts, too");
    }
}
