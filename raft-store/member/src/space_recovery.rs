//! Automatic recovery of a state that has reached its quota ([`WhenFull::Recover`]).
//!
//! Most of a large state is history. Above three quarters of the quota, the older half of the
//! history is compacted and its space freed, whenever there is enough to gain. At the quota, all
//! history is compacted, and writers that would make the state grow wait for that. They are refused
//! only if it did not help, and until the state is an eighth below the quota. Always accepted are
//! deletions, transactions that do not make the keys grow, and small changes of existing keys:
//! heartbeats and status updates of a control plane, and deletion marks of pods.
//!
//! Invariants: none of this is part of the replicated state, so members that raise alarms instead
//! apply the same entries identically; an alarm raised by such a member is disarmed by the next
//! write on this one.
//!
//! [`WhenFull::Recover`]: crate::WhenFull::Recover

use crate::maintenance::StateMaintenance;
use crate::member_store::Inner;
use crate::reserve::is_essential;
use crate::space::Writer;
use quorate_mvcc::{AlarmKind, Command, Growth, Mvcc, Reply};
use quorate_raft::{Consensus, Flow};
use quorate_seams::{Monotonic, SharedClock, timeout};
use quorate_store::{Error, Txn, Unavailability};
use quorate_types::{MemberId, Revision};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// Interval between size checks if no writer requests one.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// After this time, any outdated data in a full state is worth freeing.
const RETRY_INTERVAL: Duration = Duration::from_secs(300);
/// Bytes by which a transaction may make existing keys grow in a full state.
const MAX_GROWTH_BYTES: u64 = 4096;
/// Changes visited in one step of a sweep; an apply waits for at most one step.
const SWEEP_STEP: usize = 256;
/// Most rounds in a row, in case writers keep outdating what they wrote.
const MAX_ROUNDS: u32 = 3;
/// Key that a full store writes before it compacts. A compaction keeps what the last revision
/// deleted, so freeing that takes one more revision.
pub(crate) const COMPACTION_KEY: &str = "/quorate/compacted";

/// Shared by the writers and the task that makes room.
#[derive(Debug)]
pub(crate) struct SpaceRecovery {
    quota: u64,
    /// Whether the state is still full after its history was freed.
    full: AtomicBool,
    /// The result of the last size check; 0 before the first.
    size: AtomicU64,
    wanted: Notify,
    /// Changes after every size check.
    looked: watch::Sender<()>,
}

impl SpaceRecovery {
    pub(crate) fn new(quota: u64) -> Self {
        let (full, wanted) = (AtomicBool::new(false), Notify::new());
        Self { quota, full, size: AtomicU64::new(0), wanted, looked: watch::Sender::new(()) }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    pub(crate) fn size(&self) -> Option<u64> {
        Some(self.size.load(Ordering::Relaxed)).filter(|size| *size > 0)
    }

    /// Updates the full mark after history was freed; `size` is what remains.
    fn conclude(&self, size: u64) {
        let was = self.is_full();
        let full = size >= self.quota || was && size >= self.quota / 8 * 7;
        self.full.store(full, Ordering::Relaxed);
        let quota = self.quota;
        match (was, full) {
            (false, true) => tracing::warn!(
                size,
                quota,
                "the store is full: writes that make it grow are refused; delete data or raise the \
                 quota"
            ),
            (true, false) => tracing::info!(size, quota, "the store has room again"),
            _ => {}
        }
    }

    /// Whether freeing space may gain enough: `outdated` is the number of bytes kept as history,
    /// `since` the time since the last attempt.
    fn is_worthwhile(&self, size: u64, outdated: Option<u64>, since: Option<Duration>) -> bool {
        let Some(outdated) = outdated else { return true };
        if size < self.quota {
            return outdated >= self.quota / 16;
        }
        let again = since.is_none_or(|since| since >= RETRY_INTERVAL);
        outdated >= self.quota / 128 || outdated > 0 && again
    }
}

/// Whether a full state accepts a transaction with this growth.
fn is_small(growth: Growth) -> bool {
    growth.net() == 0 || growth.new_keys == 0 && growth.net() <= MAX_GROWTH_BYTES
}

impl Inner {
    /// Accepts a write, waits for room if some may be gained, or refuses.
    pub(crate) async fn admit(&self, txn: Option<&Txn>, by: Writer) -> Result<(), Error> {
        let state = self.state()?;
        if state.is_full() {
            disarm_all(&self.consensus, &state).await?;
        }
        let quota = self.quota.bytes;
        let full = self.space_recovery.is_full() || state.exceeds(quota)?;
        let has_reserve = by == Writer::Essential || txn.is_some_and(is_essential);
        if !full || has_reserve && !state.exceeds(quota.saturating_add(quota / 4))? {
            return Ok(());
        }
        if let Some(txn) = txn
            && is_small(state.growth(txn.clone())?)
        {
            return Ok(());
        }
        drop(state);
        let room = timeout(&*self.seams.clock, self.options.request_timeout, self.room());
        Box::pin(room).await.unwrap_or(Err(Error::NoSpace))
    }

