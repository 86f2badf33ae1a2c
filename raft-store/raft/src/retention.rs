//! Purges the log, so that neither its size on disk nor the time of a restart grows without limit.
//!
//! Place: replaces openraft's own rule, which counts only entries, although one entry may carry a
//! thousand commands.
//!
//! Invariant: only entries that the state holds durably are purged; the log store checks that.

use crate::types::Raft;
use openraft::async_runtime::WatchReceiver;
use quorate_log::RaftLog;
use quorate_seams::{SharedClock, timeout};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// How often to check whether there is anything to purge.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Limits for the size of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Bytes of log after which the state is made durable, so that the log before that point can be
    /// purged.
    pub snapshot_bytes: u64,
    /// Bytes of entries that stay in the log for members that lag behind; a member that lags
    /// further receives a snapshot. More stays until the state has been made durable.
    pub keep_bytes: u64,
}

impl Default for Retention {
    /// 64 MiB and 128 MiB: half a million small writes, a few seconds at full speed.
    fn default() -> Self {
        Self { snapshot_bytes: 64 << 20, keep_bytes: 128 << 20 }
    }
}

/// Purges the log as long as the member runs. openraft's own rule is switched off, because the two
/// would reset each other's purge positions.
pub(crate) async fn drive(
    raft: Raft,
    log: RaftLog,
    clock: SharedClock,
    made_durable: Arc<Notify>,
    keep_entries: u64,
    retention: Retention,
) {
    let mut durable = log.stats().bytes;
    let found = ends(&raft).0;
    let mut looked_at = None;
    loop {
        if timeout(&*clock, POLL_INTERVAL, made_durable.notified()).await.is_some() {
            // openraft learns of the snapshot a moment later.
            let _ =
                timeout(&*clock, POLL_INTERVAL, newer_snapshot(&raft, looked_at.or(found))).await;
        }
        let mut stopped = false;
        let (snapshot, purged) = ends(&raft);
        if let Some(snapshot) = snapshot.filter(|at| looked_at != Some(*at)) {
            looked_at = Some(snapshot);
            let beyond = log.beyond(retention.keep_bytes).map(|index| index.0);
            if let Some(upto) = purgeable(snapshot, purged, keep_entries, beyond) {
                stopped |= raft.trigger().purge_log(upto).await.is_err();
            }
        }
        let written = log.stats().bytes;
        if written.saturating_sub(durable) >= retention.snapshot_bytes {
            durable = written;
            stopped |= raft.trigger().snapshot().await.is_err();
        }
        if stopped {
            return;
        }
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
