//! A ring buffer of recent revisions, limited in events and bytes.

use super::waking::wake;
use super::watchers::{DueWatcher, Watchers};
use super::{Published, Pulled};
use quorate_seams::bug;
use quorate_seams::sync::Mutex;
use quorate_store::{Error as Refusal, Event, KeyRange};
use quorate_types::Revision;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

/// Bytes that an event takes besides its keys and values.
const EVENT_OVERHEAD: usize = 160;

/// The newest revisions, without a gap up to the published one, and the watchers that wait for the
/// next.
#[derive(Debug)]
pub(crate) struct Ring {
    recent: Mutex<Recent>,
    most_events: usize,
    most_bytes: usize,
}

#[derive(Debug, Default)]
struct Recent {
    revisions: VecDeque<(Published, usize)>,
    /// The published revision: the last one in the ring, unless the ring is empty.
    last: Revision,
    events: usize,
    bytes: usize,
    watchers: Watchers,
    /// The member is stopping; nothing more is published.
    closed: bool,
}

impl Ring {
    pub(crate) fn new(last: Revision, most_events: usize, most_bytes: usize) -> Self {
        let recent = Mutex::new(Recent { last, ..Recent::default() });
        Self { recent, most_events, most_bytes }
    }

    /// Adds the revisions after the published one, and wakes the watchers that they concern.
    pub(crate) fn publish(&self, revisions: Vec<(Revision, Vec<Event>)>) {
        let Some((last, _)) = revisions.last() else { return };
        let mut wakers = Vec::new();
        let mut recent = self.recent.lock();
        if recent.watchers.count() == 0 {
            drop(recent);
            return self.pass_over(*last);
        }
        for (revision, events) in revisions {
            debug_assert_eq!(revision, recent.last.next(), "revisions are dense");
            for event in &events {
                recent.watchers.changed(&event.kv.key, revision, &mut wakers);
            }
            recent.push(Published::new(revision, events));
        }
        recent.shrink(self.most_events, self.most_bytes);
        let several = recent.revisions.len() > 1 && recent.last.0 % 16 == 0;
        drop(recent);
        if several && bug("watch-loses-a-wakeup") {
            return;
        }
        wake(wakers);
    }

    /// Publishes the revisions up to `last` without their changes, because there were no watchers.
    /// A watcher that has joined since then reads the history.
    pub(crate) fn pass_over(&self, last: Revision) {
        let mut recent = self.recent.lock();
        let published = recent.last;
        let before = recent.forget(last);
        let wakers = recent.watchers.continued(published, last);
        drop(recent);
        drop(before);
        wake(wakers);
    }

    /// Restarts at the revision of a state that replaces this one. If the new state is older,
    /// watchers end with an error; otherwise they continue from its history.
    pub(crate) fn replace(&self, last: Revision) {
        let mut recent = self.recent.lock();
        let before = recent.last;
        let mut watchers = std::mem::take(&mut recent.watchers);
        let wakers =
            if last < before { watchers.broken() } else { watchers.continued(before, last) };
        *recent = Recent { last, watchers, closed: recent.closed, ..Recent::default() };
        drop(recent);
        wake(wakers);
    }

    /// Ends all watchers.
    pub(crate) fn close(&self) {
        let wakers = {
            let mut recent = self.recent.lock();
            recent.closed = true;
            recent.watchers.broken()
        };
        wake(wakers);
    }

    /// Number of open watches.
    pub(crate) fn watchers(&self) -> usize {
        self.recent.lock().watchers.count()
    }

    /// The error with which a watcher ends.
    fn end(&self) -> Refusal {
        let closed = self.recent.lock().closed;
        Refusal::unavailable(if closed {
            "the member has stopped"
        } else {
            "the member's state was replaced by an older one"
        })
    }

    /// Adds a watcher that starts at the revision `from`, or at the next one for
    /// [`Revision::NONE`].
    pub(crate) fn join(self: &Arc<Self>, interest: KeyRange, from: Revision) -> Cursor {
        let mut recent = self.recent.lock();
        let last = recent.last;
        let next = if from == Revision::NONE { last.next() } else { from };
        let watcher = recent.watchers.join(&interest, next, last);
        drop(recent);
        Cursor { ring: Arc::clone(self), watcher, interest, next, read_up_to: Revision::NONE }
    }

    /// Adds a set of watchers that are woken together.
    pub(crate) fn join_set(self: &Arc<Self>) -> SetCursor {
        SetCursor { ring: Arc::clone(self), set: self.recent.lock().watchers.open_set() }
    }

    /// At most `most` revisions from `next` on; `None` if the ring starts after `next`.
    pub(crate) fn since(&self, next: Revision, most: usize) -> Option<Pulled> {
        let recent = self.recent.lock();
        let first = recent
            .revisions
            .front()
            .map_or_else(|| recent.last.next(), |(first, _)| first.revision);
        let behind = bug("watch-ring-forgets-silently");
        let next = if behind { next.max(first) } else { next };
        let skip = usize::try_from(next.0.checked_sub(first.0)?).ok()?;
        let taken = recent.revisions.iter().skip(skip).take(most);
        let revisions: Vec<_> = taken.map(|(published, _)| published.clone()).collect();
        let complete = revisions.last().map_or(recent.last, |last| last.revision);
        Some(Pulled { revisions, complete })
    }
}

