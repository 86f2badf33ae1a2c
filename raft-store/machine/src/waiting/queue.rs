//! The commands of one process that wait for the same keys to change.
//!
//! Invariants: at most one command of a queue has the turn, and only for a limited time, because its
//! caller may have stopped polling it. A rejection also counts for the commands that were rejected
//! after the same reads with the same results, so a job that has come and gone wakes no more of them.

use super::reads::{Blocked, Interest};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task, spawn};
use quorate_store::{Error, KeyRange, SharedStore, WatchRequest};
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;

/// How often commands are tried that have read the time, or whose watch has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How often a turn is checked. One that has not been taken passes on at its second check.
const TURN_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// After this many checks a turn passes on, although its attempt has begun.
const MAX_TURN_CHECKS: u32 = 20;

/// The queues of one machine.
#[derive(Clone, Default)]
pub(crate) struct WaitQueues(Arc<Mutex<Directory>>);

#[derive(Default)]
struct Directory {
    by_interest: BTreeMap<(StoreId, Interest), Weak<WaitQueue>>,
    /// A queue in which an encoded command stands.
    by_command: BTreeMap<(StoreId, Bytes), Weak<WaitQueue>>,
}

/// The address of a store, because one machine may have clients on several.
type StoreId = usize;

struct WaitQueue {
    queues: WaitQueues,
    key: (StoreId, Interest),
    waiters: Arc<Mutex<Waiters>>,
    _watch: Task<()>,
}

struct Waiters {
    /// The keys have not changed after this revision, as far as the watch has come.
    changed: Revision,
    /// By their tickets, which are in the order of arrival.
    by_ticket: BTreeMap<u64, Waiter>,
    next_ticket: u64,
    turn: Option<Turn>,
    turn_began: Arc<Notify>,
}

/// The right of one command to be tried.
struct Turn {
    ticket: u64,
    is_taken: bool,
    checks: u32,
}

struct Waiter {
    command: Bytes,
    /// See [`Blocked::digest`].
    digest: Option<Vec<u8>>,
    /// At this revision it was rejected, or would have been.
    rejected: Revision,
    /// Whether it has to be tried even though no key has changed.
    is_due: bool,
    /// Whether it has lost a turn. It gets no other until it has been tried.
    is_late: bool,
    wake: Arc<Notify>,
}

/// The place of a command in a queue. Dropping it passes the turn on.
pub(super) struct Place {
    queue: Arc<WaitQueue>,
    ticket: u64,
    wake: Arc<Notify>,
}

impl WaitQueues {
    /// Puts a rejected command at the end of its queue.
    pub(super) fn join(
        &self,
        store: &SharedStore,
        clock: &SharedClock,
        command: &Bytes,
        blocked: &Blocked,
    ) -> Place {
        let key = (store_id(store), blocked.interest.clone());
        let rejected = Revision(blocked.revision);
        let mut directory = self.0.lock();
        let queue = directory.by_interest.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let waiters = Arc::new(Mutex::new(Waiters::new(rejected)));
            let watch = Watch {
                store: Arc::clone(store),
                clock: Arc::clone(clock),
                interest: blocked.interest.clone(),
                waiters: Arc::clone(&waiters),
            };
            let watch = spawn(watch.run(rejected));
            Arc::new(WaitQueue { queues: self.clone(), key: key.clone(), waiters, _watch: watch })
        });
        directory.by_command.insert((key.0, command.clone()), Arc::downgrade(&queue));
        directory.by_interest.insert(key, Arc::downgrade(&queue));
        drop(directory);
        queue.push(Waiter {
            command: command.clone(),
            digest: blocked.digest.clone(),
            rejected,
            is_due: false,
            is_late: false,
            wake: Arc::default(),
        })
    }

    /// Puts a command behind an equal one that sleeps, which saves it a rejection of its own.
    pub(super) fn join_equal(&self, store: &SharedStore, command: &Bytes) -> Option<Place> {
        let queue = self.0.lock().by_command.get(&(store_id(store), command.clone()))?.upgrade()?;
        let waiter = {
            let waiters = queue.waiters.lock();
            // While a queue is being worked off, a newcomer would only wait for its turn.
            if waiters.turn.is_some() {
                return None;
            }
            let equal = waiters.by_ticket.values().find(|waiter| waiter.command == command)?;
            Waiter {
                command: command.clone(),
                digest: equal.digest.clone(),
                is_late: false,
                wake: Arc::default(),
                ..*equal
            }
        };
        Some(queue.push(waiter))
    }
}

fn store_id(store: &SharedStore) -> StoreId {
    Arc::as_ptr(store).addr()
}

impl WaitQueue {
    fn push(self: Arc<Self>, waiter: Waiter) -> Place {
        let wake = Arc::clone(&waiter.wake);
        let mut waiters = self.waiters.lock();
        let ticket = waiters.next_ticket;
        waiters.next_ticket += 1;
        waiters.by_ticket.insert(ticket, waiter);
        waiters.wake_next();
        drop(waiters);
        Place { queue: self, ticket, wake }
    }
}

impl Drop for WaitQueue {
    fn drop(&mut self) {
        let queues = &mut self.queues.0.lock().by_interest;
        // A new queue may have taken its place already.
        if queues.get(&self.key).is_some_and(|queue| queue.strong_count() == 0) {
            queues.remove(&self.key);
        }
    }
}

