//! The ways back from a loss, which need no running instance.

use super::InstanceBuilder;
use crate::{Error, Result};
use futures::FutureExt;
use quorate_embedded::Autopilot;
use std::path::{Path, PathBuf};

/// Operations that need no running instance: the ways back from a loss. They use the settings of
/// the builder that [`InstanceBuilder::offline`] was called on. Those that change the data directory
/// return that builder, for the start.
#[derive(Clone, Debug)]
#[must_use = "it does nothing until an operation is called"]
pub struct Offline(InstanceBuilder);

impl Offline {
    /// Rehearses a restore in the system's temporary directory (`TMPDIR`), and reads all of the backup.
    ///
    /// # Errors
    /// The file is not a backup or is damaged, or it needs a key or a version of a machine that the
    /// builder lacks.
    pub async fn check_backup(&self, backup: impl Into<PathBuf> + Send) -> Result<()> {
        self.0.store.check_backup(backup.into(), "").await.map(drop).map_err(without_cluster_terms)
    }

    /// Begins a new cluster from a backup, with this instance as its only voter. Stop all instances
    /// first, and restore on one: the others join it when they start. Do not call it at every start.
    ///
    /// # Errors
    /// The old cluster still runs, the directory has a store, or the file fails
    /// [`check_backup`](Self::check_backup). Nothing has changed then.
    pub async fn restore(self, backup: impl Into<PathBuf> + Send) -> Result<InstanceBuilder> {
        self.0.recover(Some(backup.into())).await
    }

    /// Like [`restore`](Self::restore), from the data of this voter, when a majority of the voters
    /// is lost for good. Writes that only those had are lost.
    ///
    /// # Errors
    /// The old cluster still runs, or this instance has no data.
    pub async fn force_new_cluster(self) -> Result<InstanceBuilder> {
        self.0.recover(None).await
    }
}

/// # Recovery
impl InstanceBuilder {
    /// Ends the configuration without a start, for an operation such as a restore.
    ///
    /// ```no_run
    /// # async fn example() -> quorate_runtime::Result<()> {
    /// let builder = quorate_runtime::Instance::builder("/var/lib/shop");
    /// let instance = builder.offline().restore("monday.backup").await?.start().await?;
    /// # Ok(()) }
    /// ```
    pub fn offline(self) -> Offline {
        Offline(self)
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
