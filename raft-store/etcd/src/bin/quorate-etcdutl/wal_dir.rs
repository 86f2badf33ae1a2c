//! Moves the log of a restored member to a separate directory, which may be on another disk.

use crate::arguments::Failure;
use quorate_seams::{Disk, OsDisk, disk};
use std::fs;
use std::io;
use std::path::Path;

/// Refuses a directory that is not empty.
pub(crate) fn check(wal_dir: &Path) -> Result<(), Failure> {
    match fs::read_dir(wal_dir).map(Iterator::count) {
        Ok(0) => Ok(()),
        Ok(_) => {
            Err(format!("--wal-dir {} is not empty: choose another one", wal_dir.display()).into())
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(format!("--wal-dir {}: {error}", wal_dir.display()).into()),
    }
}

/// Moves the log to that directory, durably.
pub(crate) fn take(log: &Path, wal_dir: &Path) -> Result<(), Failure> {
    let failed = |error: io::Error| format!("--wal-dir {}: {error}", wal_dir.display());
    copy(log, wal_dir).map_err(failed)?;
    // Removed only after everything was copied.
    fs::remove_dir_all(log).map_err(failed)?;
    disk::remove_file(&OsDisk, log).map_err(failed)?;
    Ok(())
}

fn copy(log: &Path, wal_dir: &Path) -> io::Result<()> {
    OsDisk.create_dir_all(wal_dir)?;
    for entry in fs::read_dir(log)? {
        let entry = entry?;
        let copied = wal_dir.join(entry.file_name());
        fs::copy(entry.path(), &copied)?;
    }
    disk::sync_tree(wal_dir)
}
