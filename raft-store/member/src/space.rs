//! The quota: what a member does when its state becomes too large.
//!
//! With [`WhenFull::RaiseAlarm`] it raises an alarm, and the cluster refuses to grow. The alarm is
//! part of the replicated state, so every member refuses the same commands. A member raises its
//! alarm only because of its own size. Only a request disarms it, because space that was freed may
//! be used up again a moment later. The module `space_recovery` has what [`WhenFull::Recover`] does
//! instead.

use crate::member_store::{Inner, MemberStore};
use crate::space_recovery::COMPACTION_KEY;
use crate::store::unexpected;
use crate::sweep::STEP;
use quorate_mvcc::{Alarm, AlarmKind, Command, Operations, Reply};
use quorate_seams::spawn_blocking;
use quorate_store::{Error, Txn};
use quorate_types::Revision;
use quorate_types::limits::DEFAULT_QUOTA_BYTES;

/// What a member does once its state has reached its quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum WhenFull {
    /// As etcd: raises an alarm that makes all members refuse every transaction that puts a key,
    /// until an operator has made room and disarms it.
    #[default]
    RaiseAlarm,
    /// Compacts history early and frees its space. If that is not enough, refuses writes that would
    /// make the state grow, but still accepts deletions and small changes of existing keys. Resumes
    /// by itself once there is room.
    Recover,
}

/// The maximum size of a member's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Quota {
    /// Limit in bytes, on disk and in buffers. The key index may take as much memory.
    pub bytes: u64,
    /// What happens when the limit is reached.
    pub when_full: WhenFull,
}

impl Default for Quota {
    /// 2 GiB, with an alarm, as in etcd.
    fn default() -> Self {
        Self { bytes: DEFAULT_QUOTA_BYTES, when_full: WhenFull::default() }
    }
}

/// The kind of client that writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Writer {
    Anybody,
    /// A controller or scheduler, which may use the reserve.
    Essential,
}

impl Inner {
    /// Refuses writes that make the state grow beyond the quota; `txn` is the transaction to be
    /// applied, if it is one.
    pub(crate) async fn check_space(&self, txn: Option<&Txn>, by: Writer) -> Result<(), Error> {
        let state = self.state()?;
        if self.quota.when_full == WhenFull::Recover {
            let is_full = state.is_full() || self.space_recovery.is_full();
            if !is_full && !state.exceeds(self.quota.bytes)? {
                return Ok(());
            }
            drop(state);
            // Boxed, so that the future of most writes stays small.
            return Box::pin(self.admit(txn, by)).await;
        }
        // While the alarm is raised, nothing is refused here: the state when the command is applied
        // decides.
        if state.is_full() || !state.exceeds(self.quota.bytes)? {
            return Ok(());
        }
        drop(state);
        Box::pin(self.raise_no_space()).await
    }

    async fn raise_no_space(&self) -> Result<(), Error> {
        // Of all requests that notice it, one raises the alarm.
        if let Ok(_one) = self.raising.try_lock() {
            let alarm = Alarm { member: self.options.id, kind: AlarmKind::NoSpace };
            tracing::warn!(
                member = %format_args!("{:x}", alarm.member.0),
                "the state exceeds its quota: writes that make it grow are refused"
            );
            self.propose(&Command::Alarm { raise: true, alarm }).await?;
        }
        Err(Error::NoSpace)
    }

    /// The revision up to which to compact when `last`, the last one, is requested. A compaction
    /// keeps what its own revision has deleted, for watchers that start there. In a state that
    /// refuses puts, that space would never be free, so one more revision is made.
    pub(crate) async fn pass_deletions(&self, last: Revision) -> Result<Revision, Error> {
        let mut alarms = self.state()?.alarms();
        alarms.retain(|alarm| alarm.kind == AlarmKind::NoSpace);
        let set = |raise| alarms.iter().map(move |alarm| Command::Alarm { raise, alarm: *alarm });
        let note = [Txn::put(COMPACTION_KEY, ""), Txn::delete(COMPACTION_KEY)].map(Command::Txn);
        // In one entry, so that nobody else can write meanwhile.
        let commands = set(false).chain(note).chain(set(true)).collect();
        let proposed = self.propose(&Command::Batch(commands));
        match proposed.await? {
            Reply::Batch(outcomes) => {
                let noted = outcomes.get(alarms.len()).is_some_and(Result::is_ok);
                Ok(if noted { last.next() } else { last })
            }
            other => Err(unexpected(&other)),
        }
    }

