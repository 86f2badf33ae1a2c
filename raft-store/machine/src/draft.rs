//! A command in progress, without its types: its writes, its time and its first failure.
//!
//! Invariant: the time that a command has seen is stored with its effects, so no later command sees
//! an earlier one, whichever member leads. Only a reset sets it back.

use crate::apply::Registered;
use crate::overlay::Overlay;
use crate::pace::MachineTime;
use crate::reset::{Origin, Reset};
use crate::schema::Catalog;
use crate::source::{Source, Writes};
use crate::tables::Accessed;
use crate::time::Timestamp;
use crate::wire::{Kind, Outcome};
use quorate_types::limits::{MAX_REQUEST_BYTES, MAX_TXN_OPS};
use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;

/// A command is ended by a panic after this many writes have failed.
const MAX_FAILED_WRITES: usize = 1000;

pub(crate) struct Draft<'a> {
    pub(crate) machine: &'a Registered,
    /// The active version of the machine.
    pub(crate) version: u32,
    pub(crate) overlay: Overlay<'a>,
    pub(crate) accessed: Accessed,
    time: OnceCell<MachineTime>,
    catalog: RefCell<Option<Rc<Catalog>>>,
    failure: OnceCell<Outcome>,
    failed_writes: Cell<usize>,
    /// The failure for a key that an unfinished unique index could not check. It counts unless `is_mending` is set.
    unchecked_key: OnceCell<Outcome>,
    is_mending: Cell<bool>,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(source: &'a dyn Source, machine: &'a Registered, version: u32) -> Self {
        Self {
            machine,
            version,
            overlay: Overlay::new(source),
            accessed: Accessed::default(),
            time: OnceCell::new(),
            catalog: RefCell::new(None),
            failure: OnceCell::new(),
            failed_writes: Cell::new(0),
            unchecked_key: OnceCell::new(),
            is_mending: Cell::new(false),
        }
    }

    /// The command's time, for the application to see.
    pub(crate) fn now(&self) -> Timestamp {
        self.require_leader();
        self.store_time();
        self.time()
    }

    /// The command's time, without storing it.
    pub(crate) fn time(&self) -> Timestamp {
        self.machine_time().time
    }

    /// The same, and whether it is ahead of the leader's clock.
    pub(crate) fn machine_time(&self) -> MachineTime {
        *self
            .time
            .get_or_init(|| self.overlay.time_after(&self.machine.keys.time, self.stored_time()))
    }

    pub(crate) fn store_time(&self) {
        let own = self.machine_time();
        let stored = self.stored_time();
        // In a step of maintenance, a call of the application may have stored a later one.
        if own != stored && own.time >= stored.time {
            self.overlay.write(self.machine.keys.time.clone(), Some(own.encode()));
        }
    }

    pub(crate) fn stored_time(&self) -> MachineTime {
        MachineTime::decode(self.overlay.get(&self.machine.keys.time).unwrap_or_default())
    }

    /// What is recorded with a delay that the command sets.
    pub(crate) fn origin(&self) -> Origin {
        let resets = Reset::read(&self.overlay, &self.machine.keys).count;
        Origin { time: self.time(), resets, is_delay: true }
    }

    /// Fails a command that is in the log; see [`crate::replay`].
    pub(crate) fn require_leader(&self) {
        if !self.overlay.runs_on_leader() {
            let reason = "tables, timers and the time need cluster version 6: upgrade all members";
            self.fail(Outcome::new(Kind::NotReady, reason));
        }
    }

    /// Returns an error while commands have to wait for a migration.
    pub(crate) fn check_blocking_migrations(&self) -> Result<(), Outcome> {
        let schema = &self.machine.schema;
        if !schema.has_blocking_migrations() {
            return Ok(());
        }
        self.catalog().check_blocking_migrations(schema, self.version)
    }

    /// The catalog, brought in line with the schema of this release.
    pub(crate) fn catalog(&self) -> Rc<Catalog> {
        let load = || {
            let stored = self.overlay.get(&self.machine.keys.catalog);
            let mut catalog = self.check(Catalog::decode(stored.as_deref())).unwrap_or_default();
            if self.overlay.runs_on_leader() && catalog.reconcile(self) {
                self.overlay.write(self.machine.keys.catalog.clone(), Some(catalog.encode()));
            }
            Rc::new(catalog)
        };
        Rc::clone(self.catalog.borrow_mut().get_or_insert_with(load))
    }

    pub(crate) fn update_catalog(&self, update: impl FnOnce(&mut Catalog)) {
        let mut catalog = Catalog::clone(&self.catalog());
        update(&mut catalog);
        self.overlay.write(self.machine.keys.catalog.clone(), Some(catalog.encode()));
        self.catalog.replace(Some(Rc::new(catalog)));
    }

    /// Makes the command end with this outcome and without effect, unless it has failed before.
    pub(crate) fn fail(&self, outcome: Outcome) {
        self.failure.get_or_init(|| outcome);
    }

    /// Fails the command if there is an error.
    pub(crate) fn check<T>(&self, result: Result<T, Outcome>) -> Option<T> {
        result.map_err(|outcome| self.fail(outcome)).ok()
    }

    /// Whether the command may write on. If not, it has failed. This bounds the memory of a command at twice the limits; the
    /// exact limits apply to its final writes, which later deletions may still shrink.
    pub(crate) fn admit_write(&self) -> bool {
        if self.overlay.written_keys() <= 2 * MAX_TXN_OPS
            && self.overlay.written_bytes() <= 2 * MAX_REQUEST_BYTES
        {
            return true;
        }
        let reason =
            format!("the command writes more than {MAX_TXN_OPS} keys or {MAX_REQUEST_BYTES} bytes");
        self.fail(Outcome::new(Kind::InvalidInput, reason));
        self.count_failed_write();
        false
    }

    /// Ends a loop that waits for a write to take effect, which would hang the leader. The
    /// command's outcome is still its first failure.
    pub(crate) fn count_failed_write(&self) {
        self.failed_writes.update(|count| count + 1);
        // Where a panic aborts the process, it would do more harm than the loop.
        if cfg!(panic = "unwind") {
            assert!(self.failed_writes.get() < MAX_FAILED_WRITES, "its writes keep failing");
        }
    }

    /// Fails the command in the end, unless it turns out to [mend](Self::mark_as_mending) rows.
    pub(crate) fn note_unchecked_key(&self, outcome: Outcome) {
        self.unchecked_key.get_or_init(|| outcome);
    }

    /// Lets the command add keys to unfinished unique indexes, because their builds may depend on its writes.
    pub(crate) fn mark_as_mending(&self) {
        self.is_mending.set(true);
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }

    /// The writes, or the first failure.
    pub(crate) fn finish(self) -> Result<Writes, Outcome> {
        let unchecked_key =
            if self.is_mending.get() { None } else { self.unchecked_key.into_inner() };
        let failure = self.failure.into_inner().or(unchecked_key).or(self.accessed.into_failure());
        failure.map_or(Ok(self.overlay.into_writes()), Err)
    }
}
