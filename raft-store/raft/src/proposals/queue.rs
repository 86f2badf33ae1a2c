//! The queue in which commands wait for the entry that will carry them.
//!
//! [`crate::proposals`] drains it as fast as openraft accepts entries. Commands accumulate here
//! when openraft or the state cannot keep up.
//!
//! Invariants: the queue is bounded, so that a slow member does not run out of memory; a command
//! that is rejected here, or whose caller has given up, is never proposed.

use crate::backlog::Backlog;
use crate::types::attempt::Attempt;
use bytes::Bytes;
use futures::FutureExt;
use quorate_mvcc::Outcome;
use quorate_seams::{Clock, Monotonic};
use quorate_store::{Error, Unavailability};
use quorate_types::LogIndex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{mpsc, oneshot};

/// The outcome of a command, and the index of the entry that carried it; `None` if it was rejected
/// before that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) index: Option<LogIndex>,
    pub(crate) outcome: Outcome,
}

/// A command in the queue.
pub(crate) struct Queued {
    pub(crate) command: Bytes,
    pub(crate) proposer: Proposer,
}

/// The caller of a command, and its deadline.
pub(crate) struct Proposer {
    pub(crate) deadline: Monotonic,
    pub(crate) reply: oneshot::Sender<Attempt<Answer>>,
}

impl Proposer {
    pub(crate) fn answer(self, attempt: Attempt<Answer>) {
        // The caller may have given up; the outcome is valid nevertheless.
        let _ = self.reply.send(attempt);
    }

    /// Answers a command that was never proposed.
    fn refuse(self, error: Error) {
        self.answer(Attempt::Done(Answer { index: None, outcome: Err(error) }));
    }
}

/// Limits of the queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueCapacity {
    pub(crate) commands: usize,
    pub(crate) bytes: usize,
}

impl Default for QueueCapacity {
    /// Far more than accumulates while a member is healthy.
    fn default() -> Self {
        Self { commands: 32_768, bytes: 256 * 1024 * 1024 }
    }
}

#[derive(Debug, Default)]
struct Waiting {
    commands: AtomicUsize,
    bytes: AtomicUsize,
}

/// The sending half of the queue.
#[derive(Clone, Debug)]
pub(crate) struct QueueSender {
    queue: mpsc::UnboundedSender<Queued>,
    waiting: Arc<Waiting>,
    capacity: QueueCapacity,
}

/// The receiving half of the queue.
pub(crate) struct QueueReceiver {
    queue: mpsc::UnboundedReceiver<Queued>,
    /// The first command, once it has left the channel; it still counts as queued.
    first: Option<Queued>,
    waiting: Arc<Waiting>,
}

/// Creates a queue with this capacity.
pub(crate) fn proposal_queue(capacity: QueueCapacity) -> (QueueSender, QueueReceiver) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let waiting = Arc::<Waiting>::default();
    let sender = QueueSender { queue: sender, waiting: Arc::clone(&waiting), capacity };
    (sender, QueueReceiver { queue: receiver, first: None, waiting })
}

impl QueueSender {
    /// Whether the queue is empty.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.commands.load(Ordering::Relaxed) == 0
    }

    /// Queues a command, or answers it at once if the queue is full. `false` once the receiving
    /// half is gone.
    pub(crate) fn push(&self, queued: Queued) -> bool {
        let Waiting { commands, bytes } = &*self.waiting;
        let size = queued.command.len();
        // Each concurrent caller may exceed the limit by one command.
        let is_full = commands.load(Ordering::Relaxed) >= self.capacity.commands
            || bytes.load(Ordering::Relaxed) >= self.capacity.bytes;
        if is_full {
            queued.proposer.refuse(Unavailability::TooManyRequests.error());
            return true;
        }
        commands.fetch_add(1, Ordering::Relaxed);
        bytes.fetch_add(size, Ordering::Relaxed);
        self.queue.send(queued).is_ok()
    }
}

impl QueueReceiver {
    /// Waits for the next command; `None` once all senders are gone. Cancellation safe.
    pub(crate) async fn take(&mut self) -> Option<Queued> {
        self.deadline().await?;
        let queued = self.first.take()?;
        self.took(std::slice::from_ref(&queued));
        Some(queued)
    }

