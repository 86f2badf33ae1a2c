//! When a replica set replaces ended pods, and when it is reconciled again.
//!
//! Measured with this process's monotonic clock, never by comparing timestamps of different
//! machines. The times restart after a change of leader.

use quorate_reconcile::Backoff;
use quorate_seams::Monotonic;
use std::time::Duration;

/// Back-off before ended pods are replaced. The first one is replaced at once.
const FAILED_POD_BACKOFF: Backoff =
    Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(120) };

/// After a call that has only written the status, the next one waits for this multiple of the
/// call's duration.
const STATUS_DELAY_FACTOR: u32 = 4;
/// The upper bound of that wait.
const MAX_STATUS_DELAY: Duration = Duration::from_millis(50);

/// The times of one replica set.
#[derive(Clone, Debug, Default)]
pub(super) struct Timing {
    replaced: u32,
    next_replacement: Monotonic,
    next_reconcile: Monotonic,
}

impl Timing {
    /// Whether ended pods may be replaced now; otherwise how long to wait.
    pub(super) fn may_replace(&self, now: Monotonic) -> Result<(), Duration> {
        let left = self.next_replacement - now;
        if left.is_zero() { Ok(()) } else { Err(left) }
    }

    /// Records that ended pods were replaced.
    pub(super) fn replaced(&mut self, now: Monotonic) {
        self.replaced = self.replaced.saturating_add(1);
        self.next_replacement = now + FAILED_POD_BACKOFF.ceiling(self.replaced);
    }

    /// Records a call that has only written the status. Without a pause, the status would be
    /// written for every few pods while thousands of them start, and the store would be busy with
    /// little else.
    pub(super) fn status_written(&mut self, begun: Monotonic, ended: Monotonic) {
        self.next_reconcile = ended + ((ended - begun) * STATUS_DELAY_FACTOR).min(MAX_STATUS_DELAY);
    }

    /// How long not to reconcile the set.
    pub(super) fn rest(&self, now: Monotonic) -> Option<Duration> {
        Some(self.next_reconcile - now).filter(|left| !left.is_zero())
    }

    /// Resets the back-off once all pods are ready: the next one that ends is replaced at once.
    pub(super) fn reset_backoff(&mut self) {
        self.replaced = 0;
        self.next_replacement = Monotonic::default();
    }
}