    async fn room(&self) -> Result<(), Error> {
        let mut looked = self.space_recovery.looked.subscribe();
        loop {
            looked.mark_unchanged();
            if self.space_recovery.is_full() {
                return Err(Error::NoSpace);
            }
            if !self.state()?.exceeds(self.quota.bytes)? {
                return Ok(());
            }
            self.space_recovery.wanted.notify_one();
            if looked.changed().await.is_err() {
                return Err(Unavailability::Stopped.error());
            }
        }
    }
}

/// Disarms NOSPACE: of members that raise them, and of this one from when it was configured to.
async fn disarm_all(consensus: &Consensus, state: &Mvcc) -> Result<(), Error> {
    for alarm in state.alarms().into_iter().filter(|alarm| alarm.kind == AlarmKind::NoSpace) {
        propose(consensus, &Command::Alarm { raise: false, alarm }).await?;
    }
    Ok(())
}

async fn propose(consensus: &Consensus, command: &Command) -> Result<Reply, Error> {
    let bytes = command.encode().map_err(|error| Error::unavailable(error.to_string()))?;
    consensus.propose_as(bytes, Flow::SYSTEM).await
}

/// The task that makes room on one member.
pub(crate) struct SpaceRecoveryTask {
    pub(crate) member: MemberId,
    pub(crate) space_recovery: Arc<SpaceRecovery>,
    pub(crate) maintenance: StateMaintenance,
    pub(crate) consensus: Consensus,
    pub(crate) clock: SharedClock,
}

impl SpaceRecoveryTask {
    /// Runs for the life of a member.
    pub(crate) async fn run(self, state: Weak<Mvcc>) {
        let mut last = None;
        loop {
            tokio::select! {
                biased;
                () = self.space_recovery.wanted.notified() => {}
                () = self.clock.tick(POLL_INTERVAL) => {}
            }
            let Some(state) = state.upgrade() else { return };
            if let Err(error) = self.look(&state, &mut last).await {
                tracing::warn!(%error, "cannot free space now; trying again later");
            }
            self.space_recovery.looked.send_replace(());
        }
    }

    async fn look(&self, state: &Arc<Mvcc>, last: &mut Option<Monotonic>) -> Result<(), Error> {
        for _ in 0..MAX_ROUNDS {
            let size = state.size()?;
            self.space_recovery.size.store(size, Ordering::Relaxed);
            let since = last.map(|last| self.clock.now() - last);
            let tight = size >= self.space_recovery.quota / 4 * 3;
            if !tight || !self.space_recovery.is_worthwhile(size, state.outdated(), since) {
                self.space_recovery.conclude(size);
                return Ok(());
            }
            *last = Some(self.clock.now());
            self.free(state, size >= self.space_recovery.quota).await?;
        }
        self.space_recovery.conclude(state.size()?);
        Ok(())
    }

