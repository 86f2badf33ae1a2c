//! Back-pressure on the log. Its backlog is the part that cannot be purged, because the state does
//! not hold it durably yet.
//!
//! The log store reports what it appends, and [`crate::consensus::retention`] decides whether the backlog is
//! full. While it is, a leader holds writes in [`crate::proposals`], and a follower refuses entries
//! in [`crate::consensus::inbound`], which makes it lag like a member that is down.
//!
//! Invariant: a full backlog waits for nothing but this member's own state. It is full only while
//! it begins with a committed entry, and applying and flushing such entries takes no further one.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::Notify;

#[derive(Debug)]
pub(crate) struct Backlog {
    /// Bytes after which the backlog is measured again.
    step: u64,
    appended: AtomicU64,
    grown: Notify,
    full: AtomicBool,
    relieved: Notify,
}

impl Backlog {
    /// An empty backlog that reports its growth every `step` bytes.
    pub(crate) fn new(step: u64) -> Self {
        Self {
            step: step.max(1),
            appended: AtomicU64::new(0),
            grown: Notify::new(),
            full: AtomicBool::new(false),
            relieved: Notify::new(),
        }
    }

    /// Records that entries of this size are appended.
    pub(crate) fn append(&self, bytes: u64) {
        let before = self.appended.fetch_add(bytes, Ordering::Relaxed);
        if before % self.step + bytes >= self.step {
            self.grown.notify_one();
        }
    }

    /// Waits until the log has grown by another step. For one task.
    pub(crate) async fn grown(&self) {
        self.grown.notified().await;
    }

    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    pub(crate) fn set_full(&self, full: bool) {
        if self.full.swap(full, Ordering::Relaxed) && !full {
            self.relieved.notify_waiters();
        }
    }

    /// Waits until the backlog is not full. Cancellation safe.
    pub(crate) async fn room(&self) {
        loop {
            let relieved = self.relieved.notified();
            if !self.is_full() {
                return;
            }
            relieved.await;
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
