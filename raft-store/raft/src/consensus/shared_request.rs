//! Coalesces concurrent requests: one request serves all callers that wait for its answer.
//!
//! Linearizable reads share a request for the read index, and lease renewals a majority's
//! confirmation that this member leads. Callers that arrive while a request is running wait for the
//! next one, which serves all of them. Between distant members, that one starts after a fraction
//! of the round trip, and does not wait for the answer.
//!
//! Invariants: a caller is always served by a request that began after its call: otherwise, a
//! reader could miss a write that was acknowledged in between. Every caller is answered by its
//! deadline; deadlines have the same order as the queue, so one timer per request is enough.

use futures::future::select_all;
use quorate_seams::{Clock, Monotonic, SharedClock};
use quorate_store::{Error, Unavailability};
use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Limit of callers that one request serves.
const CALLERS: usize = 16 * 1024;
/// Requests that may start within one round trip.
const PER_TRIP: u32 = 16;
/// Limit of requests in flight: a follower's takes two round trips.
const IN_FLIGHT: usize = 48;

struct Caller<T> {
    deadline: Monotonic,
    reply: oneshot::Sender<Result<T, Error>>,
}

impl<T> Caller<T> {
    fn answer(self, answer: Result<T, Error>) {
        // The caller may have given up.
        let _ = self.reply.send(answer);
    }
}

/// Accepts callers; clones share one queue.
#[derive(Clone, Debug)]
pub(crate) struct SharedRequest<T> {
    queue: mpsc::UnboundedSender<Caller<T>>,
}

impl<T: Clone + Send + 'static> SharedRequest<T> {
    /// Creates a queue, and the task that sends a `request` for the callers in it, until the last
    /// handle is gone or a request returns `None`. `distance` is [`crate::peers::Peers::distance`].
    pub(crate) fn new<F>(
        clock: SharedClock,
        distance: impl Fn() -> Option<Duration> + Send + 'static,
        mut request: impl FnMut() -> F + Send + 'static,
    ) -> (Self, impl Future<Output = ()> + Send)
    where
        F: Future<Output = Option<Result<T, Error>>> + Send,
    {
        // Bounded by the number of callers, present or given up, whose deadline has not passed.
        let (queue, mut waiting) = mpsc::unbounded_channel::<Caller<T>>();
        let drive = async move {
            // Not `FuturesUnordered`: a watch channel wakes requests in random order, and a simulation must repeat itself.
            let (mut callers, mut running) = (Vec::new(), Vec::new());
            // When the next request may start although others run.
            let mut due = None;
            loop {
                let (is_idle, has_room) = (running.is_empty(), running.len() < IN_FLIGHT);
                let next = async {
                    if let Some(due) = due.filter(|due| !is_idle && *due > clock.now()) {
                        clock.sleep_until(due).await;
                    }
                    waiting.recv_many(&mut callers, CALLERS).await
                };
                let goes_on = tokio::select! {
                    biased;
                    goes_on = first_to_end(&mut running), if !is_idle => goes_on,
                    count = next, if is_idle || has_room && due.is_some() => count > 0,
                };
                if !goes_on {
                    break;
                }
                if !callers.is_empty() {
                    due = distance().map(|round_trip| clock.now() + round_trip / PER_TRIP);
                    running.push(Box::pin(serve(request(), &*clock, callers.drain(..).collect())));
                }
            }
        };
        (Self { queue }, drive)
    }

    /// Returns the answer to a request that begins after this call; waits until the deadline at
    /// most.
    pub(crate) async fn get(&self, deadline: Monotonic) -> Result<T, Error> {
        let (reply, answered) = oneshot::channel();
        let stopped = || Unavailability::Stopped.error();
        self.queue.send(Caller { deadline, reply }).map_err(|_| stopped())?;
        answered.await.unwrap_or_else(|_| Err(stopped()))
    }
}

async fn first_to_end<F: Future + Unpin>(running: &mut Vec<F>) -> F::Output {
    let (output, at, _) = select_all(running.iter_mut()).await;
    running.remove(at);
    output
}

