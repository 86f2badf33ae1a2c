//! The ways back from a loss.

use super::{ClusterBuilder, Offline};
use crate::Error;
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_embedded::Identity;
use quorate_member::SalvageReport;
use quorate_network::RangeClaim;
use std::path::{Path, PathBuf};

/// The prefix of the keys of objects.
const OBJECTS: &str = "/registry/";
/// The prefix of the records of shared join tokens, which a cluster has once it has been served with TLS.
const JOIN_TOKENS: &str = "/quorate/join-tokens/";

/// What [`Offline::check_backup`] has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupInfo {
    /// The number of objects.
    pub objects: usize,
}

impl Offline {
    /// Fills the data directory from a backup that [`Maintenance::backup`](crate::Maintenance::backup) has written. Start the cluster afterwards
    /// with the returned builder, or with the same settings. It may have another number of members than the one that was backed up. One server
    /// restores, and the others join it; only with [`peers`](ClusterBuilder::peers) does each of them restore the same file.
    /// With the feature `s3`, the backup can be at a URL such as `s3://bucket/folder/name.backup`.
    ///
    /// ```no_run
    /// # async fn run() -> Result<(), quorate::Error> {
    /// let builder = quorate::Cluster::builder().data_dir("/var/lib/shop").members(3);
    /// let cluster = builder.offline().restore("/backups/monday").await?.start().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// The new cluster gets addresses of its own: its first start changes those of Services, nodes and pods. If members
    /// have processes of their own, it keeps the addresses, so that the nodes of the lost cluster go on with them. It
    /// begins at a revision far above that of the backup, so that clients of the lost cluster list their objects anew
    /// and miss nothing.
    ///
    /// # Errors
    /// The directory already holds a cluster, or the file fails [`Self::check_backup`]. Nothing is left behind then.
    pub async fn restore(self, backup: impl Into<PathBuf> + Send) -> Result<ClusterBuilder, Error> {
        self.0.recover(Recovery::Restore(backup.into())).await
    }

    /// Like [`Self::restore`], in a directory that may hold a cluster. Its store moves to `replaced` in that directory;
    /// its nodes keep their running pods and their volumes. Fixed [`peers`](ClusterBuilder::peers) are not asked: stop all first.
    ///
    /// # Errors
    /// The cluster still runs, here or on other servers; or the file fails [`Self::check_backup`]. Nothing has changed
    /// then.
    pub async fn restore_in_place(
        self,
        backup: impl Into<PathBuf> + Send,
    ) -> Result<ClusterBuilder, Error> {
        self.0.recover(Recovery::InPlace(backup.into())).await
    }

    /// Makes this process's member the only one of its cluster, when so many members are permanently lost that there is
    /// no majority. Start the cluster afterwards with these same settings. Writes that only the lost members had are
    /// lost. With [`peers`](ClusterBuilder::peers), those members are refused with their old directories: add new ones instead.
    ///
    /// # Errors
    /// The member is running or has never run, other servers still have a majority, or the cluster has all its members
    /// in one process.
    pub async fn force_new_cluster(self) -> Result<ClusterBuilder, Error> {
        self.0.recover(Recovery::Force).await
    }

    /// Writes all that can be read of the damaged store in the data directory to a new backup, for
    /// [`Self::restore_in_place`], and reports what is lost. The store is not changed.
    ///
    /// # Errors
    /// The cluster still runs here, the directory has no store, or the file exists or cannot be written.
    pub async fn salvage(&self, backup: impl Into<PathBuf> + Send) -> Result<SalvageReport, Error> {
        self.0.salvage_to(backup.into()).await
    }

    /// Rehearses a restore in the system's temporary directory: starts the store alone, with the keys and state machines
    /// of the builder, and reads all of it. It touches neither the data directory nor a cluster that runs.
    ///
    /// # Errors
    /// The file is not a backup or is damaged, or it needs a key or a state machine that the builder lacks.
    pub async fn check_backup(
        &self,
        backup: impl Into<PathBuf> + Send,
    ) -> Result<BackupInfo, Error> {
        self.0.read_backup(backup.into()).await
    }
}

impl ClusterBuilder {
    async fn salvage_to(&self, backup: PathBuf) -> Result<SalvageReport, Error> {
        let Some(dir) = &self.store.data_dir else {
            let reason = "must be set to salvage a store".to_owned();
            return Err(Error::Builder { field: "data_dir", reason });
        };
        Ok(quorate_embedded::salvage(&self.store.member_settings(dir), &backup).await?)
    }

    async fn read_backup(&self, backup: PathBuf) -> Result<BackupInfo, Error> {
        let store = self.store_with_keys()?;
        Ok(BackupInfo { objects: store.check_backup(backup, OBJECTS).await? })
    }

    /// Boxed, so that it is not compiled again in each program.
    fn recover(mut self, how: Recovery) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            self.check()?;
            if matches!(how, Recovery::Force) && self.peer_launcher.is_none() {
                let reason = "requires a member that has a process of its own".to_owned();
                return Err(Error::Builder { field: "peers", reason });
            }
            self.store.recover(|dir| self.recover_in(dir, how).boxed()).await?;
            Ok(self)
        })
    }

    async fn recover_in(&self, dir: &Path, how: Recovery) -> Result<(), Error> {
        let launcher = match &self.peer_launcher {
            Some(make) => make(self.store.member_settings(dir))?,
            None => {
                let octet = RangeClaim::any()?.range().octet();
                self.local_launcher(Identity::new(&self.store.seams, self.members, octet), dir)
            }
        };
        let (Recovery::Restore(backup) | Recovery::InPlace(backup)) = &how else {
            return Ok(launcher.force_new_cluster().await?);
        };
        let store = self.store_with_keys()?;
        // Not in the system's temporary directory, which may be too small.
        let backup = store.rehearse(backup.clone(), dir, JOIN_TOKENS).await?;
        match how {
            Recovery::InPlace(_) => launcher.restore_in_place(&backup.file).await,
            _ => launcher.restore(&backup.file).await,
        }?;
        #[cfg(feature = "server")]
        if backup.keys > 0 && self.peer_launcher.is_none() && !crate::ServeOptions::was_secured(dir)
        {
            quorate_control_plane::serving::keep_tls_after_restore(dir)?;
        }
        Ok(())
    }
}

enum Recovery {
    Restore(PathBuf),
    InPlace(PathBuf),
    Force,
}
