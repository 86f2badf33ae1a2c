//! The settings of the store, however its members find each other.

use crate::{Error, Result};
use quorate_embedded::{DirLock, Layout, MemberSettings, MemberTiming, StoreLimits};
use quorate_machine::Machines;
use quorate_seams::Seams;
use quorate_store::AutoCompaction;
use std::path::{Path, PathBuf};
use std::time::Duration;
#[cfg(feature = "raft")]
use {
    quorate_embedded::{BackupSchedule, EncryptingLauncher, MemberLauncher},
    quorate_encryption::Encryption,
    std::sync::Arc,
};

/// With less, the buffers of the database alone would take a large part of the quota.
const MIN_QUOTA_BYTES: u64 = 16 * 1024 * 1024;

/// What the builders of an instance and of a cluster have in common.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the builders' methods document these")]
pub struct StoreSettings {
    /// `None` if the store is kept in memory.
    pub data_dir: Option<PathBuf>,
    pub timing: MemberTiming,
    pub limits: StoreLimits,
    pub machines: Machines,
    pub seams: Seams,
    #[cfg(feature = "raft")]
    pub encryption: Option<Encryption>,
    #[cfg(feature = "raft")]
    pub backups: Option<BackupSchedule>,
    #[cfg(feature = "s3")]
    pub s3: crate::S3Options,
    /// Set in a simulation.
    #[cfg(feature = "raft")]
    pub(crate) platform: Option<Arc<dyn quorate_member::Platform>>,
}

impl Default for StoreSettings {
    fn default() -> Self {
        Self {
            data_dir: None,
            timing: MemberTiming::default(),
            limits: StoreLimits::default(),
            machines: Machines::default(),
            seams: Seams::system(),
            #[cfg(feature = "raft")]
            encryption: None,
            #[cfg(feature = "raft")]
            backups: None,
            #[cfg(feature = "s3")]
            s3: crate::S3Options::default(),
            #[cfg(feature = "raft")]
            platform: None,
        }
    }
}

impl StoreSettings {
    /// Fails if a machine or a limit is invalid.
    pub fn check(&self) -> Result<()> {
        self.machines.check()?;
        if self.limits.quota < MIN_QUOTA_BYTES {
            return Err(Error::setting("quota", "must be 16 MiB or more"));
        }
        match self.limits.kept {
            AutoCompaction::Periodic(time) if time < Duration::from_secs(1) => {
                let reason = "must be a second or longer, so that watches can continue";
                Err(Error::setting("history", reason))
            }
            AutoCompaction::Revision(..1) => {
                Err(Error::setting("history_revisions", "must be 1 or more"))
            }
            _ => Ok(()),
        }
    }

    /// Locks the data directory, if there is one, and completes a restore that was interrupted.
    pub fn open_data_dir(&self) -> Result<Option<DirLock>> {
        let Some(dir) = &self.data_dir else { return Ok(None) };
        let lock = DirLock::take(dir)?;
        #[cfg(feature = "raft")]
        quorate_embedded::finish_restore(&Layout::new(dir), &self.seams)?;
        Ok(Some(lock))
    }

    /// The machines, with the clock and the encryption keys.
    pub fn configured_machines(&self) -> Machines {
        let mut machines = self.machines.clone();
        machines.set_clock(self.seams.clock.clone());
        #[cfg(feature = "raft")]
        if let Some(encryption) = &self.encryption {
            machines.encrypt(Arc::new(encryption.clone()), &self.seams);
        }
        machines
    }

    /// The settings of members in this directory.
    pub fn member_settings(&self, dir: &Path) -> MemberSettings {
        let settings =
            MemberSettings::new(Layout::new(dir), self.timing, self.limits, self.seams.clone())
                .machines(self.configured_machines());
        #[cfg(feature = "raft")]
        if let Some(platform) = &self.platform {
            return settings.platform(Arc::clone(platform));
        }
        settings
    }
}

#[cfg(feature = "raft")]
impl StoreSettings {
    /// The schedule of backups, if there is one; an error if it cannot be followed.
    pub fn backup_schedule(&self) -> Result<Option<BackupSchedule>> {
        let Some(schedule) = self.backups.clone() else { return Ok(None) };
        schedule.check()?;
        #[cfg(feature = "s3")]
        let schedule = schedule.with_s3(&self.s3, &self.seams)?;
        if self.data_dir.is_none() {
            return Err(Error::setting("backups", "require a data_dir"));
        }
        Ok(Some(schedule))
    }

    /// Wraps a launcher so that its members encrypt what they store.
    pub async fn encrypting(
        &self,
        launcher: Arc<dyn MemberLauncher>,
    ) -> Result<Arc<dyn MemberLauncher>> {
        launcher.settle().await?;
        let keys = self.encryption.clone();
        Ok(Arc::new(EncryptingLauncher::new(launcher, keys, &self.seams)))
    }
}