    /// Compacts the history, all of it or its older half, and frees its space.
    async fn free(&self, state: &Arc<Mvcc>, all: bool) -> Result<(), Error> {
        let (ever, kept) = (state.outdated_ever(), state.outdated());
        let leads = self.consensus.leadership().borrow().leader == Some(self.member);
        let upto = match (all, leads) {
            (true, _) => Some(self.note(state).await?),
            (false, true) => Some(Revision(i64::midpoint(state.compacted().0, state.revision().0))),
            // The leader's state is as full, and the leader compacts for all members.
            (false, false) => None,
        };
        if let Some(revision) = upto {
            match propose(&self.consensus, &Command::Compact { revision }).await {
                Ok(_) | Err(Error::Compacted { .. }) => {
                    self.wait_compacted(state, revision).await?;
                }
                Err(error) => return Err(error),
            }
        }
        while self.maintenance.sweep(state, SWEEP_STEP).await? {
            tokio::task::yield_now().await;
        }
        let freed = self.maintenance.defragment(Arc::clone(state)).await;
        // Also after a failure: another attempt every second would keep the disk full.
        state.forgot(if all { ever } else { ever - kept.unwrap_or(ever) / 2 });
        Ok(freed?)
    }

    /// Writes a revision after everything that was deleted.
    async fn note(&self, state: &Mvcc) -> Result<Revision, Error> {
        disarm_all(&self.consensus, state).await?;
        match propose(&self.consensus, &Command::Txn(Txn::put(COMPACTION_KEY, ""))).await? {
            Reply::Txn(response) => Ok(response.revision),
            other => Err(crate::store::unexpected(&other)),
        }
    }

    /// Waits until the compaction is applied here: a follower applies it a moment after the response.
    /// Freeing space before that would gain too little, and the state would be considered full.
    async fn wait_compacted(&self, state: &Mvcc, revision: Revision) -> Result<(), Error> {
        let applied = async {
            while state.compacted() < revision {
                self.clock.sleep(Duration::from_millis(5)).await;
            }
        };
        let in_time = timeout(&*self.clock, POLL_INTERVAL, applied).await;
        in_time.ok_or_else(|| Error::unavailable("this member lags behind in applying the log"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_state_accepts_deletions_and_small_changes() {
        let growth = |new_keys, added, removed| Growth { new_keys, added, removed };
        assert!(is_small(growth(0, 1000, 1000)), "a heartbeat");
        assert!(is_small(growth(0, 1000 + MAX_GROWTH_BYTES, 1000)), "a status");
        assert!(!is_small(growth(0, 1001 + MAX_GROWTH_BYTES, 1000)));
        assert!(is_small(growth(1, 1000, 1000)), "another key in place of what goes");
        assert!(!is_small(growth(1, 10, 0)));
    }

    #[test]
    fn a_state_is_full_until_it_is_well_below_its_quota() {
        let space_recovery = SpaceRecovery::new(800);
        for (size, full) in [(799, false), (800, true), (799, true), (700, true), (699, false)] {
            space_recovery.conclude(size);
            assert_eq!(space_recovery.is_full(), full, "{size}");
        }
    }

    #[test]
    fn space_is_freed_when_there_is_something_to_gain() {
        let space_recovery = SpaceRecovery::new(1280);
        let (soon, later) = (Some(Duration::from_secs(1)), Some(RETRY_INTERVAL));
        assert!(
            space_recovery.is_worthwhile(1000, None, None),
            "nobody knows what was there at the start"
        );
        assert!(!space_recovery.is_worthwhile(1000, Some(79), later));
        assert!(space_recovery.is_worthwhile(1000, Some(80), soon));
        assert!(space_recovery.is_worthwhile(1280, Some(10), soon));
        assert!(!space_recovery.is_worthwhile(1280, Some(9), soon));
        assert!(space_recovery.is_worthwhile(1280, Some(9), later));
        assert!(!space_recovery.is_worthwhile(1280, Some(0), later));
    }
}
