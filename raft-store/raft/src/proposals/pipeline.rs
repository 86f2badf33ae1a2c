//! A queue of commands with the entries that are on their way from it, paced by [`super::pace`].

use super::pace::{Next, Pace};
use super::queue::Queue;
use super::{BATCH_COMMANDS, InFlight, InFlightEntry, yield_now};
use crate::backlog::Backlog;
use crate::node::RaftNode;
use crate::peers::Peers;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate_seams::{Clock, Monotonic, SharedClock};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Dropping it closes the queue.
pub(super) struct Pipeline {
    queue: Arc<Queue>,
    in_flight: InFlight,
    backlog: Arc<Backlog>,
    peers: Arc<Peers>,
    clock: SharedClock,
    time_limit: Duration,
    entries: Entries,
}

/// The proposed entries. Each future returns the number that the pace has given to its entry.
#[derive(Default)]
struct Entries {
    pace: Pace,
    committing: FuturesUnordered<BoxFuture<'static, u64>>,
    applying: FuturesUnordered<BoxFuture<'static, u64>>,
}

impl Entries {
    /// Waits until an entry is committed or applied. Cancellation safe.
    async fn advance(&mut self, clock: &dyn Clock) {
        tokio::select! {
            biased;
            Some(number) = self.committing.next() => self.pace.commit(number, clock.now()),
            Some(number) = self.applying.next() => self.pace.apply(number, clock.now()),
            else => std::future::pending().await,
        }
    }
}

impl Pipeline {
    /// Creates a pipeline and its queue.
    pub(super) fn new(
        node: &RaftNode,
        backlog: &Arc<Backlog>,
        in_flight: InFlight,
    ) -> (Arc<Queue>, Self) {
        let queue = Queue::new(node.options.request_timeout, Arc::clone(&node.clock));
        let pipeline = Self {
            queue: Arc::clone(&queue),
            in_flight,
            backlog: Arc::clone(backlog),
            peers: Arc::clone(&node.peers),
            clock: Arc::clone(&node.clock),
            time_limit: node.options.request_timeout,
            entries: Entries::default(),
        };
        (queue, pipeline)
    }

    pub(super) fn queue(&self) -> &Arc<Queue> {
        &self.queue
    }

    /// Waits until the next entry is due, and returns how many commands it may take from the queue.
    /// No command skips the queue while the second result is held.
    pub(super) async fn next_entry(&mut self) -> (usize, InFlightEntry) {
        let Self { queue, in_flight, backlog, clock, time_limit, entries, .. } = self;
        let clock = &**clock;
        loop {
            let is_saturated = entries.pace.is_saturated(*time_limit);
            let next = if is_saturated { Next::Later } else { entries.pace.next(clock.now()) };
            let ready = async {
                queue.occupied().await;
                backlog.room().await;
            };
            tokio::select! {
                biased;
                () = entries.advance(clock) => {}
                () = until(clock, next) => {}
                () = ready, if next == Next::Now => break,
            }
        }
        let gathering = in_flight.begin();
        if entries.pace.expects_more() {
            yield_now().await;
        }
        let most = entries.pace.share(queue.waiting()).min(entries.pace.most_in_time(*time_limit));
        (most.clamp(1, BATCH_COMMANDS), gathering)
    }

    /// Adds an entry with this many commands, which have left the queue at `taken_at`. `propose` gets
    /// the sender that signals the commit, and returns a future that ends when the entry is answered.
    pub(super) fn push<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        commands: usize,
        taken_at: Monotonic,
        propose: impl FnOnce(oneshot::Sender<()>) -> F,
    ) {
        let Entries { pace, committing, applying } = &mut self.entries;
        let number = pace.propose(commands, self.clock.now());
        pace.travel(self.peers.distance());
        let (commit, committed) = oneshot::channel();
        committing.push(committed.map(move |_| number).boxed());
        let queue = Arc::clone(&self.queue);
        let clock = Arc::clone(&self.clock);
        let answered = propose(commit).map(move |()| {
            queue.finished(clock.now() - taken_at);
            number
        });
        applying.push(answered.boxed());
    }

    /// Awaits other work while the proposed entries go on.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                () = self.entries.advance(&*self.clock) => {}
                done = &mut work => return done,
            }
        }
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        self.queue.close();
    }
}

/// Waits until the next entry may be proposed; forever if no time is set.
async fn until(clock: &dyn Clock, next: Next) {
    match next {
        Next::At(time) => clock.sleep_until(time).await,
        Next::Now | Next::Later => std::future::pending().await,
    }
}