/// Waits for a request as long as any of its callers does; returns whether more requests may
/// follow.
async fn serve<T: Clone>(
    request: impl Future<Output = Option<Result<T, Error>>>,
    clock: &dyn Clock,
    mut callers: VecDeque<Caller<T>>,
) -> bool {
    let mut request = pin!(request);
    while let Some(first) = callers.front() {
        tokio::select! {
            biased;
            answer = &mut request => {
                let Some(answer) = answer else { return false };
                callers.into_iter().for_each(|caller| caller.answer(answer.clone()));
                return true;
            }
            () = clock.sleep_until(first.deadline) => {
                let late = callers.pop_front();
                late.into_iter().for_each(|caller| caller.answer(Err(Error::Timeout)));
            }
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::join;
    use quorate_seams::ManualClock;
    use quorate_seams::sync::Mutex;
    use quorate_types::LogIndex;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    #[tokio::test]
    async fn a_caller_waits_until_its_deadline_and_not_for_one_behind_it() {
        let clock = ManualClock::new();
        let shared: SharedClock = Arc::clone(&clock) as _;
        let (open, opened) = oneshot::channel::<()>();
        let mut opened = Some(opened);
        let (reads, drive) = SharedRequest::new(
            shared,
            || None,
            move || {
                let opened = opened.take();
                async move {
                    match opened {
                        Some(opened) => opened.await.ok().map(|()| Ok(LogIndex(7))),
                        None => None,
                    }
                }
            },
        );
        let (first, second) =
            [1, 2].map(|seconds| reads.get(Monotonic(Duration::from_secs(seconds)))).into();
        futures::pin_mut!(drive, first, second);
        assert!(first.as_mut().now_or_never().is_none());
        assert!(second.as_mut().now_or_never().is_none());
        assert!(drive.as_mut().now_or_never().is_none());
        clock.advance(Duration::from_secs(1));
        assert!(drive.as_mut().now_or_never().is_none());
        assert_eq!(first.now_or_never(), Some(Err(Error::Timeout)));
        assert!(second.as_mut().now_or_never().is_none());
        open.send(()).unwrap();
        assert!(drive.as_mut().now_or_never().is_none());
        assert_eq!(second.now_or_never(), Some(Ok(LogIndex(7))));
    }

    #[tokio::test]
    async fn callers_during_a_request_share_the_next_one() {
        let asked = Arc::new(AtomicU64::new(0));
        let gates = Arc::new(Mutex::new(Vec::new()));
        let (count, pending) = (Arc::clone(&asked), Arc::clone(&gates));
        let (reads, drive) = SharedRequest::new(
            ManualClock::new(),
            || None,
            move || {
                let number = count.fetch_add(1, Ordering::Relaxed) + 1;
                let (open, opened) = oneshot::channel::<()>();
                pending.lock().push(open);
                opened.map(move |_| Some(Ok(LogIndex(number))))
            },
        );
        let open = |number: usize| gates.lock().remove(number).send(()).unwrap();
        let play = async {
            let late = Monotonic(Duration::from_secs(1));
            let first = reads.get(late);
            futures::pin_mut!(first);
            while asked.load(Ordering::Relaxed) == 0 {
                assert!(first.as_mut().now_or_never().is_none());
                tokio::task::yield_now().await;
            }
            let (second, third) = (reads.get(late), reads.get(late));
            futures::pin_mut!(second, third);
            assert!(second.as_mut().now_or_never().is_none());
            assert!(third.as_mut().now_or_never().is_none());
            open(0);
            assert_eq!(first.await, Ok(LogIndex(1)));
            while asked.load(Ordering::Relaxed) < 2 {
                tokio::task::yield_now().await;
            }
            open(0);
            assert_eq!(join(second, third).await, (Ok(LogIndex(2)), Ok(LogIndex(2))));
        };
        // The driver would end with the last handle; here the test body ends first.
        futures::future::select(Box::pin(drive), Box::pin(play)).await;
        assert_eq!(asked.load(Ordering::Relaxed), 2);
    }
}
