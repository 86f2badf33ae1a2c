//! The queue in which commands wait for the entry that will carry them: a [`FairQueue`] that the
//! callers, the task that proposes entries and the thread that runs commands share.
//!
//! [`crate::proposals`] drains it as fast as openraft accepts entries. Commands accumulate here
//! when openraft or the state cannot keep up.
//!
//! Invariant: a command that is refused here, or whose caller has given up, is never proposed. Its
//! caller is told so before its deadline, even while nothing leaves the queue.

use crate::overload::fair_queue::{Budget, Capacity, FairQueue, Item};
use crate::overload::refusals::Refusals;
use crate::overload::{Flow, Load};
use crate::types::attempt::Attempt;
use bytes::Bytes;
use quorate_mvcc::Outcome;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use quorate_store::Unavailability;
use quorate_types::LogIndex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};

/// The outcome of a command, and the index of the entry that carried it; `None` if it was rejected
/// before that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) index: Option<LogIndex>,
    pub(crate) outcome: Outcome,
}

/// A command in the queue.
#[derive(Debug)]
pub(crate) struct Queued {
    pub(crate) command: Bytes,
    pub(crate) proposer: Proposer,
}

/// The caller of a command, and its deadline.
#[derive(Debug)]
pub(crate) struct Proposer {
    pub(crate) deadline: Monotonic,
    pub(crate) reply: oneshot::Sender<Attempt<Answer>>,
}

impl Proposer {
    pub(crate) fn answer(self, attempt: Attempt<Answer>) {
        // The caller may have given up; the outcome is valid nevertheless.
        let _ = self.reply.send(attempt);
    }
}

impl Item for Queued {
    fn bytes(&self) -> usize {
        self.command.len()
    }

    fn deadline(&self) -> Monotonic {
        self.proposer.deadline
    }

    fn is_abandoned(&self) -> bool {
        self.proposer.reply.is_closed()
    }
}

#[derive(Debug)]
pub(crate) struct Queue {
    state: Mutex<State>,
    /// The length of the queue, for readers without the lock.
    waiting: AtomicUsize,
    /// These wake the task that drains the queue and the one that sweeps it.
    for_draining: Notify,
    for_sweeping: Notify,
    clock: SharedClock,
    budget: Budget,
}

#[derive(Debug)]
struct State {
    commands: FairQueue<Queued>,
    refusals: Refusals,
    is_closed: bool,
}

impl Queue {
    /// A queue for commands with about this time limit.
    pub(crate) fn new(time_limit: Duration, clock: SharedClock) -> Arc<Self> {
        let budget = Budget(time_limit);
        let commands = FairQueue::new(Capacity::default(), budget);
        Arc::new(Self {
            state: Mutex::new(State { commands, refusals: Refusals::default(), is_closed: false }),
            waiting: AtomicUsize::new(0),
            for_draining: Notify::new(),
            for_sweeping: Notify::new(),
            clock,
            budget,
        })
    }

    /// The number of queued commands.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    pub(crate) fn load(&self) -> Load {
        let state = self.state.lock();
        let delay = state.commands.delay(self.clock.now());
        Load { queued: state.commands.len(), delay, refusals: state.refusals.total() }
    }

    /// Queues a command, and returns the receiver of its answer.
    pub(crate) fn push(
        &self,
        command: Bytes,
        flow: Flow,
        deadline: Monotonic,
    ) -> oneshot::Receiver<Attempt<Answer>> {
        let (reply, answered) = oneshot::channel();
        let proposer = Proposer { deadline, reply };
        let is_first = self.change(|state, now| {
            if state.is_closed {
                proposer.answer(stopped());
                return false;
            }
            state.commands.push(flow, Queued { command, proposer }, now);
            state.commands.len() == 1
        });
        if is_first {
            self.for_draining.notify_one();
            self.for_sweeping.notify_one();
        }
        answered
    }

    /// Waits until a command is queued. For the task that drains the queue. Cancellation safe.
    pub(crate) async fn occupied(&self) {
        while self.waiting() == 0 {
            self.for_draining.notified().await;
        }
    }

    /// Takes up to `most` commands, and no more once they have `bytes`.
    pub(crate) fn take(&self, most: usize, bytes: usize) -> Vec<Queued> {
        self.change(|state, now| {
            let mut taken = Vec::with_capacity(most.min(state.commands.len()));
            let mut taken_bytes = 0;
            while taken.len() < most
                && taken_bytes < bytes
                && let Some((_, queued)) = state.commands.pop(now)
            {
                taken_bytes += queued.command.len();
                taken.push(queued);
            }
            taken
        })
    }

    /// Takes one command, with its flow.
    pub(crate) fn take_one(&self) -> Option<(Flow, Queued)> {
        self.change(|state, now| state.commands.pop(now))
    }

    /// See [`FairQueue::charge`].
    pub(crate) fn charge(&self, flow: Flow, cost: Duration) {
        self.state.lock().commands.charge(flow, cost);
    }

    /// See [`FairQueue::finished`].
    pub(crate) fn finished(&self, took: Duration) {
        self.state.lock().commands.finished(took);
    }

    /// Answers all queued commands alike.
    pub(crate) fn answer_all(&self, attempt: &Attempt<Answer>) {
        for queued in self.change(|state, _| state.commands.clear()) {
            queued.proposer.answer(attempt.clone());
        }
    }

    /// Refuses the queued commands, and all later ones.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.answer_all(&stopped());
    }

    /// See [`FairQueue::sweep`].
    pub(crate) fn sweep(&self) {
        self.change(|state, now| state.commands.sweep(now));
    }

    /// Sweeps the queue while it has commands, until this is dropped.
    pub(crate) async fn keep_sweeping(self: Arc<Self>) {
        loop {
            if self.waiting() == 0 {
                self.for_sweeping.notified().await;
            }
            self.clock.sleep(self.budget.sweep_interval()).await;
            self.sweep();
        }
    }

    /// Changes the queue, and answers the commands that it has refused meanwhile.
    fn change<T>(&self, change: impl FnOnce(&mut State, Monotonic) -> T) -> T {
        let mut state = self.state.lock();
        let now = self.clock.now();
        let result = change(&mut state, now);
        self.waiting.store(state.commands.len(), Ordering::Relaxed);
        for (queued, error) in state.commands.take_refused() {
            state.refusals.record(&error, now);
            queued.proposer.answer(Attempt::Done(Answer { index: None, outcome: Err(error) }));
        }
        result
    }
}

fn stopped() -> Attempt<Answer> {
    Attempt::Refused(Unavailability::Stopped.reason().to_owned())
}
