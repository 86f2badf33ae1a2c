//! Revisions that are too large to be copied for each watch stream.

use quorate_member::{Charge, ReadBudget};
use quorate_seams::sync::Mutex;
use quorate_store::Event;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// Events that count against the budget of readers while any stream is sending them.
#[derive(Debug)]
pub(crate) struct LargeRevision {
    pub(crate) events: Arc<[Event]>,
    _charge: Charge,
}

/// The large revisions that are being sent, by the address of their events.
#[derive(Debug, Default)]
pub(crate) struct LargeRevisions(Mutex<HashMap<usize, Weak<LargeRevision>>>);

impl LargeRevisions {
    /// Charges events once, however many streams share them.
    pub(crate) fn hold(
        &self,
        events: Arc<[Event]>,
        bytes: usize,
        budget: &ReadBudget,
    ) -> Arc<LargeRevision> {
        let (mut held, address) = (self.0.lock(), events.as_ptr().addr());
        if let Some(known) = held.get(&address).and_then(Weak::upgrade) {
            return known;
        }
        if held.len() == held.capacity() {
            held.retain(|_, revision| revision.strong_count() > 0);
        }
        let charge = budget.charge(bytes + size_of_val(&*events));
        let revision = Arc::new(LargeRevision { events, _charge: charge });
        held.insert(address, Arc::downgrade(&revision));
        revision
    }
}
