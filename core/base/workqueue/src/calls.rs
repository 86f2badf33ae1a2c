//! The calls in progress and those that have failed: when another may begin, and which changes end a back-off. Pure.
//!
//! A call that notes its failure in the status must not wake itself by that. Its write may arrive before or after it ends,
//! so changes are held back while it runs.

use quorate_seams::Monotonic;
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::time::Duration;

/// After this time a call leaves its worker to other keys, unless the application has set the number of workers.
pub const STUCK_AFTER: Duration = Duration::from_secs(10);
/// The most calls that do so.
const MAX_STUCK: usize = 256;
/// The most changes that are held back for one call. Further ones wake its key.
const MAX_HELD: usize = 1024;

#[derive(Debug)]
pub(crate) struct Calls<K> {
    running: BTreeMap<K, (Monotonic, Vec<Wake>)>,
    failed: BTreeMap<K, Known>,
}

/// A change that concerns a key.
#[derive(Clone, Copy, Debug)]
pub struct Wake {
    revision: Revision,
    is_own_status: bool,
}

impl Wake {
    /// A change at this revision.
    #[must_use]
    pub fn at(revision: Revision) -> Self {
        Self { revision, is_own_status: false }
    }

    /// A change of nothing but the status of the key's own object.
    #[must_use]
    pub fn of_status(revision: Revision) -> Self {
        Self { revision, is_own_status: true }
    }
}

/// The changes that are no news to a failed call.
#[derive(Debug)]
pub struct Known {
    /// All up to its snapshot.
    seen: Revision,
    /// Its writes through its context.
    written: Vec<Revision>,
    /// Those to the status of its object up to here, which it may have made through a handle or a client.
    status_until: Revision,
}

impl Known {
    /// For a call with a snapshot at `seen`, and writes at these revisions.
    #[must_use]
    pub fn new(seen: Revision, written: Vec<Revision>) -> Self {
        Self { seen, written, status_until: seen }
    }

    /// Adds each [`Wake::of_status`] up to a revision.
    pub fn add_status_until(&mut self, revision: Revision) {
        self.status_until = revision;
    }

    fn is_news(&self, Wake { revision, is_own_status }: Wake) -> bool {
        let is_echo =
            self.written.contains(&revision) || (is_own_status && revision <= self.status_until);
        revision > self.seen && !is_echo
    }
}

impl<K: Ord + Clone> Calls<K> {
    pub(crate) fn new() -> Self {
        Self { running: BTreeMap::new(), failed: BTreeMap::new() }
    }

    pub(crate) fn begin(&mut self, key: &K, now: Monotonic) {
        self.failed.remove(key);
        self.running.insert(key.clone(), (now, Vec::new()));
    }

    /// Whether a change makes a key ready.
    pub(crate) fn wakes(&mut self, key: &K, wake: impl Fn() -> Wake) -> bool {
        match self.running.get_mut(key) {
            Some((_, held)) if held.len() < MAX_HELD => {
                held.push(wake());
                false
            }
            _ => self.failed.get(key).is_none_or(|known| known.is_news(wake())),
        }
    }

    /// Ends a call, and returns whether a change that was held back makes its key ready.
    pub(crate) fn end(&mut self, key: &K, failure: Option<Known>) -> bool {
        let (_, held) = self.running.remove(key).unwrap_or_default();
        let is_woken =
            held.into_iter().any(|wake| failure.as_ref().is_none_or(|known| known.is_news(wake)));
        self.failed.extend(failure.map(|known| (key.clone(), known)));
        is_woken
    }

    /// From when on a worker is free; `None` if a call has to end first.
    pub(crate) fn free_at(&self, workers: usize, is_limit_strict: bool) -> Option<Monotonic> {
        let Some(excess) = self.running.len().checked_sub(workers) else {
            return Some(Monotonic::default());
        };
        (!is_limit_strict && excess < MAX_STUCK).then(|| {
            let mut starts: Vec<Monotonic> =
                self.running.values().map(|(start, _)| *start).collect();
            *starts.select_nth_unstable(excess).1 + STUCK_AFTER
        })
    }
}
