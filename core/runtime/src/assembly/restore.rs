//! The steps around a restore: locking the directory, fetching the backup, and rehearsing with it.

use super::StoreSettings;
use crate::backend::READY_TIMEOUT;
use crate::{Error, Result};
use futures::future::BoxFuture;
use quorate_embedded::{
    EncryptingLauncher, LocalLauncher, MemberLauncher, RunningMember, ScratchDir,
};
use quorate_encryption::{Encryption, Marker};
use quorate_seams::{OsDisk, spawn_blocking};
use quorate_store::{KeyRange, KeyValue, RangeRequest};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

/// How many values a rehearsal reads at once.
const PAGE: usize = 500;

/// A backup that this program can read.
#[derive(Debug)]
pub struct CheckedBackup {
    /// Its file on this machine.
    pub file: PathBuf,
    /// The number of its keys with the prefix that was asked for.
    pub keys: usize,
    _download: Option<ScratchDir>,
}

impl StoreSettings {
    /// Runs `change` on the locked data directory. If it fails, a directory that was created for
    /// it is removed.
    pub async fn recover<'a, E: From<Error>>(
        &'a self,
        change: impl FnOnce(&'a Path) -> BoxFuture<'a, Result<(), E>>,
    ) -> Result<(), E> {
        let Some(dir) = &self.data_dir else {
            return Err(Error::setting("data_dir", "must be set to restore a backup").into());
        };
        let lock_file = dir.join("lock");
        let had_dir = dir.exists();
        let had_lock = lock_file.exists();
        let _lock = self.open_data_dir()?;
        let changed = change(dir).await;
        // What cannot be removed does no harm, and must not hide the error.
        if changed.is_err() && !had_lock && fs::remove_file(lock_file).is_ok() && !had_dir {
            let _ = fs::remove_dir(dir);
        }
        changed
    }

    /// Like [`Self::rehearse`], in the system's temporary directory. Returns the number of keys.
    #[quorate_macros::boxed]
    pub async fn check_backup(&self, backup: PathBuf, prefix: &str) -> Result<usize> {
        let name = format!("quorate-trial-{:032x}", self.seams.random.next_u128());
        let dir = ScratchDir::new(std::env::temp_dir().join(name))?;
        Ok(self.rehearse(backup, dir.path(), prefix).await?.keys)
    }

    /// Restores a backup to a scratch directory below `dir`, reads all of it, and counts its keys
    /// with a prefix.
    #[quorate_macros::boxed]
    pub async fn rehearse(
        &self,
        backup: PathBuf,
        dir: &Path,
        prefix: &str,
    ) -> Result<CheckedBackup> {
        let (file, download) = self.fetch(backup, dir).await?;
        let dir = ScratchDir::new(dir.join(".trial"))?;
        let launcher = LocalLauncher::isolated(self.member_settings(dir.path()));
        launcher.restore(&file).await?;
        let member = launcher.start(launcher.ids()[0]).await?;
        let keys = read_all(&*member, self.encryption.as_ref(), prefix).await;
        member.kill().await;
        Ok(CheckedBackup { file, keys: keys?, _download: download })
    }

    /// The file of a backup. One in S3 or in a pipe is copied to a directory below `dir`, which is
    /// returned too.
    async fn fetch(&self, backup: PathBuf, dir: &Path) -> Result<(PathBuf, Option<ScratchDir>)> {
        let url = backup.to_str().filter(|path| path.starts_with("s3://"));
        if url.is_none() && !backup.metadata().is_ok_and(|found| found.file_type().is_fifo()) {
            return Ok((backup, None));
        }
        let dir = ScratchDir::new(dir.join(".download"))?;
        let file = match url {
            Some(url) => self.download(url, dir.path()).await?,
            None => spool(backup, dir.path().join("backup")).await?,
        };
        Ok((file, Some(dir)))
    }

    #[cfg(feature = "s3")]
    #[quorate_macros::boxed]
    async fn download(&self, url: &str, dir: &Path) -> Result<PathBuf> {
        Ok(self.s3.download(url, dir, &self.seams).await?)
    }

    #[cfg(not(feature = "s3"))]
    async fn download(&self, url: &str, _: &Path) -> Result<PathBuf> {
        Err(Error::setting("s3", format!("{url} requires the feature `s3`")))
    }
}

/// Copies a pipe to a file, which can be read twice.
async fn spool(pipe: PathBuf, file: PathBuf) -> Result<PathBuf> {
    let path = pipe.clone();
    let copy =
        move || io::copy(&mut File::open(pipe)?, &mut OsDisk::create_private(&file)?).map(|_| file);
    let copied =
        spawn_blocking(copy).await.unwrap_or_else(|| Err(io::Error::other("copying panicked")));
    copied.map_err(|source| Error::Io { path, source })
}

/// Also decrypts every value.
async fn read_all(
    member: &dyn RunningMember,
    keys: Option<&Encryption>,
    prefix: &str,
) -> Result<usize> {
    member.ready(READY_TIMEOUT).await?;
    if Marker::read(&member.store()).await?.is_some() && keys.is_none() {
        return Err(EncryptingLauncher::no_keys().into());
    }
    let mut rest = KeyRange::all();
    let mut count = 0;
    loop {
        let page = member.store().range(RangeRequest::new(rest).limit(PAGE)).await?.kvs;
        let Some(last) = page.last() else { return Ok(count) };
        if let Some(keys) = keys {
            let open = |kv: &KeyValue| keys.open(&kv.key, &kv.value).map(drop);
            page.iter().try_for_each(open).map_err(quorate_encryption::Error::WrongKeys)?;
        }
        count += page.iter().filter(|kv| kv.key.starts_with(prefix.as_bytes())).count();
        rest = KeyRange::From([&last.key[..], b"\0"].concat().into());
    }
}
