//! Scheduled backups, and the ways back from a loss.

use super::ClusterBuilder;
use crate::members::StoreHandle;
use crate::{BackupSchedule, Error, Maintenance};
use futures::FutureExt;
use futures::future::BoxFuture;
use quorate_embedded::{
    DirLock, Identity, Layout, LocalLauncher, MemberLauncher, RunningMember, ScratchDir,
    finish_restore,
};
use quorate_member::SalvageReport;
use quorate_network::RangeClaim;
use quorate_seams::{OsDisk, Seams, Task, spawn, spawn_blocking};
use quorate_store::{KeyRange, RangeRequest};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long the member of a trial may take to start.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// How many values a trial reads at once.
const PAGE: usize = 500;

/// What [`ClusterBuilder::check_backup`] has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupInfo {
    /// The number of objects.
    pub objects: usize,
}

impl ClusterBuilder {
    /// Takes backups while the cluster runs. Each is restored once, as a check, before an older one is deleted.
    ///
    /// ```
    /// use quorate::{BackupSchedule, Cluster};
    ///
    /// let hourly = BackupSchedule::default().interval(std::time::Duration::from_secs(3600));
    /// let builder = Cluster::builder().data_dir("data").backups(hourly.dir("/mnt/backups").retention(48));
    /// ```
    #[must_use]
    pub fn backups(mut self, schedule: BackupSchedule) -> Self {
        self.backups = Some(schedule);
        self
    }

    /// How S3 is reached: for [`BackupSchedule::copy_to_s3`], and to restore or check a backup at an `s3://` URL.
    ///
    /// ```
    /// use quorate::{BackupSchedule, Cluster, S3Options};
    ///
    /// let builder = Cluster::builder()
    ///     .s3(S3Options::default().endpoint("https://s3.example.com").region("eu-west-1"))
    ///     .backups(BackupSchedule::default().copy_to_s3("s3://backups/shop"));
    /// ```
    #[cfg(feature = "s3")]
    #[must_use]
    pub fn s3(mut self, options: crate::S3Options) -> Self {
        self.s3 = options;
        self
    }

    /// Fills the data directory from a backup that [`Maintenance::backup`] has written. Start the cluster afterwards
    /// with these same settings. It may have another number of members than the one that was backed up. One server
    /// restores, and the others join it; only with [`Self::peers`] does each of them restore the same file.
    /// With the feature `s3`, the backup can be at a URL such as `s3://bucket/folder/name.backup`.
    ///
    /// ```no_run
    /// # async fn run() -> Result<(), quorate::Error> {
    /// let builder = quorate::Cluster::builder().data_dir("/var/lib/shop").members(3);
    /// let cluster = builder.restore("/backups/monday").await?.start().await?;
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
    pub async fn restore(self, backup: impl Into<PathBuf> + Send) -> Result<Self, Error> {
        self.recover(Recovery::Restore(backup.into())).await
    }

    /// Like [`Self::restore`], in a directory that may hold a cluster. Its store moves to `replaced` in that directory;
    /// its nodes keep their running pods and their volumes. Fixed [`Self::peers`] are not asked: stop all first.
    ///
    /// # Errors
    /// The cluster still runs, here or on other servers; or the file fails [`Self::check_backup`]. Nothing has changed
    /// then.
    pub async fn restore_in_place(self, backup: impl Into<PathBuf> + Send) -> Result<Self, Error> {
        self.recover(Recovery::InPlace(backup.into())).await
    }

    /// Makes this process's member the only one of its cluster, when so many members are permanently lost that there is
    /// no majority. Start the cluster afterwards with these same settings. Writes that only the lost members had are
    /// lost. With [`Self::peers`], those members are refused with their old directories: add new ones instead.
    ///
    /// # Errors
    /// The member is running or has never run, other servers still have a majority, or the cluster has all its members
    /// in one process.
    pub async fn force_new_cluster(self) -> Result<Self, Error> {
        self.recover(Recovery::Force).await
    }

