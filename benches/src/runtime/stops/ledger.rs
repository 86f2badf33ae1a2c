//! What the bench knows from the events of all processes.

use super::event::Event;
use crate::runtime::harness::Role;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How many failed commands are shown with their errors.
const SHOWN_FAILURES: usize = 20;

#[derive(Default)]
pub(super) struct Ledger {
    /// By slot, for the processes that have started.
    pub(super) roles: BTreeMap<usize, Role>,
    /// The slot of each shard that has an owner.
    pub(super) owners: BTreeMap<u32, usize>,
    /// When a role or an owner has last changed.
    pub(super) changed: Option<Instant>,
    pub(super) writes: Writes,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Writes {
    pub(super) all: usize,
    pub(super) failed: usize,
    /// The longest time for which one of the processes had no command acknowledged.
    pub(super) longest_pause: Duration,
}

impl Ledger {
    pub(super) fn record(&mut self, slot: usize, event: Event) {
        match event {
            Event::Executed { error, pause } => return self.writes.record(slot, error, pause),
            Event::Became(role) => _ = self.roles.insert(slot, role),
            Event::Acquired(shard) => _ = self.owners.insert(shard, slot),
            // The next owner's event may have been read first.
            Event::Released(shard) => self.owners.retain(|key, at| (*key, *at) != (shard, slot)),
        }
        self.changed = Some(Instant::now());
    }

    /// The process in this slot has ended.
    pub(super) fn forget(&mut self, slot: usize) {
        self.roles.remove(&slot);
        self.owners.retain(|_, owner| *owner != slot);
    }
}

impl Writes {
    fn record(&mut self, slot: usize, error: Option<String>, pause: Duration) {
        self.all += 1;
        self.longest_pause = self.longest_pause.max(pause);
        if let Some(error) = error {
            self.failed += 1;
            if self.failed <= SHOWN_FAILURES {
                eprintln!("a command of process {slot} has failed: {error}");
            }
        }
    }
}
