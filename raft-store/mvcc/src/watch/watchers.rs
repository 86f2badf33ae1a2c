//! The positions of all watchers, and which watchers a change concerns.
//!
//! Invariants: a watcher for which nothing is due has received everything up to the published
//! revision. Only changes in its range wake it, so the cost of a change depends only on the number
//! of its watchers. The watchers of a set share one waker: the set is woken once, and receives the
//! list of watchers for which something is due. One watcher of a set can stand for several watches,
//! see [`Watchers::merge`].

use super::interests::Interests;
use quorate_store::{KeyRange, WatchRequest};
use quorate_types::Revision;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasherDefault, Hasher};
use std::task::{Poll, Waker};

/// A map keyed by ids that are assigned here in sequence, so no client can choose them to collide.
/// Its iteration order is the same in every process.
pub(crate) type ById<T> = HashMap<u64, T, BuildHasherDefault<IdHasher>>;

/// A hasher that spreads consecutive ids.
#[derive(Debug, Default)]
pub(crate) struct IdHasher(u64);

impl Hasher for IdHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64(u64::from(*byte)));
    }

    fn write_u64(&mut self, number: u64) {
        // An odd number close to 2^64 divided by the golden ratio.
        self.0 = (self.0 ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

/// All watchers of a ring.
#[derive(Debug, Default)]
pub(crate) struct Watchers {
    last_id: u64,
    /// Number of watches behind all watchers.
    watches: usize,
    states: ById<WatcherState>,
    interests: Interests,
    sets: Sets,
}

/// The revisions that may concern a watcher, from the first to the last; those two do concern it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Due {
    pub(crate) first: Revision,
    pub(crate) last: Revision,
}

impl Due {
    /// What remains of it for a watcher that has received everything before `next`.
    pub(crate) fn from(self, next: Revision) -> Option<Self> {
        (self.last >= next).then(|| Self { first: self.first.max(next), ..self })
    }
}

/// A watcher of a set and what is due for it; `None` if it cannot continue.
pub(crate) type DueWatcher = (u64, Option<Due>);

#[derive(Debug)]
struct WatcherState {
    /// Earlier revisions do not concern the watcher.
    next: Revision,
    /// `None` while nothing concerns it, or since its set has taken it over.
    due: Option<Due>,
    /// The state was replaced by one that does not continue what the watcher has received.
    broken: bool,
    wakes: Wakes,
    /// Number of watches behind this watcher.
    watches: usize,
}

/// What to wake for a watcher.
#[derive(Debug)]
enum Wakes {
    Itself(Option<Waker>),
    Set(u64),
}

type Sets = BTreeMap<u64, SetOfWatchers>;

#[derive(Debug, Default)]
struct SetOfWatchers {
    /// Watchers for which something is due, in the order in which that happened.
    due: Vec<u64>,
    waker: Option<Waker>,
}

impl WatcherState {
    /// Records that these revisions may concern the watcher.
    fn touch(&mut self, id: u64, due: Due, sets: &mut Sets, wakers: &mut Vec<Waker>) {
        let Some(due) = due.from(self.next) else { return };
        match &mut self.due {
            Some(known) => known.last = known.last.max(due.last),
            None => {
                self.due = Some(due);
                self.notify(id, sets, wakers);
            }
        }
    }

    fn notify(&mut self, id: u64, sets: &mut Sets, wakers: &mut Vec<Waker>) {
        match &mut self.wakes {
            Wakes::Itself(waker) => wakers.extend(waker.take()),
            Wakes::Set(set) => {
                if let Some(set) = sets.get_mut(set) {
                    set.due.push(id);
                    wakers.extend(set.waker.take());
                }
            }
        }
    }
}

/// The range for which a watcher is woken: all keys if it wants progress reports.
pub(crate) fn interest(request: &WatchRequest) -> KeyRange {
    if request.progress { KeyRange::all() } else { request.range.clone() }
}

impl Watchers {
    /// Adds a watcher that needs everything from `next` on, while `last` is the published revision.
    pub(crate) fn join(&mut self, range: &KeyRange, next: Revision, last: Revision) -> u64 {
        self.take_in(range, next, last, Wakes::Itself(None))
    }

    /// As [`Watchers::join`], for a watcher of a set.
    pub(crate) fn join_set(
        &mut self,
        set: u64,
        range: &KeyRange,
        next: Revision,
        last: Revision,
    ) -> u64 {
        let id = self.take_in(range, next, last, Wakes::Set(set));
        if next <= last
            && let Some(set) = self.sets.get_mut(&set)
        {
            set.due.push(id);
        }
        id
    }

    fn take_in(&mut self, range: &KeyRange, next: Revision, last: Revision, wakes: Wakes) -> u64 {
        self.last_id += 1;
        self.interests.add(self.last_id, range);
        let due = Due { first: next, last }.from(next);
        let state = WatcherState { next, due, broken: false, wakes, watches: 1 };
        self.states.insert(self.last_id, state);
        self.watches += 1;
        self.last_id
    }

    /// Removes a watcher; returns its waker, which must not be dropped under a lock.
    pub(crate) fn leave(&mut self, watcher: u64, range: &KeyRange) -> Option<Waker> {
        self.interests.remove(watcher, range);
        let WatcherState { watches, wakes, .. } = self.states.remove(&watcher)?;
        self.watches -= watches;
        match wakes {
            Wakes::Itself(waker) => waker,
            Wakes::Set(_) => None,
        }
    }

    /// Moves the watches behind a watcher to another one of the same set, and removes it. Both must
    /// have the same range and position, and must want the same from now on.
    pub(crate) fn merge(&mut self, watcher: u64, range: &KeyRange, into: u64) {
        self.interests.remove(watcher, range);
        let watches = self.states.remove(&watcher).map_or(0, |state| state.watches);
        match self.states.get_mut(&into) {
            Some(into) => into.watches += watches,
            None => self.watches -= watches,
        }
    }

    /// Records that one of several watches behind a watcher has ended.
    pub(crate) fn remove_watch(&mut self, watcher: u64) {
        if let Some(state) = self.states.get_mut(&watcher) {
            state.watches -= 1;
            self.watches -= 1;
        }
    }

    /// Creates a set without watchers.
    pub(crate) fn open_set(&mut self) -> u64 {
        self.last_id += 1;
        self.sets.insert(self.last_id, SetOfWatchers::default());
        self.last_id
    }

    /// Removes a set whose watchers have left; returns its waker, as [`Watchers::leave`].
    pub(crate) fn close_set(&mut self, set: u64) -> Option<Waker> {
        self.sets.remove(&set)?.waker
    }

    /// Number of open watches.
    pub(crate) fn count(&self) -> usize {
        self.watches
    }

    /// Records the change of a key, and collects the wakers of the watchers that it concerns.
    pub(crate) fn changed(&mut self, key: &[u8], revision: Revision, wakers: &mut Vec<Waker>) {
        let Self { states, interests, sets, .. } = self;
        let due = Due { first: revision, last: revision };
        interests.of(key, |id| {
            if let Some(state) = states.get_mut(&id) {
                state.touch(id, due, sets, wakers);
            }
        });
    }

    /// Records that the state was replaced by one that continues it: anything after `last` and up
    /// to `now` may have changed.
    pub(crate) fn continued(&mut self, last: Revision, now: Revision) -> Vec<Waker> {
        let mut wakers = Vec::new();
        for (id, state) in &mut self.states {
            state.touch(*id, Due { first: last.next(), last: now }, &mut self.sets, &mut wakers);
        }
        wakers
    }

    /// Records that the state was replaced by an older one: no watcher can continue.
    pub(crate) fn broken(&mut self) -> Vec<Waker> {
        let mut wakers = Vec::new();
        for (id, state) in &mut self.states {
            state.broken = true;
            state.notify(*id, &mut self.sets, &mut wakers);
        }
        wakers
    }

    /// The first revision to read for a watcher that has received everything before `next`; `None`
    /// if the watcher cannot continue. While nothing is due, stores `waker` and hands back the
    /// previous one in its place.
    pub(crate) fn poll(
        &mut self,
        watcher: u64,
        next: Revision,
        waker: &mut Option<Waker>,
    ) -> Poll<Option<Revision>> {
        let state = self.states.get_mut(&watcher).filter(|state| !state.broken);
        let Some(state) = state else { return Poll::Ready(None) };
        state.next = next;
        state.due = state.due.and_then(|due| due.from(next));
        if let Some(due) = state.due {
            return Poll::Ready(Some(due.first));
        }
        if let Wakes::Itself(own) = &mut state.wakes {
            std::mem::swap(own, waker);
        }
        Poll::Pending
    }

    /// Takes over the watchers of a set for which something is due; later changes make them due
    /// again. If there are none and a `waker` is given, stores it and hands back the previous one
    /// in its place.
    pub(crate) fn take_due(&mut self, set: u64, waker: &mut Option<Waker>) -> Vec<DueWatcher> {
        let Self { states, sets, .. } = self;
        let Some(set) = sets.get_mut(&set) else { return Vec::new() };
        if set.due.is_empty() && waker.is_some() {
            std::mem::swap(&mut set.waker, waker);
        }
        let due_watchers = set.due.drain(..).filter_map(|id| {
            // It may have left since.
            let state = states.get_mut(&id)?;
            if state.broken {
                return Some((id, None));
            }
            state.due.take().map(|due| (id, Some(due)))
        });
        due_watchers.collect()
    }

    /// The revision up to which a watcher has received everything, if it has received everything
    /// before `next`.
    pub(crate) fn delivered(&self, watcher: u64, next: Revision, last: Revision) -> Revision {
        let due = self.states.get(&watcher).and_then(|state| state.due?.from(next));
        due.map_or(last, |due| due.first.prev())
    }
}
