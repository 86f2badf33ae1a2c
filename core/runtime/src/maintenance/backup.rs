//! Backups, on demand and on a schedule.

use super::{BackupSource, Maintenance, transfer};
use crate::{BackupSchedule, Instance, Result};
use futures::FutureExt;
use quorate_embedded::{Error as MemberError, RunningMember, raft_member};
use quorate_store::{Error as StoreError, RangeRequest};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// Interval of the checks whether the instance has gained or lost a vote.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Whether a quorum has to confirm that a backup has all acknowledged writes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Quorum {
    Required,
    Optional,
}

/// # Backups
impl Instance {
    /// Writes a backup of the whole cluster to a new file, which only its owner can read, and
    /// returns its size in bytes. Reads and writes continue. An instance that does not vote fetches
    /// it from one that does. [`Offline::restore`](crate::Offline::restore) creates
    /// a cluster from it.
    ///
    /// The backup has every write that was acknowledged before this call.
    ///
    /// # Errors
    /// The file exists or cannot be written, no quorum answers, or the store is kept in memory. No
    /// file is left behind then.
    pub async fn backup(&self, file: impl Into<PathBuf> + Send) -> Result<u64> {
        self.maintenance().backup(file.into(), Quorum::Required).await
    }

    /// As [`backup`](Self::backup), but a voter that has lost its quorum saves what it has, which may lack acknowledged writes.
    ///
    /// # Errors
    /// As for [`backup`](Self::backup). An instance that does not vote still needs a quorum.
    pub async fn backup_without_quorum(&self, file: impl Into<PathBuf> + Send) -> Result<u64> {
        self.maintenance().backup(file.into(), Quorum::Optional).await
    }
}

impl Maintenance<'_> {
    /// Writes a backup of a member in this process to a writer, and returns that and the size.
    #[doc(hidden)]
    pub async fn backup_to<W: Write + Send + 'static>(&self, writer: W) -> Result<(W, u64)> {
        let running = self.member_to_copy(Quorum::Optional).await?;
        let member = raft_member(&running, "backed up")?;
        let written = member.backup_to(writer).await;
        Ok(written.map_err(|error| MemberError::member(member.id(), error))?)
    }

    #[quorate_macros::boxed]
    async fn backup(&self, file: PathBuf, quorum: Quorum) -> Result<u64> {
        if !self.instance.is_voter()
            && let Some(network) = transfer::network(self.instance)
        {
            let source = BackupSource {
                network: &*network,
                cluster: self.instance.cluster_id(),
                voters: self.instance.voters(),
                seams: &self.instance.shared.settings.seams,
            };
            return source.fetch(&file, &AtomicU64::new(0)).await;
        }
        let running = self.member_to_copy(quorum).await?;
        let member = raft_member(&running, "backed up")?;
        Ok(member.backup(file).await.map_err(|error| MemberError::member(member.id(), error))?)
    }

    /// Returns a member in this process, once it has all that was committed.
    async fn member_to_copy(&self, quorum: Quorum) -> Result<Arc<dyn RunningMember>, StoreError> {
        let running = self.any()?;
        let store = running.reserve();
        let caught_up = match self.instance.shared.before_backup.get() {
            Some(prepare) => prepare(store).await,
            None => store.range(RangeRequest::key("/quorate")).await.map(drop),
        };
        if let Err(error) = caught_up {
            if !error.is_transient() || self.has_majority() {
                return Err(error);
            }
            if quorum == Quorum::Required {
                return Err(StoreError::unavailable(
                    "this voter has no quorum, so a backup might lack acknowledged writes: `backup_without_quorum` saves what it has",
                ));
            }
            tracing::warn!("no majority of the members runs: a backup may lack the latest changes");
        }
        Ok(running)
    }

    /// Whether this instance is expected to have the data.
    pub(super) fn takes_backups(&self) -> bool {
        let backend = self.instance.backend();
        backend.is_ok_and(|backend| backend.autopilot().is_none() || backend.is_voter())
    }
}

/// Follows a schedule whenever the instance has the data.
pub(crate) async fn take_backups(instance: Instance, schedule: BackupSchedule) {
    let shared = &instance.shared;
    let Some(dir) = &shared.settings.data_dir else { return };
    let source = || {
        let instance = instance.clone();
        async move { Ok(instance.maintenance().member_to_copy(Quorum::Optional).await?) }.boxed()
    };
    loop {
        until_takes_backups(&instance, true).await;
        let settings = shared.settings.member_settings(dir);
        let name = instance.name().to_owned();
        tokio::select! {
            biased;
            () = until_takes_backups(&instance, false) => {}
            () = schedule.clone().run(settings, name, source, shared.backups.clone()) => {}
        }
    }
}

async fn until_takes_backups(instance: &Instance, expected: bool) {
    while instance.maintenance().takes_backups() != expected {
        instance.clock().tick(POLL_INTERVAL).await;
    }
}