/// A watcher's cursor in the ring.
#[derive(Debug)]
pub(crate) struct Cursor {
    ring: Arc<Ring>,
    watcher: u64,
    interest: KeyRange,
    /// The first revision that the watcher has not read.
    next: Revision,
    /// The last revision that it has read.
    read_up_to: Revision,
}

impl Cursor {
    /// Waits until there is something for the watcher; returns the revision to read from.
    ///
    /// # Errors
    /// The state was replaced by one that does not continue what the watcher has received, or the
    /// member has stopped.
    pub(crate) async fn due(&self) -> Result<Revision, Refusal> {
        let due = poll_fn(|cx| {
            // The previous waker is dropped only after the lock is released.
            let mut waker = Some(cx.waker().clone());
            self.ring.recent.lock().watchers.poll(self.watcher, self.next, &mut waker)
        });
        due.await.ok_or_else(|| self.ring.end())
    }

    /// Records that the watcher has read everything up to a revision.
    pub(crate) fn mark_read(&mut self, complete: Revision) {
        self.read_up_to = complete;
        self.next = complete.next();
    }

    /// The revision up to which the watcher has received everything that concerns it.
    pub(crate) fn delivered(&self) -> Revision {
        let recent = self.ring.recent.lock();
        let delivered = recent.watchers.delivered(self.watcher, self.next, recent.last);
        // What it has read from the history may not have been published yet.
        delivered.max(self.read_up_to)
    }
}

impl Drop for Cursor {
    fn drop(&mut self) {
        let waker = self.ring.recent.lock().watchers.leave(self.watcher, &self.interest);
        drop(waker);
    }
}

/// The cursors of a set of watchers in the ring.
#[derive(Debug)]
pub(crate) struct SetCursor {
    ring: Arc<Ring>,
    set: u64,
}

impl SetCursor {
    /// Adds a watcher that needs everything from `next` on; returns its id.
    pub(crate) fn join(&self, interest: &KeyRange, next: Revision) -> u64 {
        let mut recent = self.ring.recent.lock();
        let last = recent.last;
        recent.watchers.join_set(self.set, interest, next, last)
    }

    /// Removes a watcher.
    pub(crate) fn leave(&self, watcher: u64, interest: &KeyRange) {
        // A watcher of a set has no waker of its own.
        self.ring.recent.lock().watchers.leave(watcher, interest);
    }

    /// Records that one of several watches behind a watcher has ended.
    pub(crate) fn remove_watch(&self, watcher: u64) {
        self.ring.recent.lock().watchers.remove_watch(watcher);
    }

    /// Moves the watches behind a watcher to another one; see [`Watchers::merge`].
    pub(crate) fn merge(&self, watcher: u64, interest: &KeyRange, into: u64) {
        self.ring.recent.lock().watchers.merge(watcher, interest, into);
    }

    /// Waits until something is due for some of the watchers, and takes them over.
    pub(crate) async fn due(&self) -> Vec<DueWatcher> {
        poll_fn(|cx| {
            // The previous waker is dropped only after the lock is released.
            let mut waker = Some(cx.waker().clone());
            let due_watchers = self.ring.recent.lock().watchers.take_due(self.set, &mut waker);
            if due_watchers.is_empty() { Poll::Pending } else { Poll::Ready(due_watchers) }
        })
        .await
    }

    /// Takes over the watchers for which something is due now. If there are none, every watcher
    /// that has read what was due before has received everything up to the returned revision.
    pub(crate) fn due_now(&self) -> (Vec<DueWatcher>, Revision) {
        let mut recent = self.ring.recent.lock();
        let due_watchers = recent.watchers.take_due(self.set, &mut None);
        (due_watchers, recent.last)
    }

    /// The error with which a watcher ends.
    pub(crate) fn end(&self) -> Refusal {
        self.ring.end()
    }
}

impl Drop for SetCursor {
    fn drop(&mut self) {
        let waker = self.ring.recent.lock().watchers.close_set(self.set);
        drop(waker);
    }
}

impl Recent {
    /// Empties the ring and sets the published revision to `last`; returns the removed revisions.
    fn forget(&mut self, last: Revision) -> VecDeque<(Published, usize)> {
        (self.last, self.events, self.bytes) = (last, 0, 0);
        std::mem::take(&mut self.revisions)
    }

    fn push(&mut self, published: Published) {
        let bytes = published.events.whole().iter().map(size).sum();
        self.last = published.revision;
        self.events += published.events.whole().len();
        self.bytes += bytes;
        self.revisions.push_back((published, bytes));
    }

    fn shrink(&mut self, most_events: usize, most_bytes: usize) {
        while (self.events > most_events || self.bytes > most_bytes)
            && let Some((published, bytes)) = self.revisions.pop_front()
        {
            self.events -= published.events.whole().len();
            self.bytes -= bytes;
        }
    }
}

fn size(event: &Event) -> usize {
    let previous = event.prev_kv.as_ref().map_or(0, |kv| kv.value.len());
    EVENT_OVERHEAD + event.kv.key.len() + event.kv.value.len() + previous
}
