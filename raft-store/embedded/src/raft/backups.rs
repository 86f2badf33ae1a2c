//! Backups on a schedule.
//!
//! Invariants: a file gets the name of a backup only after it has been restored once; older ones are deleted only after
//! that; a server deletes only what it has written itself in this incarnation of its cluster.

#[cfg(feature = "s3")]
mod copies;

use super::raft_member;
use super::staging::rename;
use crate::layout::io;
use crate::scratch::ScratchDir;
use crate::{Error, MemberSettings, RunningMember};
use futures::future::BoxFuture;
use jiff::Timestamp;
use quorate_member::{ClusterMember, Member, Restore, Role, restore};
use quorate_metrics::{Page, Type};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, WallTime, spawn_blocking};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The interval of checks whether a backup is due, and so the time until the first one and between attempts.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
/// What a backup leaves free on its disk, which may be that of the store.
const KEPT_FREE: u64 = 256 << 20;

/// When backups are taken, where they go, and how many are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSchedule {
    dir: Option<PathBuf>,
    interval: Duration,
    retention: usize,
    /// The URL of a folder in S3.
    copies: Option<String>,
    #[cfg(feature = "s3")]
    s3: super::S3Options,
}

/// Every 12 hours to `backups` in the data directory; the last five are kept.
impl Default for BackupSchedule {
    fn default() -> Self {
        Self {
            dir: None,
            interval: Duration::from_secs(12 * 3600),
            retention: 5,
            copies: None,
            #[cfg(feature = "s3")]
            s3: super::S3Options::default(),
        }
    }
}

impl BackupSchedule {
    /// The directory of the backups, best on another machine. Servers and clusters can share it.
    #[must_use]
    pub fn dir(self, dir: impl Into<PathBuf>) -> Self {
        let dir = dir.into();
        // An `s3:` URL is not made absolute, so that validation can recognize and refuse it.
        let absolute = std::path::absolute(&dir).ok().filter(|_| !dir.starts_with("s3:"));
        Self { dir: Some(absolute.unwrap_or(dir)), ..self }
    }

    /// The time between two backups: a second or more.
    #[must_use]
    pub fn interval(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }

    /// How many backups are kept: one or more.
    #[must_use]
    pub fn retention(self, retention: usize) -> Self {
        Self { retention, ..self }
    }

    /// Fails if a setting is out of range.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), Error> {
        let reason = match self {
            Self { retention: 0, .. } => "retention must be 1 or more",
            _ if self.interval < Duration::from_secs(1) => "interval must be a second or more",
            Self { dir: Some(dir), .. } if dir.starts_with("s3:") => {
                "dir must be a directory: for S3, use --backup-s3 (`copy_to_s3`)"
            }
            _ => return Ok(()),
        };
        Err(Error::Setting { field: "backups", reason: reason.to_owned() })
    }

    /// Takes the backups for as long as it is polled. `source` gives the member to copy, `server` is its name.
    #[doc(hidden)]
    pub async fn run(
        self,
        settings: MemberSettings,
        server: String,
        source: impl Fn() -> BoxFuture<'static, Result<Arc<dyn RunningMember>, Error>>,
        metrics: BackupMetrics,
    ) {
        let dir = self.dir.clone().unwrap_or_else(|| settings.layout.backups());
        // With S3, only a backup that has arrived there counts.
        let report = |newest| {
            if self.copies.is_none() {
                metrics.update(|it| it.newest = newest);
            }
        };
        // A server that keeps failing soon after its start must not replace its good backups.
        let mut is_starting = true;
        loop {
            let round = async {
                let running = source().await?;
                let member = raft_member(&running, "backed up")?;
                let owner = format!("{server}-{:016x}", member.cluster().0);
                let folder = Folder { dir: dir.clone(), owner, seams: settings.seams.clone() };
                let now = settings.seams.clock.wall().as_secs();
                let data_dir = settings.layout.root();
                let local = async {
                    // Later ones are from a time when the clock was wrong.
                    let newest =
                        folder.blocking(Folder::list).await?.into_keys().rfind(|time| *time <= now);
                    report(newest);
                    let is_due =
                        newest.is_none_or(|time| now.abs_diff(time) >= self.interval.as_secs());
                    if is_due && !is_starting {
                        folder.take(member, now, data_dir).await?;
                        report(Some(now));
                        let retention = self.retention;
                        folder.blocking(move |folder| folder.prune(now, retention)).await?;
                    }
                    Ok(())
                };
                // Neither depends on the success of the other.
                metrics.record(local.await);
                // A slow upload must not keep a member that has stopped.
                drop(running);
                #[cfg(feature = "s3")]
                metrics.record(self.copy(&folder, now, &metrics).await);
                Ok(())
            };
            metrics.record(round.await);
            is_starting = false;
            settings.seams.clock.sleep(self.interval.min(CHECK_INTERVAL)).await;
        }
    }
}

