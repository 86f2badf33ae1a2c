//! A ring buffer of recent revisions, limited in events and bytes.

use super::catch_up::CatchUp;
use super::page::{Changes, PART_BYTES, Page};
use super::part::{Part, size};
use super::waking::wake;
use super::watchers::{Due, DueWatcher, Watchers};
use super::{replaced, stopped};
use quorate_seams::bug;
use quorate_seams::sync::Mutex;
use quorate_store::{Error as Refusal, Event, KeyRange, WatchRequest};
use quorate_types::Revision;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

/// A page is full with this many events, or with its share of the ring.
const PAGE_EVENTS: usize = 128;
const LEAST_PAGES: usize = 8;
/// Most pages that a watcher searches at once.
const PART_PAGES: usize = 32;

/// The newest revisions, without a gap up to the published one, and the watchers that wait for the
/// next.
#[derive(Debug)]
pub(crate) struct Ring {
    recent: Mutex<Recent>,
    most_events: usize,
    most_bytes: usize,
    /// Serves the watchers that have fallen behind.
    pub(crate) catch_up: Arc<CatchUp>,
}

#[derive(Debug, Default)]
struct Recent {
    pages: Pages,
    /// The published revision: the last one in the ring, unless the ring is empty.
    last: Revision,
    /// The same at the last call of [`Ring::evict_old`].
    old: Revision,
    watchers: Watchers,
    /// Whether a change has woken a watcher since the last call of [`Ring::has_woken_watchers`].
    has_woken: bool,
    /// The member is stopping; nothing more is published.
    closed: bool,
}

#[derive(Debug, Default)]
struct Pages {
    full: VecDeque<Arc<Page>>,
    open: Page,
    events: usize,
    bytes: usize,
}

impl Ring {
    pub(crate) fn new(last: Revision, most_events: usize, most_bytes: usize) -> Self {
        let recent = Mutex::new(Recent { last, ..Recent::default() });
        Self { recent, most_events, most_bytes, catch_up: Arc::default() }
    }

    /// Adds the revisions after the published one, and wakes the watchers that they concern.
    pub(crate) fn publish(&self, revisions: Vec<(Revision, Vec<Event>)>) {
        let (Some(&(first, _)), Some(&(last, _))) = (revisions.first(), revisions.last()) else {
            return;
        };
        let keys = revisions.iter().flat_map(|(revision, events)| {
            events.iter().map(move |event| (&event.kv.key[..], *revision))
        });
        let mut keys = Vec::from_iter(keys);
        keys.sort_unstable();
        let mut recent = self.recent.lock();
        debug_assert_eq!(first, recent.last.next(), "revisions are dense");
        recent.last = last;
        let wakers = recent.watchers.changed(&keys, Due { first, last });
        recent.has_woken |= !wakers.is_empty();
        for (revision, events) in revisions {
            self.push(&mut recent.pages, Changes::new(revision, events));
        }
        let evicted = self.shrink(&mut recent.pages, Revision::NONE);
        drop(recent);
        if !(last.0 % 16 == 0 && bug("watch-loses-a-wakeup")) {
            wake(wakers);
        }
        drop(evicted);
    }

    pub(crate) fn has_woken_watchers(&self) -> bool {
        std::mem::take(&mut self.recent.lock().has_woken)
    }

    fn push(&self, pages: &mut Pages, changes: Changes) {
        let (events, bytes) = (changes.events.len(), size(&changes.events));
        pages.events += events;
        pages.bytes += bytes;
        let open = &mut pages.open;
        open.events += events;
        open.bytes += bytes;
        open.revisions.push(changes);
        if open.events >= PAGE_EVENTS.min(self.most_events / LEAST_PAGES)
            || open.bytes >= self.most_bytes / LEAST_PAGES
        {
            pages.full.push_back(Arc::new(std::mem::take(open)));
        }
    }

    /// Evicts the pages that were full at the last call already. A watcher that still needs them
    /// reads the history.
    pub(crate) fn evict_old(&self) {
        let mut recent = self.recent.lock();
        let last = recent.last;
        let old = std::mem::replace(&mut recent.old, last);
        let evicted = self.shrink(&mut recent.pages, old);
        drop(recent);
        drop(evicted);
    }

    /// Takes out the pages that end at `old` or before, and those beyond the limits.
    fn shrink(&self, pages: &mut Pages, old: Revision) -> Vec<Arc<Page>> {
        let mut evicted = Vec::new();
        while (pages.events > self.most_events
            || pages.bytes > self.most_bytes
            || pages.full.front().is_some_and(|page| page.last() <= old))
            && let Some(page) = pages.full.pop_front()
        {
            pages.events -= page.events;
            pages.bytes -= page.bytes;
            evicted.push(page);
        }
        evicted
    }