    /// Writes all that can be read of the damaged store in the data directory to a new backup, for
    /// [`Self::restore_in_place`], and reports what is lost. The store is not changed.
    ///
    /// # Errors
    /// The cluster still runs here, the directory has no store, or the file exists or cannot be written.
    pub async fn salvage(&self, backup: impl Into<PathBuf> + Send) -> Result<SalvageReport, Error> {
        let Some(dir) = &self.data_dir else {
            let reason = "must be set to salvage a store".to_owned();
            return Err(Error::Builder { field: "data_dir", reason });
        };
        let seams = self.seams.clone().unwrap_or_else(Seams::system);
        Ok(quorate_embedded::salvage(&self.member_settings(dir, &seams), &backup.into()).await?)
    }

    /// Rehearses a restore in the system's temporary directory: starts the store alone, with the keys and state machines
    /// of this builder, and reads all of it. It touches neither the data directory nor a cluster that runs.
    ///
    /// # Errors
    /// The file is not a backup or is damaged, or it needs a key or a state machine that this builder lacks.
    pub async fn check_backup(
        &self,
        backup: impl Into<PathBuf> + Send,
    ) -> Result<BackupInfo, Error> {
        let (backup, seams) = (backup.into(), self.seams.clone().unwrap_or_else(Seams::system));
        let name = format!("quorate-trial-{:032x}", seams.random.next_u128());
        let dir = ScratchDir::new(std::env::temp_dir().join(name))?;
        let (backup, _download) = self.fetch(backup, dir.path(), &seams).await?;
        self.rehearse(&backup, dir.path(), &seams).await
    }

    /// Restores a backup to a scratch directory below `dir`, and reads all of it.
    async fn rehearse(
        &self,
        backup: &Path,
        dir: &Path,
        seams: &Seams,
    ) -> Result<BackupInfo, Error> {
        let dir = ScratchDir::new(dir.join(".trial"))?;
        let plain = Arc::new(LocalLauncher::isolated(self.member_settings(dir.path(), seams)));
        let launcher = self.encrypted(plain.clone(), seams).await?;
        plain.restore(backup).await?;
        let member = launcher.start(launcher.ids()[0]).await?;
        let found = read_all(&*member).await;
        member.kill().await;
        found
    }

