//! Purges the log, so that neither its size on disk nor the time of a restart grows without limit.
//!
//! This replaces openraft's own rule, which counts only entries, although one entry may carry a
//! thousand commands. It also measures the [`crate::backlog`], for when the state does not keep up.
//!
//! Invariant: only entries that the state holds durably are purged; the log store checks that.

use crate::backlog::Backlog;
use crate::network::Network;
use crate::node::Raft;
use crate::options::Retention;
use openraft::async_runtime::WatchReceiver;
use quorate_log::RaftLog;
use quorate_seams::{Monotonic, SharedClock};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Notify;

/// How often to check whether there is anything to purge.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The same while the backlog is full.
const FULL_POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The backlog at which a leader holds writes, in multiples of [`Retention::snapshot_bytes`].
const LEADER_BACKLOG: u64 = 4;
/// The backlog at which a follower refuses entries. Larger, so that with equal disks the leader
/// slows down first, and no follower falls behind.
const FOLLOWER_BACKLOG: u64 = 8;
/// How far a follower may lag and still hold up a purge, in multiples of the log's usual size.
const FOLLOWER_LAG: u64 = 2;

impl Retention {
    /// An empty backlog that is measured four times between two flushes.
    pub(crate) fn backlog(self) -> Backlog {
        Backlog::new(self.snapshot_bytes / 4)
    }
}

/// Purges the log as long as the member runs. openraft's own rule is switched off, because the two
/// would reset each other's purge positions.
pub(crate) async fn drive(
    raft: Raft,
    network: Arc<Network>,
    clock: SharedClock,
    made_durable: Arc<Notify>,
    backlog: Arc<Backlog>,
    keep_entries: u64,
    retention: Retention,
) {
    let (log, mut purging) = (&network.log, None);
    // The bytes that the log had written when the last flush was requested, and the next one.
    let (mut durable, mut requested) = (log.stats().bytes, None);
    let (mut known, mut looked_at) = (ends(&raft).0, None);
    let (mut flushed, mut warn_at) = (false, None);
    loop {
        let interval = if backlog.is_full() { FULL_POLL_INTERVAL } else { POLL_INTERVAL };
        flushed = tokio::select! {
            biased;
            () = newer_snapshot(&raft, known), if flushed => false,
            () = made_durable.notified() => {
                // openraft learns of the snapshot a moment later.
                flushed = true;
                continue;
            }
            () = backlog.grown() => flushed,
            () = clock.tick(interval) => false,
        };
        let mut stopped = raft.metrics().borrow_watched().running_state.is_err();
        let (snapshot, purged) = ends(&raft);
        if snapshot != known {
            (known, durable) = (snapshot, requested.take().unwrap_or(durable));
        }
        if let Some(snapshot) = snapshot.filter(|at| looked_at != Some(*at)) {
            looked_at = Some(snapshot);
            let beyond = log.beyond(retention.keep_bytes).map(|index| index.0);
            if let Some(upto) = purgeable(snapshot, purged, keep_entries, beyond) {
                purging = purging.max(Some(upto));
                stopped |= raft.trigger().purge_log(upto).await.is_err();
            }
        }
        let lag = retention.keep_bytes.saturating_add(retention.snapshot_bytes);
        let overdue =
            log.beyond(lag.saturating_mul(FOLLOWER_LAG)).map(|index| index.0).min(purging);
        network.overdue.store(overdue.map_or(0, |last| last + 1), Ordering::Relaxed);
        let (leads, applied) = progress(&raft);
        let due = due(log, retention, leads);
        let is_full = due > snapshot;
        warn_of_stall(&mut warn_at, (backlog.is_full(), is_full), clock.now());
        backlog.set_full(is_full);
        let written = log.stats().bytes;
        let is_time = written.saturating_sub(durable) >= retention.snapshot_bytes;
        // Repeated until there is a snapshot: openraft drops a request while it builds one.
        if applied > snapshot && (is_time || is_full && applied >= due) {
            requested = requested.or(Some(written));
            stopped |= raft.trigger().snapshot().await.is_err();
        }
        if stopped {
            // Releases the held writes, so that they fail with the reason for the stop.
            return backlog.set_full(false);
        }
    }
}

/// The last entry that the state must hold durably before the log may grow. It is committed, so
/// this member needs no further entry to apply it.
fn due(log: &RaftLog, retention: Retention, leads: bool) -> Option<u64> {
    let times = if leads { LEADER_BACKLOG } else { FOLLOWER_BACKLOG };
    let beyond = log.beyond(retention.snapshot_bytes.saturating_mul(times));
    beyond.min(log.committed().map(|id| id.index)).map(|index| index.0)
}

/// Whether this member leads, and the last entry that it has applied.
fn progress(raft: &Raft) -> (bool, Option<u64>) {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    (metrics.state.is_leader(), metrics.last_applied.map(|id| id.index))
}

/// Logs once that the backlog has been full for a second: under load, a moment is usual.
fn warn_of_stall(warn_at: &mut Option<Monotonic>, (was, is): (bool, bool), now: Monotonic) {
    if was != is {
        *warn_at = is.then(|| now + POLL_INTERVAL);
    }
    if warn_at.take_if(|at| *at <= now).is_some() {
        tracing::warn!(
            "slow flush of the state: this member takes no writes until it ends; check the disk \
             of the data directory"
        );
    }
}

/// Waits until openraft reports another snapshot, or has ended.
async fn newer_snapshot(raft: &Raft, known: Option<u64>) {
    let mut metrics = raft.metrics();
    while ends(raft).0 == known && metrics.changed().await.is_ok() {}
}

/// The last entry that is durable in the state, and the last purged one.
fn ends(raft: &Raft) -> (Option<u64>, Option<u64>) {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    (metrics.snapshot.map(|id| id.index), metrics.purged.map(|id| id.index))
}

/// The last entry to purge, by the limit in entries or the one in bytes, if there is enough to
/// purge. `beyond` is the last entry that has more bytes after it than the limit.
fn purgeable(
    snapshot: u64,
    purged: Option<u64>,
    keep_entries: u64,
    beyond: Option<u64>,
) -> Option<u64> {
    let next = purged.map_or(0, |purged| purged + 1);
    let worth = next + (keep_entries / 16).max(1);
    let by_number = snapshot.checked_sub(keep_entries).filter(|upto| upto + 1 >= worth);
    let by_bytes = beyond.map(|beyond| beyond.min(snapshot)).filter(|upto| *upto >= next);
    by_number.max(by_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_durable_entries_beyond_a_retention_limit_are_purged() {
        assert_eq!(purgeable(100, None, 30, None), Some(70));
        assert_eq!(purgeable(100, None, 130, None), None);
        assert_eq!(purgeable(100, None, 130, Some(60)), Some(60));
        assert_eq!(purgeable(100, None, 30, Some(200)), Some(100), "what is durable, at most");
        assert_eq!(purgeable(100, Some(70), 30, Some(60)), None, "gone already");
        assert_eq!(purgeable(100, Some(10), 64, Some(13)), Some(36));
        assert_eq!(purgeable(100, Some(33), 64, None), None, "too few to be worth it");
        assert_eq!(purgeable(100, Some(60), 16_000, Some(62)), Some(62), "few, but large");
    }
}
