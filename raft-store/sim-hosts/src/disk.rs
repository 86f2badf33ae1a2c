//! The disk of a member: a real directory, because restores move and copy directories.
//!
//! While a process runs, its Raft log is on a simulated disk, which loses and tears unsynced writes. What survives the
//! process is written back.

use quorate_seams::disk::{self, DiskFile, Open};
use quorate_seams::sync::Mutex;
use quorate_seams::{Crash, Disk, OsDisk, SharedDisk, SimDisk};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// The disk as one process sees it.
#[derive(Debug)]
pub struct MemberDisk {
    member_dir: PathBuf,
    log_dir: PathBuf,
    /// Loaded at its first use, and again after the member's directory has been replaced.
    log: Mutex<Option<LoadedLog>>,
}

#[derive(Debug)]
struct LoadedLog {
    disk: SimDisk,
    /// The member's directory. While it is open, no other directory gets its inode.
    origin: fs::File,
}

impl LoadedLog {
    fn belongs_to(&self, member_dir: &Path) -> bool {
        match (self.origin.metadata(), member_dir.metadata()) {
            (Ok(origin), Ok(present)) => origin.ino() == present.ino(),
            _ => false,
        }
    }
}

impl MemberDisk {
    /// The disk of a process whose member keeps its files in this directory.
    #[must_use]
    pub fn new(member_dir: PathBuf) -> Self {
        Self { log_dir: member_dir.join("log"), member_dir, log: Mutex::default() }
    }

    /// Ends the process; `crash` decides what happens to data that is not durable.
    ///
    /// # Errors
    /// The real directory cannot be written.
    pub fn crash(&self, crash: Crash, seed: u64) -> io::Result<()> {
        let log = self.log.lock();
        let Some(log) = log.as_ref().filter(|log| log.belongs_to(&self.member_dir)) else {
            return Ok(());
        };
        remove_dir(&self.log_dir)?;
        self.copy_log(&log.disk.crash(crash, seed), &OsDisk)
    }

    fn copy_log(&self, from: &dyn Disk, to: &dyn Disk) -> io::Result<()> {
        for name in from.list(&self.log_dir).unwrap_or_default() {
            let path = self.log_dir.join(name);
            to.create_dir_all(&self.log_dir)?;
            disk::replace(to, &path, &disk::read(from, &path)?)?;
        }
        Ok(())
    }

    fn load_log(&self) -> Option<LoadedLog> {
        let origin = fs::File::open(&self.member_dir).ok()?;
        let disk = SimDisk::new();
        self.copy_log(&OsDisk, &disk).expect("temporary files can be read");
        Some(LoadedLog { disk, origin })
    }

    fn of(&self, path: &Path) -> SharedDisk {
        if path.starts_with(&self.log_dir) {
            let mut log = self.log.lock();
            if !log.as_ref().is_some_and(|log| log.belongs_to(&self.member_dir)) {
                *log = self.load_log();
            }
            if let Some(log) = &*log {
                return log.disk.shared();
            }
        }
        Arc::new(OsDisk)
    }
}

impl Disk for MemberDisk {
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
pub fn remove_dir(dir: &Path) -> io::Result<()> {
    if dir.exists() { fs::remove_dir_all(dir) } else { Ok(()) }
}

/// Replaces a directory by a copy of another one.
pub fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    remove_dir(to)?;
    fs::create_dir_all(to)?;
    OsDisk.list(from)?.iter().try_for_each(|name| match (from.join(name), to.join(name)) {
        (from, to) if from.is_dir() => copy_dir(&from, &to),
        (from, to) => fs::copy(from, to).map(drop),
    })
}