impl Place {
    /// Waits until the command is to be tried again.
    pub(super) async fn turn(&self) {
        self.wake.notified().await;
        if let Some(turn) = &mut self.queue.waiters.lock().turn {
            turn.is_taken |= turn.ticket == self.ticket;
        }
    }

    /// Ends the turn after another rejection. `None` if the command now belongs in another queue.
    pub(super) fn keep(self, command: &Bytes, blocked: &Blocked) -> Option<Self> {
        if self.queue.key.1 != blocked.interest {
            return None;
        }
        let rejected = Revision(blocked.revision);
        let mut waiters = self.queue.waiters.lock();
        for waiter in waiters.by_ticket.values_mut() {
            if waiter.command == command {
                waiter.digest.clone_from(&blocked.digest);
                waiter.rejected = rejected;
                waiter.is_due = false;
            } else if blocked.digest.is_some() && waiter.digest == blocked.digest {
                waiter.rejected = waiter.rejected.max(rejected);
            }
        }
        waiters.by_ticket.entry(self.ticket).and_modify(|waiter| waiter.is_late = false);
        waiters.end_turn(self.ticket);
        drop(waiters);
        Some(self)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut waiters = self.queue.waiters.lock();
        let Some(Waiter { command, .. }) = waiters.by_ticket.remove(&self.ticket) else { return };
        waiters.end_turn(self.ticket);
        let was_last = waiters.by_ticket.values().all(|waiter| waiter.command != command);
        drop(waiters);
        if was_last {
            self.queue.queues.0.lock().by_command.remove(&(self.queue.key.0, command));
        }
    }
}

impl Waiters {
    fn new(changed: Revision) -> Self {
        Self {
            changed,
            by_ticket: BTreeMap::new(),
            next_ticket: 0,
            turn: None,
            turn_began: Arc::default(),
        }
    }

    /// Wakes the first command that may no longer be rejected, unless one has the turn.
    fn wake_next(&mut self) {
        let is_next =
            |waiter: &Waiter| !waiter.is_late && (waiter.is_due || waiter.rejected < self.changed);
        if self.turn.is_none()
            && let Some((&ticket, waiter)) = self.by_ticket.iter().find(|(_, it)| is_next(it))
        {
            waiter.wake.notify_one();
            self.turn = Some(Turn { ticket, is_taken: false, checks: 0 });
            self.turn_began.notify_one();
        }
    }

    fn end_turn(&mut self, ticket: u64) {
        self.turn.take_if(|turn| turn.ticket == ticket);
        self.wake_next();
    }

    /// Passes the turn on if it has lasted too long. Returns whether any command has the turn.
    fn check_turn(&mut self) -> bool {
        let Some(turn) = &mut self.turn else { return false };
        turn.checks += 1;
        if turn.checks > if turn.is_taken { MAX_TURN_CHECKS } else { 1 } {
            let ticket = turn.ticket;
            self.by_ticket.entry(ticket).and_modify(|waiter| waiter.is_late = true);
            self.end_turn(ticket);
        }
        self.turn.is_some()
    }

    fn note_change(&mut self, revision: Revision) {
        self.changed = self.changed.max(revision);
        self.wake_next();
    }

    fn retry_all(&mut self) {
        for waiter in self.by_ticket.values_mut() {
            waiter.is_due = true;
        }
        self.wake_next();
    }
}

/// Tells a queue of the changes that its commands wait for.
struct Watch {
    store: SharedStore,
    clock: SharedClock,
    interest: Interest,
    waiters: Arc<Mutex<Waiters>>,
}

impl Watch {
    async fn run(self, after: Revision) {
        futures::join!(self.follow_keys(after), self.follow_time(), self.limit_turns());
    }

    async fn limit_turns(&self) {
        let began = Arc::clone(&self.waiters.lock().turn_began);
        loop {
            self.clock.sleep(TURN_CHECK_INTERVAL).await;
            if !self.waiters.lock().check_turn() {
                began.notified().await;
            }
        }
    }

    async fn follow_keys(&self, mut after: Revision) {
        loop {
            if let Err(error) = self.watch(after).await {
                tracing::debug!(%error, "cannot watch what waiting commands have read");
            }
            self.clock.sleep(RETRY_INTERVAL).await;
            after = self.store.status().revision;
            // If the store has failed for good, the commands report why.
            let mut waiters = self.waiters.lock();
            waiters.note_change(after);
            waiters.retry_all();
        }
    }

    async fn watch(&self, after: Revision) -> Result<(), Error> {
        let mut batches = stream::empty().boxed();
        for (start, end) in &self.interest.spans {
            let range = KeyRange::Span(start.clone().into(), end.clone().into());
            let watch = self.store.watch(WatchRequest::new(range).from(after.next())).await?;
            let end = stream::iter([Err(Error::unavailable("the watch has ended"))]);
            // `SelectAll` polls in the order of waking, which a simulation cannot replay.
            batches = stream::select(batches, watch.chain(end)).boxed();
        }
        while let Some(batch) = batches.next().await {
            if let Some(last) = batch?.events.last() {
                self.waiters.lock().note_change(last.kv.mod_revision);
            }
        }
        Ok(())
    }

    async fn follow_time(&self) {
        if !self.interest.time {
            return;
        }
        loop {
            self.clock.sleep(RETRY_INTERVAL).await;
            self.waiters.lock().retry_all();
        }
    }
}
