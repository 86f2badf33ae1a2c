//! Limits how many requests with large bodies are handled at once. While others wait, their bodies stay with the
//! clients and in transit.
//!
//! Invariants: a request holds a permit from before its body becomes large until it is answered; a client that stops
//! sending does not block others.

use super::fair_semaphore::{FairSemaphore, Permit};
use crate::protocol::response::Failure;
use quorate_seams::{SharedClock, timeout};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// The length from which a body needs a permit. For shorter ones, waiting or changing threads costs more than it
/// saves.
pub(crate) const LARGE_BYTES: usize = 64 * 1024;
/// A client that sends nothing for this time loses its permit.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The permit of a request whose body may be large, released on drop.
#[derive(Debug, Default)]
pub(crate) struct LargeBodyPermit {
    /// The source of permits, the user and the clock; `None` for requests that need no permit.
    from: Option<(FairSemaphore, Arc<str>, SharedClock)>,
    permit: Option<Permit>,
}

impl LargeBodyPermit {
    pub(crate) fn new(semaphore: &FairSemaphore, user: &Arc<str>, clock: SharedClock) -> Self {
        Self { from: Some((semaphore.clone(), Arc::clone(user), clock)), permit: None }
    }

    /// Waits for a permit if a body of this length needs one and has none.
    pub(crate) async fn acquire(&mut self, bytes: usize) -> Result<(), Failure> {
        if bytes < LARGE_BYTES || self.permit.is_some() {
            return Ok(());
        }
        let Some((semaphore, user, clock)) = &self.from else { return Ok(()) };
        let permit =
            semaphore.acquire_in_time(&**clock, Arc::clone(user)).await.ok_or(Failure::Busy)?;
        self.permit = Some(permit);
        Ok(())
    }

    /// Waits for the client's next data. If that takes long, releases the permit.
    pub(crate) async fn receive<F: Future>(&mut self, next: F) -> F::Output {
        let mut next = pin!(next);
        if self.permit.is_some()
            && let Some((_, _, clock)) = &self.from
        {
            if let Some(next) = timeout(&**clock, STALL_TIMEOUT, next.as_mut()).await {
                return next;
            }
            self.permit = None;
        }
        next.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use quorate_seams::ManualClock;
    use std::future::pending;

    #[test]
    fn a_stalled_sender_loses_its_permit() {
        let (semaphore, clock) = (FairSemaphore::new(1), ManualClock::new());
        let [mut slow, mut next] = ["mallory", "alice"]
            .map(|user| LargeBodyPermit::new(&semaphore, &user.into(), clock.clone()));
        assert!(matches!(slow.acquire(LARGE_BYTES - 1).now_or_never(), Some(Ok(()))));
        assert_eq!(semaphore.count().handled, 0, "short ones need no turn");
        assert!(matches!(slow.acquire(LARGE_BYTES).now_or_never(), Some(Ok(()))));
        let mut waits = next.acquire(LARGE_BYTES).boxed();
        assert!((&mut waits).now_or_never().is_none());

        let mut sent = slow.receive(pending::<()>()).boxed();
        assert!((&mut sent).now_or_never().is_none());
        clock.advance(STALL_TIMEOUT);
        assert!((&mut sent).now_or_never().is_none(), "it may still come");
        assert!(matches!((&mut waits).now_or_never(), Some(Ok(()))));
    }
}
