//! Instances with a data directory: their start, their backups, and the ways back from a loss.

use super::InstanceBuilder;
use crate::backend::{Backend, Networked};
use crate::maintenance::{serve_backups, take_backups};
use crate::{BackupSchedule, Error, Instance, Keyring, Result};
use futures::FutureExt;
use quorate_embedded::Autopilot;
use quorate_seams::spawn;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// # Starting
impl Instance {
    /// A builder of an instance that keeps its data in this directory.
    ///
    /// ```no_run
    /// use quorate_runtime::{Instance, Secret};
    ///
    /// # async fn example() -> quorate_runtime::Result<()> {
    /// let instance = Instance::builder("/var/lib/shop")
    ///     .address("10.0.0.1:7400")
    ///     .seeds(["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"])
    ///     .secret(Secret::read("/etc/shop/secret")?)
    ///     .start()
    ///     .await?;
    /// instance.run_until_signal().await
    /// # }
    /// ```
    pub fn builder(data_dir: impl Into<PathBuf>) -> InstanceBuilder {
        InstanceBuilder::new().data_dir(data_dir)
    }
}

/// # Storage and recovery
impl InstanceBuilder {
    /// The directory of this instance alone. It is created if necessary.
    pub fn data_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        let dir = dir.into();
        // This fails for an empty path, which the start refuses.
        self.store.data_dir = Some(std::path::absolute(&dir).unwrap_or(dir));
        self
    }

    /// The size in bytes that the store may reach on each voter, with its history; 2 GiB by
    /// default. A full store refuses to grow.
    pub fn quota(mut self, bytes: u64) -> Self {
        self.store.limits.quota = bytes;
        self
    }

    /// Encrypts rows and the items of placements, in the Raft log, in the state and in backups.
    /// Their keys and indexed fields stay readable. Every instance needs the keyring; keep it outside
    /// the data directory, and back it up.
    pub fn encryption(mut self, keys: impl Into<Keyring>) -> Self {
        self.store.encryption = Some(keys.into().to_encryption());
        self
    }

    /// Takes backups while this instance votes. Each is restored once, as a check, before an older
    /// one is deleted.
    pub fn backups(mut self, schedule: BackupSchedule) -> Self {
        self.store.backups = Some(schedule);
        self
    }

    /// How S3 is reached: for [`BackupSchedule::copy_to_s3`], and for backups at `s3://` URLs.
    #[cfg(feature = "s3")]
    pub fn s3(mut self, options: crate::S3Options) -> Self {
        self.store.s3 = options;
        self
    }

    /// Rehearses a restore in the system's temporary directory, and reads all of the backup.
    ///
    /// # Errors
    /// The file is not a backup or is damaged, or it needs a key or a version of a machine that this
    /// builder lacks.
    pub async fn check_backup(&self, backup: impl Into<PathBuf> + Send) -> Result<()> {
        self.store.check_backup(backup.into(), "").await.map(drop).map_err(without_cluster_terms)
    }

    /// Begins a new cluster from a backup, with this instance as its only voter. Stop all instances
    /// first, and restore on one: the others join it when they start. Do not call it at every start.
    ///
    /// # Errors
    /// The old cluster still runs, the directory has a store, or the file fails
    /// [`check_backup`](Self::check_backup). Nothing has changed then.
    pub async fn restore(self, backup: impl Into<PathBuf> + Send) -> Result<Self> {
        self.recover(Some(backup.into())).await
    }

    /// Like [`restore`](Self::restore), from the data of this voter, when a majority of the voters
    /// is lost for good. Writes that only those had are lost.
    ///
    /// # Errors
    /// The old cluster still runs, or this instance has no data.
    pub async fn force_new_cluster(self) -> Result<Self> {
        self.recover(None).await
    }

    #[quorate_macros::boxed]
    async fn recover(self, backup: Option<PathBuf>) -> Result<Self> {
        self.check()?;
        self.store.recover(|dir| self.recover_in(dir, backup).boxed()).await?;
        Ok(self)
    }

    async fn recover_in(&self, dir: &Path, backup: Option<PathBuf>) -> Result<()> {
        let own = self.autopilot_settings()?;
        let settings = self.store.member_settings(dir);
        match backup {
            None => Autopilot::force_new_cluster(&own, &settings).await?,
            // A rehearsal starts RocksDB, which a simulation does not have.
            Some(backup) if self.store.platform.is_some() => {
                Autopilot::restore(&own, &settings, &backup).await?;
            }
            Some(backup) => {
                let backup =
                    self.store.rehearse(backup, dir, "").await.map_err(without_cluster_terms)?;
                Autopilot::restore(&own, &settings, &backup.file).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn start_on_disk(mut self, dir: &Path) -> Result<Instance> {
        let own = self.autopilot_settings()?;
        let schedule = self.store.backup_schedule()?;
        let backend = Networked::start(own, dir, &self.store, self.profile.lease).await?;
        if let Some(autopilot) = backend.autopilot() {
            self.profile.complete(autopilot.name(), autopilot.address());
        }
        let instance = Instance::new(Arc::new(backend), self.store, self.profile, None);
        let mut tasks = vec![serve_backups(instance.clone())];
        tasks.extend(schedule.map(|schedule| spawn(take_backups(instance.clone(), schedule))));
        instance.run(tasks).await
    }
}

/// A rehearsal reports missing keys by the name of a setting that only a `Cluster` has.
fn without_cluster_terms(error: Error) -> Error {
    match error {
        Error::Setting { field: "encryption_config", .. } => {
            quorate_encryption::Error::NoKeys.into()
        }
        other => other,
    }
}
