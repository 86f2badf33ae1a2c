//! One request's access to the limits of its user.

use super::fair_semaphore::Permit;
use super::{Client, CpuPool, Reservation, StreamTable};
use quorate_seams::sync::Mutex;

/// One request's access to the limits of its user.
#[derive(Debug)]
pub(crate) struct Flow {
    /// The connection and user to which the response goes; `None` for requests from the same process.
    pub(crate) client: Option<Client>,
    /// Permits for long work.
    pub(crate) cpu_pool: CpuPool,
    /// The streams to nodes.
    pub(crate) streams: StreamTable,
    /// Its permit among the requests that are handled at once, which can be released before the request ends.
    permit: Mutex<Option<Permit>>,
}

/// A clone has no permit: it may outlast the request, to produce the response.
impl Clone for Flow {
    fn clone(&self) -> Self {
        Self::new(self.client.clone(), self.cpu_pool.clone(), self.streams.clone())
    }
}

impl Flow {
    pub(super) fn new(client: Option<Client>, cpu_pool: CpuPool, streams: StreamTable) -> Self {
        Self { client, cpu_pool, streams, permit: Mutex::default() }
    }

    /// A clone that takes the permit with it.
    pub(crate) fn take(&self) -> Self {
        Self { permit: Mutex::new(self.permit.lock().take()), ..self.clone() }
    }

    pub(super) fn hold(&self, permit: Permit) {
        *self.permit.lock() = Some(permit);
    }

    /// Releases the request's permit, so that another one can be handled.
    pub(crate) fn release(&self) {
        let permit = self.permit.lock().take();
        drop(permit);
    }

    /// Waits for memory and reserves this many bytes for producing the response.
    pub(crate) async fn reserve(&self, bytes: usize) -> Option<Reservation> {
        let client = self.client.as_ref()?;
        if let Some(reservation) = client.try_reserve(bytes) {
            return Some(reservation);
        }
        // Other requests can be handled meanwhile.
        self.release();
        Some(client.reserve(bytes).await)
    }

    /// Waits until the user may move this many bytes. Reserve memory first: that limits how many requests wait here.
    pub(crate) async fn throttle(&self, bytes: usize) {
        if let Some(client) = &self.client {
            client.throttle(bytes).await;
        }
    }

    /// Waits for a permit for long work and reserves this many bytes for the response. A waiting request holds
    /// neither, so very many can wait.
    pub(crate) async fn reserve_with_permit(
        &self,
        bytes: usize,
    ) -> (Option<Permit>, Option<Reservation>) {
        let permit = self.cpu_pool.acquire().await;
        let Some(client) = &self.client else { return (permit, None) };
        if let Some(reservation) = client.try_reserve(bytes) {
            return (permit, Some(reservation));
        }
        drop(permit);
        let reservation = self.reserve(bytes).await;
        (self.cpu_pool.acquire().await, reservation)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Backlog, FairSemaphore, Workers};
    use super::*;
    use futures::FutureExt;
    use quorate_seams::ManualClock;
    use std::sync::Arc;

    #[test]
    fn a_request_that_waits_for_a_permit_reserves_no_memory() {
        let backlog = Backlog::new(ManualClock::new());
        let alice = backlog.client().named("alice");
        let cpu_pool =
            CpuPool::new(&FairSemaphore::new(1), alice.user(), &Arc::new(Workers::new(1)));
        let flow = Flow::new(Some(alice), cpu_pool, StreamTable::default());

        let first = flow.reserve_with_permit(100).now_or_never().expect("nobody else is there");
        let more = flow.cpu_pool.with_permit().acquire().now_or_never();
        assert!(matches!(more, Some(None)), "one turn is enough");
        let mut next = flow.reserve_with_permit(100).boxed();
        assert!((&mut next).now_or_never().is_none());
        assert_eq!(backlog.figures().0, 100);
        drop(first);
        assert!((&mut next).now_or_never().is_some());
    }

    #[test]
    fn a_permit_is_released_once() {
        let semaphore = FairSemaphore::new(2);
        let flow = Flow::new(None, CpuPool::default(), StreamTable::default());
        flow.hold(semaphore.acquire("alice".into()).now_or_never().flatten().unwrap());
        drop(flow.clone());
        assert_eq!(semaphore.count().handled, 1);
        let clone = flow.take();
        clone.release();
        drop(flow);
        clone.release();
        assert_eq!(semaphore.count().handled, 0);
    }
}