    /// The raised alarms, including this member's own with [`WhenFull::Recover`], which is not
    /// replicated.
    fn alarms(&self) -> Result<Vec<Alarm>, Error> {
        let mut alarms = self.state()?.alarms();
        let own = Alarm { member: self.options.id, kind: AlarmKind::NoSpace };
        if self.space_recovery.is_full() && !alarms.contains(&own) {
            alarms.push(own);
            alarms.sort_unstable();
        }
        Ok(alarms)
    }
}

impl MemberStore {
    /// The alarms raised in the cluster, sorted. With [`WhenFull::Recover`], a member's own alarm
    /// is visible only on that member.
    ///
    /// # Errors
    /// No leader confirmed its leadership in time, or the member has stopped.
    pub async fn alarms(&self) -> Result<Vec<Alarm>, Error> {
        self.inner.consensus.read_barrier().await?;
        self.inner.alarms()
    }

    /// Raises an alarm for any member, and returns all alarms that are raised then.
    ///
    /// # Errors
    /// As for [`quorate_store::Store::txn`].
    pub async fn raise(&self, alarm: Alarm) -> Result<Vec<Alarm>, Error> {
        self.change_alarm(true, alarm).await
    }

    /// Disarms an alarm, whether it is raised or not, and returns the remaining ones. A member that
    /// is still over its quota raises its alarm again with the next write that it receives.
    ///
    /// # Errors
    /// As for [`quorate_store::Store::txn`].
    pub async fn disarm(&self, alarm: Alarm) -> Result<Vec<Alarm>, Error> {
        self.change_alarm(false, alarm).await
    }

    async fn change_alarm(&self, raise: bool, alarm: Alarm) -> Result<Vec<Alarm>, Error> {
        match self.inner.propose(&Command::Alarm { raise, alarm }).await? {
            Reply::Alarms(alarms) => Ok(alarms),
            other => Err(unexpected(&other)),
        }
    }

    /// Approximate size of this member's state in bytes.
    ///
    /// # Errors
    /// The member has stopped, or its database failed.
    pub async fn size(&self) -> Result<u64, Error> {
        let state = self.inner.state()?;
        let size = spawn_blocking(move || state.size()).await;
        Ok(size.unwrap_or_else(|| Err(panicked("report its size")))?)
    }

    /// The size that [`WhenFull::Recover`] measures every second, if it has. This waits for no disk.
    #[must_use]
    pub fn last_size(&self) -> Option<u64> {
        self.inner.space_recovery.size()
    }

    /// The alarms raised as far as this member has applied the log, sorted; empty once it has
    /// stopped.
    #[must_use]
    pub fn raised_alarms(&self) -> Vec<Alarm> {
        self.inner.alarms().unwrap_or_default()
    }

    /// Whether this member refuses writes that would make its state grow, as far as it has applied
    /// the log.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.inner.space_recovery.is_full() || self.inner.state().is_ok_and(|state| state.is_full())
    }

    /// Size of the state in bytes beyond which this member refuses to grow.
    #[must_use]
    pub fn quota_bytes(&self) -> u64 {
        self.inner.quota.bytes
    }

    /// The number of keys in this member's state; zero once it has stopped.
    #[must_use]
    pub fn key_count(&self) -> u64 {
        self.inner.state().map_or(0, |state| state.key_count())
    }

    /// Counters of the operations on this member's state since it was opened; all zero once it has
    /// stopped.
    #[must_use]
    pub fn operations(&self) -> Operations {
        self.inner.state().map(|state| state.operations()).unwrap_or_default()
    }

    /// Frees the space of deleted and compacted data on this member now, instead of waiting for
    /// background compaction. Reads and writes continue meanwhile.
    ///
    /// # Errors
    /// The member has stopped, or its database failed.
    pub async fn defragment(&self) -> Result<(), Error> {
        let maintenance = &self.inner.maintenance;
        // Compacted revisions that are not removed yet would keep their space.
        while maintenance.sweep(&self.inner.state()?, STEP).await? {
            tokio::task::yield_now().await;
        }
        Ok(maintenance.defragment(self.inner.state()?).await?)
    }
}

pub(crate) fn panicked(what: &'static str) -> quorate_mvcc::Error {
    quorate_mvcc::Error::Database { operation: what, reason: "it panicked".to_owned() }
}