/// The backups of one server, which are named `<time>-<owner>.backup`.
#[derive(Clone)]
struct Folder {
    dir: PathBuf,
    owner: String,
    seams: Seams,
}

impl Folder {
    /// The directory may be on a file server that hangs.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let folder = self.clone();
        let done = spawn_blocking(move || work(&folder)).await;
        done.unwrap_or_else(|| Err(io(&self.dir, std::io::Error::other("panicked"))))
    }

    fn list(&self) -> Result<BTreeMap<i64, String>, Error> {
        let disk = &self.seams.disk;
        let names = disk.create_dir_all(&self.dir).and_then(|()| disk.list(&self.dir));
        Ok(self.own(names.map_err(|source| io(&self.dir, source))?))
    }

    /// The names that are those of this server's backups, by their time in seconds.
    fn own(&self, names: Vec<String>) -> BTreeMap<i64, String> {
        let ending = format!("{}.backup", self.owner);
        let own = |name: String| {
            let (time, _) = name.split_once('-').filter(|(_, rest)| *rest == ending)?;
            Some((time.parse::<Timestamp>().ok()?.as_second(), name))
        };
        names.into_iter().filter_map(own).collect()
    }

    async fn take(&self, member: &Member, now: i64, data_dir: &Path) -> Result<(), Error> {
        let (id, data_dir) = (member.id(), data_dir.to_owned());
        if !member.core().has_majority() {
            let behind = quorate_store::Error::unavailable("it might lack the latest changes");
            return Err(member.core().explain(behind).into());
        }
        // The backup, and the store that is restored from it.
        let needed = 2 * member.size().await? + KEPT_FREE;
        let prepare = move |Self { dir, owner, .. }: &Self| {
            let unverified = ScratchDir::new(dir.join(format!(".{owner}")))?;
            let restored = ScratchDir::new(data_dir.join(".verifying"))?;
            [dir, &data_dir].into_iter().try_for_each(|dir| check_space(dir, needed))?;
            Ok((unverified, restored))
        };
        let (unverified, restored) = self.blocking(prepare).await?;
        let file = unverified.path().join("backup");
        member.backup(&file).await.map_err(|error| Error::member(id, error))?;
        let to = Restore::new(member.cluster(), id, vec![ClusterMember::new(id, "", Role::Voter)]);
        let verified = restore(&file, restored.path(), to, self.seams.clone()).await;
        verified.map_err(|error| Error::member(id, error))?;
        let time =
            Timestamp::from_second(now).unwrap_or_default().strftime("%Y%m%dT%H%M%SZ").to_string();
        let finish = move |Self { dir, owner, seams }: &Self| {
            let _scratch = (unverified, restored);
            rename(seams, &file, &dir.join(format!("{time}-{owner}.backup")))
        };
        self.blocking(finish).await
    }

    /// Keeps this many of the backups up to `now`.
    fn prune(&self, now: i64, retention: usize) -> Result<(), Error> {
        for (_, name) in self.list()?.range(..=now).rev().skip(retention) {
            let path = self.dir.join(name);
            self.seams.disk.remove_file(&path).map_err(|source| io(&path, source))?;
        }
        Ok(())
    }
}

fn check_space(dir: &Path, needed: u64) -> Result<(), Error> {
    let disk = rustix::fs::statvfs(dir).map_err(|errno| io(dir, errno.into()))?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    // A node on this disk evicts pods if less than this is left.
    let needed = needed + (disk.f_blocks.saturating_mul(disk.f_frsize) / 10).min(1 << 30);
    // Some network file systems report no size.
    if free >= needed || disk.f_blocks == 0 {
        return Ok(());
    }
    let reason = format!("{} MiB are free, but a backup needs {}", free >> 20, needed >> 20);
    Err(io(dir, std::io::Error::other(reason)))
}

/// How the scheduled backups of a process fare. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct BackupMetrics(Arc<Mutex<Option<Counts>>>);

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    newest: Option<i64>,
    failures: u64,
}

impl BackupMetrics {
    fn update(&self, change: impl FnOnce(&mut Counts)) {
        change(self.0.lock().get_or_insert_default());
    }

    fn record(&self, outcome: Result<(), Error>) {
        if let Err(error) = outcome {
            self.update(|it| it.failures += 1);
            tracing::error!(%error, "the scheduled backup has failed");
        }
    }

    /// In Prometheus' text format; empty without a schedule.
    #[must_use]
    pub fn to_text(&self, now: WallTime) -> String {
        let Some(Counts { newest, failures }) = *self.0.lock() else { return String::new() };
        let mut page = Page::default();
        page.one(
            "quorate_backup_failures_total",
            Type::Counter,
            "Scheduled backups that have failed.",
            failures,
        );
        if let Some(time) = newest {
            let help = "Age of the newest scheduled backup.";
            page.one(
                "quorate_backup_age_seconds",
                Type::Gauge,
                help,
                (now.as_secs() - time).max(0),
            );
        }
        page.into_text()
    }
}
