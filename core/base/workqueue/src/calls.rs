//! The calls in progress and those that have failed: when another may begin, and which changes end a back-off. Pure.
//!
//! A call that notes its failure in the status must not wake itself by that. Its write may arrive before or after it ends,
//! so changes are held back while it runs.

use crate::CacheChange;
use quorate_resources::{Metadata, Object};
use quorate_seams::Monotonic;
use quorate_types::{ObjectKey, Revision};
use std::collections::BTreeMap;
use std::time::Duration;

/// After this time a call leaves its worker to other keys, unless the application has set the number of workers.
pub(super) const STUCK_AFTER: Duration = Duration::from_secs(10);
/// The most calls that do so.
const MAX_STUCK: usize = 256;
/// The most changes that are held back for one call. Further ones wake its key.
const MAX_HELD: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct Calls {
    running: BTreeMap<ObjectKey, (Monotonic, Vec<Wake>)>,
    failed: BTreeMap<ObjectKey, Known>,
}

/// A change that concerns a key.
#[derive(Clone, Copy, Debug)]
struct Wake {
    revision: Revision,
    is_own_status: bool,
}

/// The changes that are no news to a failed call.
#[derive(Debug)]
pub(super) struct Known {
    /// All up to its snapshot.
    pub(super) seen: Revision,
    /// Its writes through its context.
    pub(super) written: Vec<Revision>,
    /// Those to the status of its object up to here, which it may have made through a handle or a client.
    pub(super) status_until: Revision,
}

impl Known {
    fn is_news(&self, Wake { revision, is_own_status }: Wake) -> bool {
        let is_echo =
            self.written.contains(&revision) || (is_own_status && revision <= self.status_until);
        revision > self.seen && !is_echo
    }
}

impl Calls {
    pub(super) fn begin(&mut self, key: &ObjectKey, now: Monotonic) {
        self.failed.remove(key);
        self.running.insert(key.clone(), (now, Vec::new()));
    }

    /// Whether a change makes a key ready.
    pub(super) fn wakes(&mut self, key: &ObjectKey, change: &CacheChange) -> bool {
        let wake = || {
            let versions =
                change.old.as_deref().zip(change.new.as_deref()).filter(|_| change.key == *key);
            Wake {
                revision: change.revision,
                is_own_status: versions.is_some_and(only_status_differs),
            }
        };
        match self.running.get_mut(key) {
            Some((_, held)) if held.len() < MAX_HELD => {
                held.push(wake());
                false
            }
            _ => self.failed.get(key).is_none_or(|known| known.is_news(wake())),
        }
    }

    /// Ends a call, and returns whether a change that was held back makes its key ready.
    pub(super) fn end(&mut self, key: &ObjectKey, failure: Option<Known>) -> bool {
        let (_, held) = self.running.remove(key).unwrap_or_default();
        let is_woken =
            held.into_iter().any(|wake| failure.as_ref().is_none_or(|known| known.is_news(wake)));
        self.failed.extend(failure.map(|known| (key.clone(), known)));
        is_woken
    }

    /// From when on a worker is free; `None` if a call has to end first.
    pub(super) fn free_at(&self, workers: usize, is_limit_strict: bool) -> Option<Monotonic> {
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

fn only_status_differs((old, new): (&Object, &Object)) -> bool {
    fn watched(it: &Metadata) -> impl PartialEq + '_ {
        (
            &it.uid,
            &it.labels,
            &it.annotations,
            &it.finalizers,
            &it.owner_references,
            &it.deletion_timestamp,
        )
    }
    let mut names = old.body.keys().chain(new.body.keys());
    watched(&old.metadata) == watched(&new.metadata)
        && names.all(|name| name == "status" || old.body.get(name) == new.body.get(name))
}
