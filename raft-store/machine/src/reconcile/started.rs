//! The reconcilers that run in this process.

use bytes::Bytes;
use quorate_seams::sync::Mutex;
use quorate_store::SharedStore;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

/// Those of one machine.
#[derive(Default)]
pub(crate) struct Started(Mutex<Vec<Weak<Entry>>>);

/// One reconciler, for as long as this exists.
pub(super) struct Entry {
    name: &'static str,
    store: SharedStore,
    /// The prefix of its tombstones, unless it ignores removals.
    prefix: Option<Bytes>,
    /// The tombstones that it has dealt with, and that another reconciler of the same name has not.
    done: Mutex<BTreeMap<Bytes, Bytes>>,
}

impl Started {
    pub(crate) fn names(&self) -> BTreeSet<&'static str> {
        self.live().iter().map(|entry| entry.name).collect()
    }

    pub(super) fn add(
        &self,
        name: &'static str,
        store: SharedStore,
        prefix: Option<Bytes>,
    ) -> Arc<Entry> {
        let entry = Arc::new(Entry { name, store, prefix, done: Mutex::default() });
        let mut all = self.0.lock();
        all.retain(|entry| entry.strong_count() > 0);
        all.push(Arc::downgrade(&entry));
        entry
    }

    /// Notes that a reconciler has dealt with a tombstone. Returns whether all that share the tombstone have.
    pub(super) fn finish(&self, own: &Entry, tombstone: &Bytes, value: &Bytes) -> bool {
        let mut sharing = self.live();
        sharing.retain(|other| other.prefix == own.prefix && Arc::ptr_eq(&other.store, &own.store));
        own.done.lock().insert(tombstone.clone(), value.clone());
        sharing.iter().all(|entry| entry.done.lock().get(tombstone) == Some(value))
    }

    /// Follows the deletion of a tombstone.
    pub(super) fn forget(&self, tombstone: &Bytes) {
        for entry in self.live() {
            entry.done.lock().remove(tombstone);
        }
    }

    fn live(&self) -> Vec<Arc<Entry>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}
