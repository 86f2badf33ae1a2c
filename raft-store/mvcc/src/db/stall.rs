//! Waiting for RocksDB, and detecting when waiting is pointless.
//!
//! RocksDB delays writes, and finally stops them, until enough files have been flushed and
//! compacted. If that background work failed for lack of disk space, writers and flushes would hang
//! until somebody frees some, longer than any client waits. This module fails them instead, so that
//! the member stops with a reason.

use super::rocks::failed;
use crate::Error;
use rocksdb::properties::{
    ACTUAL_DELAYED_WRITE_RATE, BACKGROUND_ERRORS, IS_WRITE_STOPPED, NUM_RUNNING_COMPACTIONS,
    NUM_RUNNING_FLUSHES,
};
use rocksdb::{CStrLike, DB};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

/// Interval between checks of RocksDB's state.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Number of consecutive checks with something waiting, an earlier failure and no background work
/// running after which RocksDB has given up: one second.
const MAX_IDLE_POLLS: u32 = 500;
/// Number of failures during one wait after which waiting is pointless: RocksDB retries some kinds
/// of work every second without end.
const MAX_FAILURES: u64 = 3;

/// The operation that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waiting {
    /// A write. It may be delayed, and counts as blocked only while writes are stopped.
    Write,
    /// A flush, which blocks until it is complete.
    Flush,
}

impl Waiting {
    fn name(self) -> &'static str {
        match self {
            Self::Write => "write",
            Self::Flush => "flush",
        }
    }
}

/// Whether RocksDB delays writes or has stopped them.
pub(super) fn is_held_up(db: &DB) -> bool {
    let is_set = |name| number(db, name).unwrap_or_default() > 0;
    is_set(ACTUAL_DELAYED_WRITE_RATE) || is_set(IS_WRITE_STOPPED)
}

/// The state of RocksDB during one wait.
#[derive(Debug, Default)]
struct Stall {
    idle: u32,
    /// Number of background errors before the wait.
    failures: Option<u64>,
}

impl Stall {
    /// Whether waiting is pointless; counts only checks at which the operation is blocked.
    fn is_stuck(&mut self, db: &DB, what: Waiting) -> Result<bool, Error> {
        let held_up = what == Waiting::Flush || number(db, IS_WRITE_STOPPED)? > 0;
        let failures = number(db, BACKGROUND_ERRORS)?;
        let before = *self.failures.get_or_insert(failures);
        let works = number(db, NUM_RUNNING_FLUSHES)? + number(db, NUM_RUNNING_COMPACTIONS)? > 0;
        self.idle = if held_up && failures > 0 && !works { self.idle + 1 } else { 0 };
        Ok(self.idle >= MAX_IDLE_POLLS || held_up && failures - before >= MAX_FAILURES)
    }
}

/// Runs an operation that waits for RocksDB, and aborts it if RocksDB has given up. The database is
/// unusable after that.
///
/// # Errors
/// Those of the operation, or RocksDB has given up.
pub(super) fn watched(
    db: &DB,
    what: Waiting,
    work: impl FnOnce() -> Result<(), Error>,
) -> Result<(), Error> {
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        let watcher = scope.spawn(|| watch(db, what, &done));
        let worked = work();
        done.store(true, Ordering::Release);
        watcher.thread().unpark();
        match watcher.join() {
            Ok(true) => Err(gave_up(what.name())),
            _ => worked,
        }
    })
}

/// Watches RocksDB until the operation is done; returns `true` if RocksDB has given up before that.
fn watch(db: &DB, what: Waiting, done: &AtomicBool) -> bool {
    let mut stall = Stall::default();
    while !done.load(Ordering::Acquire) {
        thread::park_timeout(POLL_INTERVAL);
        if stall.is_stuck(db, what).unwrap_or_default() {
            // This ends the blocked operation with an error.
            db.cancel_all_background_work(false);
            return true;
        }
    }
    false
}

fn gave_up(operation: &'static str) -> Error {
    let reason = "a flush or compaction has failed and is not retried; see its file LOG, free some \
                  space if the disk is full, and restart the member";
    Error::Database { operation, reason: reason.to_owned() }
}

pub(super) fn number(db: &DB, name: impl CStrLike) -> Result<u64, Error> {
    let found = db.property_int_value(name).map_err(failed("report its status"))?;
    Ok(found.unwrap_or_default())
}
