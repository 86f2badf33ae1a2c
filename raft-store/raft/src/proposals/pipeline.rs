//! A queue of commands with the entries that are on their way from it, paced by [`super::pace`].

use super::pace::{Next, Pace};
use super::queue::{QueueCapacity, QueueReceiver, QueueSender, Queued, proposal_queue, wanted};
use super::{BATCH_COMMANDS, InFlight, InFlightEntry, yield_now};
use crate::backlog::Backlog;
use crate::node::RaftNode;
use crate::peers::Peers;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate_seams::{Clock, SharedClock};
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::oneshot;

pub(super) struct Pipeline {
    queue: QueueReceiver,
    in_flight: InFlight,
    backlog: Arc<Backlog>,
    peers: Arc<Peers>,
    clock: SharedClock,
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
    /// Creates a pipeline and the sending half of its queue.
    pub(super) fn new(
        node: &RaftNode,
        backlog: &Arc<Backlog>,
        in_flight: InFlight,
    ) -> (QueueSender, Self) {
        let (sender, queue) = proposal_queue(QueueCapacity::default());
        let pipeline = Self {
            queue,
            in_flight,
            backlog: Arc::clone(backlog),
            peers: Arc::clone(&node.peers),
            clock: Arc::clone(&node.clock),
            entries: Entries::default(),
        };
        (sender, pipeline)
    }

    /// Waits until the next entry is due, and adds its commands to those that the last one has left
    /// in `gathered`. No command skips the queue while the result is held. `None` once the queue is
    /// closed and all entries are answered.
    pub(super) async fn gather(&mut self, gathered: &mut Vec<Queued>) -> Option<InFlightEntry> {
        let Self { queue, in_flight, backlog, clock, entries, .. } = self;
        let clock = &**clock;
        loop {
            let next = entries.pace.next(clock.now());
            let is_due = next == Next::Now;
            tokio::select! {
                biased;
                () = entries.advance(clock) => {}
                () = until(clock, next) => {}
                () = backlog.room(), if is_due && !gathered.is_empty() => break,
                first = queue.admit(backlog, clock), if is_due && gathered.is_empty() => {
                    gathered.extend(first);
                    break;
                }
            }
        }
        if gathered.is_empty() {
            while entries.applying.next().await.is_some() {}
            return None;
        }
        let gathering = in_flight.begin();
        if entries.pace.expects_more() {
            yield_now().await;
        }
        let most = entries.pace.share(gathered.len() + queue.waiting()).min(BATCH_COMMANDS);
        let more = most.saturating_sub(gathered.len());
        queue.take_now(gathered, more);
        wanted(gathered, clock.now());
        Some(gathering)
    }

    /// Adds an entry with this many commands. `propose` gets the sender that signals the commit, and
    /// returns a future that ends when the entry is answered.
    pub(super) fn push<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        commands: usize,
        is_compared: bool,
        propose: impl FnOnce(oneshot::Sender<()>) -> F,
    ) {
        let Entries { pace, committing, applying } = &mut self.entries;
        let number = pace.propose(commands, self.clock.now());
        pace.travel(self.peers.distance(), || is_compared);
        let (commit, committed) = oneshot::channel();
        committing.push(committed.map(move |_| number).boxed());
        applying.push(propose(commit).map(move |()| number).boxed());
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

/// Waits until the next entry may be proposed; forever if no time is set.
async fn until(clock: &dyn Clock, next: Next) {
    match next {
        Next::At(time) => clock.sleep_until(time).await,
        Next::Now | Next::Later => std::future::pending().await,
    }
}