    /// Publishes the revisions up to `last` without their changes: watchers read those from the
    /// history. If `last` is before the published revision, they end with an error.
    pub(crate) fn pass_over(&self, last: Revision) {
        let mut recent = self.recent.lock();
        let before = std::mem::replace(&mut recent.last, last);
        let evicted = std::mem::take(&mut recent.pages);
        let watchers = &mut recent.watchers;
        let wakers =
            if last < before { watchers.broken() } else { watchers.continued(before, last) };
        drop(recent);
        drop(evicted);
        wake(wakers);
    }

    /// Restarts at the revision of a state that has replaced this one.
    pub(crate) fn replace(&self, last: Revision) {
        self.catch_up.invalidate();
        self.pass_over(last);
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

    /// Adds a set of watchers that are woken together.
    pub(super) fn join_set(self: &Arc<Self>) -> SetCursor {
        SetCursor { ring: Arc::clone(self), set: self.recent.lock().watchers.open_set() }
    }

    /// The beginning of what is due for a watcher; `None` if the ring does not have it.
    pub(super) fn read(&self, request: &WatchRequest, due: Due) -> Option<Part> {
        let recent = self.recent.lock();
        let Pages { full, open, .. } = &recent.pages;
        let oldest = full.front().map_or(open, |page| &**page).revisions.first()?.revision;
        let due = if bug("watch-ring-forgets-silently") { due.from(oldest)? } else { due };
        if due.first < oldest || due.last > recent.last {
            return None;
        }
        let mut part = Part::default();
        if full.back().is_none_or(|page| page.last() < due.first) {
            open.walk(request, due, &mut part);
            return Some(part);
        }
        let [first, last] =
            [due.first, due.last].map(|at| full.partition_point(|it| it.last() < at));
        let pages =
            Vec::from_iter(full.range(first..).take(PART_PAGES.min(last + 1 - first)).cloned());
        drop(recent);
        for page in pages {
            if part.bytes < PART_BYTES {
                page.search(request, due, &mut part);
            }
        }
        Some(part)
    }
}

/// The cursors of a set of watchers in the ring.
#[derive(Debug)]
pub(super) struct SetCursor {
    pub(super) ring: Arc<Ring>,
    set: u64,
}

impl SetCursor {
    /// Adds a watcher that needs everything from `start` on; returns its id.
    pub(super) fn join(&self, interest: &KeyRange, start: Revision) -> Result<u64, Refusal> {
        let mut recent = self.ring.recent.lock();
        let last = recent.last;
        if recent.closed {
            return Err(stopped());
        }
        Ok(recent.watchers.join(self.set, interest, start, last))
    }

    /// Removes a watcher.
    pub(super) fn leave(&self, watcher: u64, interest: &KeyRange) {
        self.ring.recent.lock().watchers.leave(watcher, interest);
    }

    /// Records that one of several watches behind a watcher has ended.
    pub(super) fn remove_watch(&self, watcher: u64) {
        self.ring.recent.lock().watchers.remove_watch(watcher);
    }

    /// Moves the watches behind a watcher to another one; see [`Watchers::merge`].
    pub(super) fn merge(&self, watcher: u64, interest: &KeyRange, into: u64) {
        self.ring.recent.lock().watchers.merge(watcher, interest, into);
    }

    /// Takes over the watchers for which something is due up to the returned revision.
    pub(super) fn take_due(&self) -> (Vec<DueWatcher>, Revision) {
        let mut recent = self.ring.recent.lock();
        (recent.watchers.take_due(self.set), recent.last)
    }

    /// Has the set woken when something is due or the revision `alarm` is published. Returns
    /// `false` if that is so already.
    pub(super) fn park(&self, waker: &Waker, alarm: Option<Revision>) -> bool {
        // The previous waker is dropped only after the lock is released.
        let mut waker = Some(waker.clone());
        let mut recent = self.ring.recent.lock();
        alarm.is_none_or(|alarm| alarm > recent.last)
            && recent.watchers.park(self.set, &mut waker, alarm)
    }

    /// The error with which a watcher ends.
    pub(super) fn end(&self) -> Refusal {
        if self.ring.recent.lock().closed { stopped() } else { replaced() }
    }
}

impl Drop for SetCursor {
    fn drop(&mut self) {
        let waker = self.ring.recent.lock().watchers.close_set(self.set);
        drop(waker);
    }
}
