//! The work queue: a deduplicating delay queue as a pure state machine, to which time is passed.
//!
//! Invariants: a key is processed by at most one worker at a time; if it is added meanwhile, however often,
//! it is processed once more afterwards; no key is processed before it is due, nor while it pauses; ready keys are
//! processed in the order in which they became ready. Memory is bounded by the number of distinct keys.
//!
//! ```
//! use quorate_workqueue::queue::{Outcome, WorkQueue};
//! use quorate_seams::Monotonic;
//! let (mut queue, now) = (WorkQueue::default(), Monotonic::default());
//! queue.add("a");
//! queue.add("a");
//! assert_eq!(queue.pop(now), Some("a"));
//! queue.add("a"); // while it is processed: it is not returned a second time …
//! assert_eq!(queue.pop(now), None);
//! queue.finish(&"a", now, Outcome::Done, 0); // … until that has ended
//! assert_eq!(queue.pop(now), Some("a"));
//! ```

use quorate_seams::{Backoff, Monotonic};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The outcome of processing a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Success. The key is not processed again until it is added.
    Done,
    /// Success. The key is processed again after this time at the latest.
    After(Duration),
    /// Failure. The key is processed again after its back-off, or as soon as it is added.
    Failed,
}

/// When a key is processed next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Wait {
    #[default]
    Never,
    Until(Monotonic),
    Ready,
}

#[derive(Clone, Copy, Debug, Default)]
struct KeyState {
    running: bool,
    wait: Wait,
    failures: u32,
    /// Until when it is not processed again, even if it is added.
    pause: Option<Monotonic>,
}

/// The queue. See the [module](self) for its guarantees.
#[derive(Clone, Debug)]
pub struct WorkQueue<K> {
    keys: BTreeMap<K, KeyState>,
    /// With the time since which each is ready.
    ready: VecDeque<(K, Monotonic)>,
    delayed: BTreeSet<(Monotonic, K)>,
    backoff: Backoff,
    /// The time that was passed last.
    now: Monotonic,
    /// How many keys have become ready since [`WorkQueue::take_adds`].
    adds: u64,
}

impl<K> Default for WorkQueue<K> {
    fn default() -> Self {
        Self {
            keys: BTreeMap::new(),
            ready: VecDeque::new(),
            delayed: BTreeSet::new(),
            backoff: Backoff::default(),
            now: Monotonic::default(),
            adds: 0,
        }
    }
}

impl<K: Ord + Clone> WorkQueue<K> {
    /// An empty queue with a back-off.
    #[must_use]
    pub fn new(backoff: Backoff) -> Self {
        Self { backoff, ..Self::default() }
    }

    /// Makes a key ready now. A key that is being processed is processed again afterwards.
    pub fn add(&mut self, key: K) {
        let state = self.keys.entry(key.clone()).or_default();
        if let Some(until) = state.pause {
            return self.add_at(key, until);
        }
        if let Wait::Until(due) = state.wait {
            self.delayed.remove(&(due, key.clone()));
        }
        if state.wait != Wait::Ready && !state.running {
            self.ready.push_back((key, self.now));
            self.adds += 1;
        }
        state.wait = Wait::Ready;
    }

    /// Like [`WorkQueue::add`], with the time from which the key waits for a worker.
    pub(crate) fn add_timed(&mut self, key: K, now: Monotonic) {
        self.now = now;
        self.add(key);
    }

    /// Makes a key ready at a time; the earliest of several times counts.
    pub fn add_at(&mut self, key: K, due: Monotonic) {
        let state = self.keys.entry(key.clone()).or_default();
        let due = state.pause.map_or(due, |until| until.max(due));
        match state.wait {
            Wait::Ready => return,
            Wait::Until(earlier) if earlier <= due => return,
            Wait::Until(later) => {
                self.delayed.remove(&(later, key.clone()));
            }
            Wait::Never => {}
        }
        state.wait = Wait::Until(due);
        if !state.running {
            self.delayed.insert((due, key));
        }
    }

    /// Returns the next ready key, which then counts as being processed.
    pub fn pop(&mut self, now: Monotonic) -> Option<K> {
        self.pop_timed(now).map(|(key, _)| key)
    }

    /// Like [`WorkQueue::pop`], with the time for which the key has been ready.
    pub(crate) fn pop_timed(&mut self, now: Monotonic) -> Option<(K, Duration)> {
        self.now = now;
        self.promote(now);
        let (key, since) = self.ready.pop_front()?;
        let state = self.keys.entry(key.clone()).or_default();
        state.running = true;
        state.wait = Wait::Never;
        state.pause = None;
        Some((key, now - since))
    }

    /// Lets a key that is being processed pause afterwards: it is not processed again before this time, however
    /// often it is added. Call it before [`WorkQueue::finish`].
    pub fn pause(&mut self, key: &K, until: Monotonic) {
        if let Some(state) = self.keys.get_mut(key) {
            state.pause = Some(until);
        }
    }

    /// Ends the processing of a key. `jitter` is any random number; it spreads the back-off.
    pub fn finish(&mut self, key: &K, now: Monotonic, outcome: Outcome, jitter: u64) {
        let Some(state) = self.keys.get_mut(key) else { return };
        self.now = now;
        state.running = false;
        state.failures = match outcome {
            Outcome::Failed => state.failures.saturating_add(1),
            Outcome::Done | Outcome::After(_) => 0,
        };
        let failures = state.failures;
        let pause = state.pause;
        // Keys that were added during the processing enter the lists only now.
        match std::mem::take(&mut state.wait) {
            Wait::Ready => self.add(key.clone()),
            Wait::Until(due) => self.add_at(key.clone(), due),
            Wait::Never => {}
        }
        match outcome {
            Outcome::Done => {}
            Outcome::After(delay) => self.add_at(key.clone(), now + delay),
            Outcome::Failed => {
                self.add_at(key.clone(), now + self.backoff.delay(failures, jitter));
            }
        }
        if self.keys.get(key).is_some_and(|state| state.wait == Wait::Never) {
            match pause {
                Some(until) => {
                    self.delayed.insert((until, key.clone()));
                }
                None => {
                    self.keys.remove(key);
                }
            }
        }
    }

    /// When [`WorkQueue::pop`] will next return a key; `None` if no key waits.
    #[must_use]
    pub fn next_due(&self, now: Monotonic) -> Option<Monotonic> {
        if !self.ready.is_empty() {
            return Some(now);
        }
        self.delayed.first().map(|(due, _)| *due)
    }

    /// How often a key has failed in a row.
    #[must_use]
    pub fn failures(&self, key: &K) -> u32 {
        self.keys.get(key).map_or(0, |state| state.failures)
    }

    /// Number of keys that are ready.
    #[must_use]
    pub fn depth(&self) -> usize {
        self.ready.len()
    }

    /// Number of keys that are ready, delayed or being processed.
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether no key is ready, delayed or being processed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// How many keys have become ready since the last call.
    pub(crate) fn take_adds(&mut self) -> u64 {
        std::mem::take(&mut self.adds)
    }

    fn promote(&mut self, now: Monotonic) {
        while let Some((due, _)) = self.delayed.first()
            && *due <= now
            && let Some((due, key)) = self.delayed.pop_first()
        {
            let Some(state) = self.keys.get_mut(&key) else { continue };
            match state.wait {
                Wait::Until(wanted) if wanted == due => {
                    state.wait = Wait::Ready;
                    self.ready.push_back((key, due));
                    self.adds += 1;
                }
                // The pause is over, and the key was not added meanwhile.
                Wait::Never if !state.running => {
                    self.keys.remove(&key);
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests;
