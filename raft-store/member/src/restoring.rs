//! Marks a data directory from the first to the last step of a restore, so that no member starts
//! from a part of a backup, and so that a restore that has failed can be repeated.

use crate::data_dir::DataDir;
use crate::error::Error;
use quorate_seams::disk::{Disk, Open, remove_file};
use std::path::Path;

const MARKER: &str = "RESTORING";

/// Marks a directory that is empty, or already marked.
pub(crate) fn begin(disk: &dyn Disk, path: &Path) -> Result<(), Error> {
    let marker = path.join(MARKER);
    if disk.exists(&marker) {
        return Ok(());
    }
    // The directory may be the mount point of a dedicated disk, which has `lost+found` in it.
    let is_used = |names: Vec<String>| names.iter().any(|name| name != "lost+found");
    if disk.exists(path) && disk.list(path).map_or(true, is_used) {
        return Err(not_empty(path));
    }
    disk.create_dir_all(path).map_err(Error::io(path))?;
    // Its name becomes durable with that of `identity`, before there is a log or a state.
    disk.open(&marker, Open::CreateNew).map(drop).map_err(Error::io(marker))
}

/// Removes what an earlier attempt has left in a directory that is now locked.
pub(crate) fn clear(disk: &dyn Disk, path: &Path, locked: &DataDir) -> Result<(), Error> {
    if !disk.exists(&path.join(MARKER)) {
        // That attempt has finished in the meantime.
        return Err(not_empty(path));
    }
    for part in [locked.log(), locked.state()].iter().filter(|part| disk.exists(part)) {
        std::fs::remove_dir_all(part).map_err(Error::io(part))?;
    }
    Ok(())
}

pub(crate) fn finish(disk: &dyn Disk, path: &Path) -> Result<(), Error> {
    remove_file(disk, &path.join(MARKER)).map_err(Error::io(path))
}

/// Refuses a marked directory.
pub(crate) fn check(disk: &dyn Disk, path: &Path) -> Result<(), Error> {
    if disk.exists(&path.join(MARKER)) {
        return Err(Error::UnfinishedRestore { path: path.to_owned() });
    }
    Ok(())
}

fn not_empty(path: &Path) -> Error {
    let reason =
        "a backup can only be restored into a directory that is empty or does not exist yet";
    Error::Damaged { path: path.to_owned(), reason: reason.to_owned() }
}
