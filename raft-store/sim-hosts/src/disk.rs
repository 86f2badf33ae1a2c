//! The disk of a server: a real directory, because restores move and copy directories.
//!
//! While a process runs, its Raft log is on a simulated disk, which loses and tears unsynced writes. What survives the
//! process is written back.

use quorate_seams::disk::{self, DiskFile, Open};
use quorate_seams::{Crash, Disk, OsDisk, SimDisk};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::{fs, io};

/// The view of one process.
#[derive(Debug)]
pub(crate) struct ServerDisk {
    log_dir: PathBuf,
    /// Filled at its first use, when the directory is in its final place.
    log: OnceLock<SimDisk>,
}

impl ServerDisk {
    pub(super) fn new(data_dir: &Path) -> Self {
        Self { log_dir: data_dir.join("member/log"), log: OnceLock::new() }
    }

    /// Ends the process; `crash` decides what happens to data that is not durable.
    pub(super) fn crash(&self, crash: Crash, seed: u64) -> io::Result<()> {
        let Some(log) = self.log.get() else { return Ok(()) };
        remove_dir(&self.log_dir)?;
        self.copy_log(&log.crash(crash, seed), &OsDisk)
    }

    fn copy_log(&self, from: &dyn Disk, to: &dyn Disk) -> io::Result<()> {
        for name in from.list(&self.log_dir).unwrap_or_default() {
            let path = self.log_dir.join(name);
            to.create_dir_all(&self.log_dir)?;
            disk::replace(to, &path, &disk::read(from, &path)?)?;
        }
        Ok(())
    }

    fn of(&self, path: &Path) -> &dyn Disk {
        if !path.starts_with(&self.log_dir) {
            return &OsDisk;
        }
        let log: &SimDisk = self.log.get_or_init(|| {
            let log = SimDisk::new();
            self.copy_log(&OsDisk, &log).expect("temporary files can be read");
            log
        });
        log
    }
}

impl Disk for ServerDisk {
    fn open(&self, path: &Path, mode: Open) -> io::Result<Box<dyn DiskFile>> {
        self.of(path).open(path, mode)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.of(dir).list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.of(dir).create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.of(from).rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.of(path).remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.of(dir).sync_dir(dir)
    }

    fn exists(&self, path: &Path) -> bool {
        self.of(path).exists(path)
    }
}

/// Removes a directory with its contents, if it exists.
pub(crate) fn remove_dir(dir: &Path) -> io::Result<()> {
    if dir.exists() { fs::remove_dir_all(dir) } else { Ok(()) }
}

/// Replaces a directory by a copy of another one.
pub(crate) fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    remove_dir(to)?;
    fs::create_dir_all(to)?;
    OsDisk.list(from)?.iter().try_for_each(|name| match (from.join(name), to.join(name)) {
        (from, to) if from.is_dir() => copy_dir(&from, &to),
        (from, to) => fs::copy(from, to).map(drop),
    })
}