    /// Boxed, so that it is not compiled again in each program.
    fn recover(mut self, how: Recovery) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            self.check()?;
            let refuse =
                |field, reason: &str| Err(Error::Builder { field, reason: reason.to_owned() });
            if matches!(how, Recovery::Force) && self.peer_launcher.is_none() {
                return refuse("peers", "requires a member that has a process of its own");
            }
            let Some(dir) = &self.data_dir else {
                return refuse("data_dir", "must be set to restore a backup");
            };
            let (had_dir, had_lock) = (dir.exists(), dir.join("lock").exists());
            let _lock = DirLock::take(dir)?;
            let recovered = self.recover_in(dir, how).await;
            // What cannot be removed does no harm, and must not hide the error.
            if recovered.is_err()
                && !had_lock
                && std::fs::remove_file(dir.join("lock")).is_ok()
                && !had_dir
            {
                let _ = std::fs::remove_dir(dir);
            }
            recovered.map(|()| self)
        })
    }

    async fn recover_in(&self, dir: &Path, how: Recovery) -> Result<(), Error> {
        let seams = self.seams.clone().unwrap_or_else(Seams::system);
        finish_restore(&Layout::new(dir), &seams)?;
        let launcher: Arc<dyn MemberLauncher> = match &self.peer_launcher {
            Some(make) => make(self.member_settings(dir, &seams))?,
            None => {
                let identity =
                    Identity::new(&seams, self.members, RangeClaim::any()?.range().octet());
                self.local_launcher(identity, dir, &seams)
            }
        };
        let (Recovery::Restore(backup) | Recovery::InPlace(backup)) = &how else {
            return Ok(launcher.force_new_cluster().await?);
        };
        let (backup, _download) = self.fetch(backup.clone(), dir, &seams).await?;
        // Not in the system's temporary directory, which may be too small.
        self.rehearse(&backup, dir, &seams).await?;
        Ok(match how {
            Recovery::InPlace(_) => launcher.restore_in_place(&backup).await,
            _ => launcher.restore(&backup).await,
        }?)
    }

    /// The file of a backup. One in S3 or in a pipe is copied to a directory below `dir`, which is returned too.
    async fn fetch(
        &self,
        backup: PathBuf,
        dir: &Path,
        seams: &Seams,
    ) -> Result<(PathBuf, Option<ScratchDir>), Error> {
        let url = backup.to_str().filter(|it| it.starts_with("s3://"));
        if url.is_none() && !backup.metadata().is_ok_and(|it| it.file_type().is_fifo()) {
            return Ok((backup, None));
        }
        let dir = ScratchDir::new(dir.join(".download"))?;
        let file = match url {
            Some(url) => self.download(url, dir.path(), seams).await?,
            None => spool(backup, dir.path().join("backup")).await?,
        };
        Ok((file, Some(dir)))
    }

    #[cfg(feature = "s3")]
    async fn download(&self, url: &str, dir: &Path, seams: &Seams) -> Result<PathBuf, Error> {
        Ok(self.s3.download(url, dir, seams).boxed().await?)
    }

    #[cfg(not(feature = "s3"))]
    async fn download(&self, url: &str, _: &Path, _: &Seams) -> Result<PathBuf, Error> {
        Err(Error::Builder { field: "s3", reason: format!("{url} requires the feature `s3`") })
    }

    /// What starts the scheduled backups, once the cluster runs.
    pub(super) fn scheduled_backups(
        &self,
        seams: &Seams,
    ) -> Result<Option<impl FnOnce(StoreHandle) -> Task<()> + use<>>, Error> {
        let Some(schedule) = self.backups.clone() else { return Ok(None) };
        schedule.check()?;
        #[cfg(feature = "s3")]
        let schedule = schedule.with_s3(&self.s3, seams)?;
        let Some(dir) = &self.data_dir else {
            return Err(Error::Builder {
                field: "backups",
                reason: "require a data_dir".to_owned(),
            });
        };
        let settings = self.member_settings(dir, seams);
        Ok(Some(move |handle: StoreHandle| {
            let name = handle.launcher.name_and_host().map_or("local".to_owned(), |(name, _)| name);
            let metrics = handle.backups.clone();
            let source = move || {
                let handle = handle.clone();
                async move { Maintenance { handle: &handle }.any_to_copy().await.map_err(Into::into) }.boxed()
            };
            spawn(schedule.run(settings, name, source, metrics))
        }))
    }
}

enum Recovery {
    Restore(PathBuf),
    InPlace(PathBuf),
    Force,
}

/// Copies a pipe to a file, which can be read twice.
async fn spool(pipe: PathBuf, file: PathBuf) -> Result<PathBuf, Error> {
    let path = pipe.clone();
    let copy =
        move || io::copy(&mut File::open(pipe)?, &mut OsDisk::create_private(&file)?).map(|_| file);
    let copied =
        spawn_blocking(copy).await.unwrap_or_else(|| Err(io::Error::other("copying panicked")));
    copied.map_err(|source| Error::Io { path, source })
}

async fn read_all(member: &dyn RunningMember) -> Result<BackupInfo, Error> {
    member.ready(READY_TIMEOUT).await?;
    let (mut rest, mut objects) = (KeyRange::all(), 0);
    loop {
        let page = member.store().range(RangeRequest::new(rest).limit(PAGE)).await?.kvs;
        let Some(last) = page.last() else { return Ok(BackupInfo { objects }) };
        objects += page.iter().filter(|kv| kv.key.starts_with(b"/registry/")).count();
        rest = KeyRange::From([&last.key[..], b"\0"].concat().into());
    }
}