    /// As [`Self::take`], but leaves the commands queued while the backlog is full. Those whose
    /// deadline passes meanwhile time out.
    pub(crate) async fn admit(&mut self, backlog: &Backlog, clock: &dyn Clock) -> Option<Queued> {
        loop {
            let deadline = self.deadline().await?;
            if !backlog.is_full() {
                return self.take().await;
            }
            tokio::select! {
                biased;
                () = backlog.room() => {}
                () = clock.sleep_until(deadline) => {
                    self.take().await?.proposer.refuse(Error::Timeout);
                }
            }
        }
    }

    /// Waits for a command, and returns the deadline of the first one.
    async fn deadline(&mut self) -> Option<Monotonic> {
        if self.first.is_none() {
            self.first = self.queue.recv().await;
        }
        self.first.as_ref().map(|queued| queued.proposer.deadline)
    }

    /// Takes up to `most` commands after the one that was just taken, without waiting.
    pub(crate) fn take_now(&mut self, into: &mut Vec<Queued>, most: usize) {
        let before = into.len();
        // Takes nothing if it would have to wait.
        let _ = self.queue.recv_many(into, most).now_or_never();
        self.took(&into[before..]);
    }

    fn took(&self, taken: &[Queued]) {
        let bytes: usize = taken.iter().map(|queued| queued.command.len()).sum();
        self.waiting.commands.fetch_sub(taken.len(), Ordering::Relaxed);
        self.waiting.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// The number of queued commands.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.commands.load(Ordering::Relaxed)
    }
}

/// Removes the commands whose callers have given up.
pub(crate) fn wanted(gathered: &mut Vec<Queued>, now: Monotonic) {
    let given_up =
        |queued: &mut Queued| queued.proposer.reply.is_closed() || queued.proposer.deadline <= now;
    for queued in gathered.extract_if(.., given_up) {
        queued.proposer.refuse(Error::Timeout);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    type Answered = oneshot::Receiver<Attempt<Answer>>;

    fn queued(bytes: usize, seconds: u64) -> (Queued, Answered) {
        let (reply, answered) = oneshot::channel();
        let proposer = Proposer { deadline: Monotonic(Duration::from_secs(seconds)), reply };
        (Queued { command: vec![0; bytes].into(), proposer }, answered)
    }

    fn refused(mut answered: Answered) -> Option<Error> {
        match answered.try_recv().ok()? {
            Attempt::Done(Answer { index: None, outcome }) => outcome.err(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_full_queue_refuses_at_once_and_takes_commands_again_later() {
        let full = Some(Unavailability::TooManyRequests.error());
        for (commands, bytes) in [(2, 1000), (1000, 20)] {
            let capacity = QueueCapacity { commands, bytes };
            let (sender, mut receiver) = proposal_queue(capacity);
            let push = || {
                let (queued, answered) = queued(10, 1);
                assert!(sender.push(queued));
                answered
            };
            let (first, second, third) = (push(), push(), push());
            assert_eq!([first, second].map(refused), [None, None], "{capacity:?}");
            assert_eq!(refused(third), full, "{capacity:?}");
            assert_eq!(receiver.waiting(), 2);
            assert!(matches!(receiver.take().now_or_never(), Some(Some(_))));
            let mut more = Vec::new();
            for _ in 0..2 {
                receiver.take_now(&mut more, 10);
                assert_eq!((more.len(), receiver.waiting()), (1, 0));
            }
            assert_eq!(refused(push()), None, "{capacity:?}");
        }
    }

    #[test]
    fn cancelled_proposals_are_dropped() {
        let (gone, answered) = queued(1, 9);
        drop(answered);
        let (late, told) = queued(2, 3);
        let (waits, waiting) = queued(3, 9);
        let mut gathered = vec![gone, late, waits];
        wanted(&mut gathered, Monotonic(Duration::from_secs(3)));
        let left: Vec<usize> = gathered.iter().map(|queued| queued.command.len()).collect();
        assert_eq!(left, [3]);
        assert_eq!(refused(told), Some(Error::Timeout));
        assert_eq!(refused(waiting), None);
    }
}
